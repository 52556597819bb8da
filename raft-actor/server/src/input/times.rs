//! Times such as `90s`, `30m` and `1h`.

use std::time::Duration;

/// Parses a time with its units, in any case. Refuses `M`, which people write for minutes and the parser takes as months.
pub fn parse_time(text: &str) -> Result<Duration, String> {
    if text.split(|character: char| !character.is_alphabetic()).any(|unit| unit == "M") {
        return Err("M could mean minutes or months; write m for minutes, or d for days".into());
    }
    let time = humantime::parse_duration(&text.trim().to_lowercase());
    time.map_err(|_| "expected a time with its unit, as in 500ms, 90s, 30m, 1h or 7d".into())
}

/// Parses a time from `min` to `max`, which are written in the same way.
pub fn parse_time_within(text: &str, min: &str, max: &str) -> Result<Duration, String> {
    let time = parse_time(text)?;
    let is_allowed = (parse_time(min)?..=parse_time(max)?).contains(&time);
    if is_allowed { Ok(time) } else { Err(format!("it has to be at least {min} and at most {max}")) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn units_have_any_case_but_capital_m_is_refused() {
        let seconds = |text| parse_time(text).map(|time| time.as_secs());
        assert_eq!(["30m", "30 MIN", "1H", " 1h 30m "].map(seconds), [Ok(1800), Ok(1800), Ok(3600), Ok(5400)]);
        for text in ["30M", "30 M", "1h30M"] {
            assert!(seconds(text).is_err_and(|why| why.contains("minutes or months")), "{text}");
        }
    }

    #[test]
    fn any_accepted_time_is_within_its_range() {
        let texts = crate::fuzz::mutations(&[b"30m", b"1h 30m 5s", b"1.5d", b"18446744073709551615s"]);
        let times = texts.filter_map(|text| parse_time_within(&String::from_utf8_lossy(&text), "1s", "49d").ok());
        assert!(times.inspect(|time| assert!((1..=49 * 86_400).contains(&time.as_secs()))).count() > 0);
    }
}
