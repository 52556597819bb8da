//! Timers at dates.

use super::*;

#[replicated(date_timers)]
#[derive(Default)]
struct Reports {
    /// The date of each report.
    made: Vec<SystemTime>,
    nights: DateTimers<reports::Report>,
    notes: DateTimers<reports::Note>,
    noted: Vec<u32>,
}

fn next_boundary(date: SystemTime, period: Duration) -> SystemTime {
    let since = date.duration_since(SystemTime::UNIX_EPOCH).expect("it is after 1970");
    date + period - Duration::from_nanos((since.as_nanos() % period.as_nanos()) as u64)
}

#[handlers]
impl Reports {
    fn schedule(&mut self, period: Duration, ctx: &mut ApplyContext<'_>) -> SystemTime {
        let date = next_boundary(ctx.now(), period);
        self.nights.set(reports::Report { period }, date);
        date
    }

    fn report(&mut self, period: Duration, ctx: &mut ApplyContext<'_>) {
        self.made.push(ctx.now());
        self.schedule(period, ctx);
    }

    fn note_at(&mut self, numbers: Vec<u32>, date: SystemTime) {
        numbers.into_iter().for_each(|number| self.notes.set(reports::Note { number }, date));
    }

    fn note(&mut self, number: u32) {
        self.noted.push(number);
    }

    fn made(&self) -> Vec<SystemTime> {
        self.made.clone()
    }

    fn noted(&self) -> Vec<u32> {
        self.noted.clone()
    }
}

#[replicated]
#[derive(Default)]
struct Office {
    #[actor]
    reports: Reports,
}

#[handlers]
impl Office {}

#[test]
fn report_runs_once_in_each_period_whichever_clock_leads() {
    const PERIOD: Duration = Duration::from_secs(60);
    in_virtual_time(async {
        let site = Site::new();
        site.calendars[0].set_ahead(Duration::from_secs(2));
        let members = site.start::<Office>(|host| host).await;
        let_lead(&members[0]).await;
        let first = members[0].reports().schedule(PERIOD).await.unwrap();
        for leader in [1, 0, 2, 1] {
            let_lead(&members[leader]).await;
            sleep(PERIOD - SETTLING).await;
        }
        let made = members[0].reports().made().await.unwrap();
        assert_eq!(made.len(), 4, "{made:?}");
        for (count, date) in (0..).zip(made) {
            let late_by = date.duration_since(first + PERIOD * count).expect("it is not early");
            assert!(late_by < Duration::from_secs(3), "{late_by:?}");
        }
    });
}

#[test]
fn timer_fires_without_a_client_after_an_outage_and_after_the_clock_was_set() {
    in_virtual_time(async {
        let site = Site::new();
        let present = site.calendars[0].date();
        let members = site.start::<Reports>(|host| host).await;
        for (numbers, days) in [(vec![4], 4), (vec![3, 1], 2), (vec![2], 1), (vec![5], 6)] {
            members[0].note_at(numbers, present + DAY * days).await.unwrap();
        }
        stop(members).await;
        site.calendars.iter().for_each(|calendar| calendar.set_ahead(DAY * 3));
        let members = site.start::<Reports>(|host| host).await;
        sleep(SETTLING).await;
        assert_eq!(members[1].noted().await.unwrap(), [2, 3, 1]);
        site.calendars.iter().for_each(|calendar| calendar.set_ahead(DAY * 5));
        sleep(Duration::from_secs(2)).await;
        assert_eq!(members[1].noted().await.unwrap(), [2, 3, 1, 4]);
    });
}

#[test]
fn setting_the_date_back_moves_no_timer_and_repeats_none() {
    in_virtual_time(async {
        let site = Site::new();
        let present = site.calendars[0].date();
        let members = site.start::<Reports>(|host| host).await;
        members[0].note_at(vec![1], present + DAY).await.unwrap();
        members[0].note_at(vec![2], present + YEAR * 2).await.unwrap();
        site.calendars.iter().for_each(|calendar| calendar.set_ahead(YEAR));
        sleep(SETTLING).await;
        assert_eq!(members[0].noted().await.unwrap(), [1]);
        stop(members).await;

        site.calendars.iter().for_each(|calendar| calendar.set_ahead(Duration::ZERO));
        let members = site.start::<Reports>(|host| host.set_date_back(present)).await;
        members[0].note_at(vec![3], present + DAY * 3).await.unwrap();
        for (ahead, noted) in [(DAY * 2, &[1][..]), (YEAR * 2 - DAY, &[1, 3]), (YEAR * 2, &[1, 3, 2])] {
            site.calendars.iter().for_each(|calendar| calendar.set_ahead(ahead));
            sleep(SETTLING).await;
            assert_eq!(members[0].noted().await.unwrap(), noted);
        }
    });
}

#[test]
fn many_timers_and_short_periods_are_not_slowed_down() {
    let warnings = Warnings::default();
    let _guard = tracing::subscriber::set_default(warnings.clone());
    in_virtual_time(async {
        let site = Site::new();
        let members = site.start::<Reports>(|host| host).await;
        let numbers = Vec::from_iter((0..3_000).rev());
        members[0].note_at(numbers.clone(), site.calendars[0].date() + SETTLING).await.unwrap();
        sleep(SETTLING * 2).await;
        assert_eq!(members[0].noted().await.unwrap(), numbers);
        members[0].schedule(Duration::from_millis(50)).await.unwrap();
        sleep(SETTLING).await;
        assert!((195..=201).contains(&members[0].made().await.unwrap().len()));
    });
    assert!(warnings.0.lock().unwrap().iter().all(|warning| !warning.contains("due again")));
}

#[replicated(date_timers)]
#[derive(Default)]
struct Market {
    closings: DateTimers<market::Log>,
    openings: DateTimers<market::Log>,
    repeats: DateTimers<market::Repeat>,
    days: DateTimers<market::OpenDaily>,
    leases: Timers<market::Log>,
    log: Vec<String>,
}

#[handlers]
impl Market {
    fn plan(&mut self, opens: SystemTime, closes: SystemTime) {
        self.openings.set(market::Log { line: "open".into() }, opens);
        self.closings.set(market::Log { line: "close".into() }, closes);
    }

    fn lend(&mut self, ctx: &mut ApplyContext<'_>) {
        self.leases.set(market::Log { line: "return".into() }, Duration::from_secs(1), ctx);
    }

    fn repeat(&mut self, date: SystemTime) {
        self.repeats.set(market::Repeat { date }, date);
    }

    fn open_daily(&mut self, date: SystemTime) {
        self.log.push("day".into());
        self.days.set(market::OpenDaily { date: date + DAY }, date + DAY);
    }

    fn log(&mut self, line: String) {
        self.log.push(line);
    }

    fn lines(&self) -> Vec<String> {
        self.log.clone()
    }
}

#[test]
fn fields_fire_in_the_order_of_dates_that_are_older_than_the_group() {
    in_virtual_time(async {
        let site = Site::new();
        let present = site.calendars[0].date();
        let members = site.start::<Market>(|host| host).await;
        members[0].plan(present - DAY * 2, present - DAY).await.unwrap();
        sleep(SETTLING).await;
        assert_eq!(members[0].lines().await.unwrap(), ["open", "close"]);
    });
}

#[test]
fn timer_that_sets_itself_to_a_past_date_lets_the_others_fire() {
    in_virtual_time(async {
        let site = Site::new();
        let members = site.start::<Market>(|host| host).await;
        members[0].repeat(site.calendars[0].date() - DAY).await.unwrap();
        let present = site.calendars[0].date();
        members[0].lend().await.unwrap();
        members[0].plan(present + Duration::from_secs(2), present + Duration::from_secs(3)).await.unwrap();
        sleep(Duration::from_secs(4)).await;
        assert_eq!(members[0].lines().await.unwrap(), ["return", "open", "close"]);
    });
}

#[test]
fn timer_that_catches_up_after_an_outage_keeps_the_order_of_dates() {
    in_virtual_time(async {
        let site = Site::new();
        let present = site.calendars[0].date();
        let members = site.start::<Market>(|host| host).await;
        members[0].open_daily(present).await.unwrap();
        members[0].plan(present + DAY * 5 / 2, present + DAY * 9).await.unwrap();
        stop(members).await;
        site.calendars.iter().for_each(|calendar| calendar.set_ahead(DAY * 7 / 2));
        let members = site.start::<Market>(|host| host).await;
        sleep(SETTLING).await;
        assert_eq!(members[0].lines().await.unwrap(), ["day", "day", "day", "open", "day"]);
    });
}
