//! Reads tables of round-trip times between locations, such as the regions of a cloud.

/// The measured times between regions of a cloud. The file says where they are from.
const CLOUD: &str = include_str!("round_trips.csv");

/// Round-trip times between places.
#[derive(Debug, Clone, PartialEq)]
pub struct RoundTripTimes {
    places: Vec<String>,
    /// Milliseconds from one place to another and back, by the indexes of the two.
    ms: Vec<Vec<f64>>,
}

impl RoundTripTimes {
    /// Returns the times between regions of a cloud.
    pub fn of_cloud_regions() -> Self {
        Self::parse(CLOUD).expect("a test reads this file")
    }

    /// Reads a table in CSV. Its first line is `from,PLACE,PLACE,...`. One line for each place follows, in the same order,
    /// with the times from there in milliseconds. The time from a place to itself may be left out. Empty lines and lines
    /// that begin with `#` are skipped.
    ///
    /// # Errors
    /// If the table is malformed. The message names the line and says what is wrong there.
    pub fn parse(text: &str) -> Result<Self, String> {
        let lines = text.lines().zip(1..).map(|(line, number)| (number, line.trim()));
        let mut lines = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
        let (_, head) = lines.next().ok_or("the table is empty; its first line should be from,PLACE,PLACE,...")?;
        let places: Vec<String> = head.split(',').skip(1).map(|place| place.trim().to_owned()).collect();
        let mut from: Vec<Vec<f64>> = Vec::new();
        for (number, line) in lines {
            let (name, cells) = line.split_once(',').unwrap_or((line, ""));
            let due =
                places.get(from.len()).ok_or_else(|| format!("line {number}: there are more lines than places"))?;
            if name.trim() != due {
                return Err(format!("line {number}: the times from {due} should come here, not those from {name}"));
            }
            let times = cells.split(',').enumerate().map(|(to, cell)| match cell.trim() {
                "" if to == from.len() => Ok(0.0),
                cell => cell
                    .parse::<f64>()
                    .ok()
                    .filter(|ms| (0.0..1e6).contains(ms))
                    .ok_or_else(|| format!("line {number}: {cell:?} should be a time in milliseconds")),
            });
            let times = times.collect::<Result<Vec<f64>, String>>()?;
            if times.len() != places.len() {
                return Err(format!("line {number}: there are {} times for {} places", times.len(), places.len()));
            }
            from.push(times);
        }
        if from.len() != places.len() {
            return Err(format!("there are {} places, but times from only {}", places.len(), from.len()));
        }
        // Both directions measure the same round trip, so use the mean.
        let all = 0..places.len();
        let ms =
            all.clone().map(|one| all.clone().map(|other| f64::midpoint(from[one][other], from[other][one])).collect());
        Ok(Self { ms: ms.collect(), places })
    }

    /// Returns the index of the location with this name.
    ///
    /// # Errors
    /// If the name is unknown. The message lists the known locations.
    pub fn place(&self, name: &str) -> Result<usize, String> {
        let known = || format!("no times are known for {name:?}; known places are {}", self.places.join(", "));
        self.places.iter().position(|place| place == name).ok_or_else(known)
    }

    /// Returns the names of all locations in the table.
    pub fn places(&self) -> &[String] {
        &self.places
    }

    /// Returns the time from one place to another and back, in milliseconds.
    pub fn between(&self, one: usize, other: usize) -> f64 {
        self.ms[one][other]
    }
}
