//! Metrics in the text format of Prometheus.

use std::fmt::{self, Display, Write};

use crate::latency::Latency;

/// The metrics of a node. `to_string` returns them in the text format of Prometheus, as `GET /raft/metrics` does, and with the
/// feature `actix-web` they are a response. An application can add metrics of its own.
///
/// ```
/// use raft_actor::{Metrics, RaftAdmin};
///
/// fn metrics(node: &RaftAdmin) -> String {
///     let mut metrics = Metrics::of(node);
///     metrics.counter("orders_total", "Orders since the start.", 17);
///     metrics.to_string()
/// }
/// ```
///
/// [`of`](Self::of) sees only one group, so it lacks the three metrics that count groups. [`of_groups`](Self::of_groups) has
/// them.
///
/// To get numbers instead of text, call `RaftHandle::status`, `RaftAdmin::log_counts`, `RaftAdmin::latencies` and
/// `Tcp::counters`.
#[derive(Debug, Clone, Default)]
pub struct Metrics {
    /// The name and the lines of each metric. The format requires the samples of all groups to stand together.
    families: Vec<(String, String)>,
    /// The labels of the next samples, for example `cluster="c",node="1"`.
    pub(crate) labels: String,
}

impl Metrics {
    /// Adds a value that can go up and down, with the labels of the node.
    pub fn gauge(&mut self, name: &str, help: &str, value: u64) {
        self.gauges(name, help, [(String::new(), value.to_string())]);
    }

    /// Adds a value that never decreases, with the labels of the node.
    pub fn counter(&mut self, name: &str, help: &str, value: u64) {
        self.samples(name, help, "counter", [(String::new(), value.to_string())]);
    }

    /// Adds several values that never decrease, one for each value of a label, with the labels of the node. A value of the
    /// label may contain letters, digits and underscores.
    pub fn counters<'a>(
        &mut self,
        name: &str,
        help: &str,
        label: &str,
        values: impl IntoIterator<Item = (&'a str, u64)>,
    ) {
        let sample = |(value, count): (&str, u64)| (format!(",{label}=\"{value}\""), count.to_string());
        self.samples(name, help, "counter", values.into_iter().map(sample));
    }

    /// Like [`counters`](Self::counters), for values that can go up and down.
    pub fn gauges_by<'a>(
        &mut self,
        name: &str,
        help: &str,
        label: &str,
        values: impl IntoIterator<Item = (&'a str, u64)>,
    ) {
        self.gauges(
            name,
            help,
            values.into_iter().map(|(value, number)| (format!(",{label}=\"{value}\""), number.to_string())),
        );
    }

    /// Adds a histogram of durations.
    pub(crate) fn histogram(&mut self, name: &str, help: &str, latency: &Latency) {
        self.labelled_histogram(name, help, "", latency);
    }

    /// `labels`: additional ones, which begin with a comma.
    pub(crate) fn labelled_histogram(&mut self, name: &str, help: &str, labels: &str, latency: &Latency) {
        let limits = latency.up_to.iter().map(|(limit, count)| (limit.as_secs_f64().to_string(), *count));
        for (limit, count) in limits.chain([("+Inf".to_owned(), latency.count)]) {
            self.sample([name, help, "histogram"], "_bucket", &format!("{labels},le=\"{limit}\""), count);
        }
        self.sample([name, help, "histogram"], "_sum", labels, latency.sum.as_secs_f64());
        self.sample([name, help, "histogram"], "_count", labels, latency.count);
    }

    pub(crate) fn gauges(&mut self, name: &str, help: &str, samples: impl IntoIterator<Item = (String, String)>) {
        self.samples(name, help, "gauge", samples);
    }

    /// Adds a metric. Each sample consists of additional labels, which begin with a comma, and a value.
    pub(crate) fn samples(
        &mut self,
        name: &str,
        help: &str,
        kind: &str,
        samples: impl IntoIterator<Item = (String, String)>,
    ) {
        samples.into_iter().for_each(|(more, value)| self.sample([name, help, kind], "", &more, value));
    }

    fn sample(&mut self, [name, help, kind]: [&str; 3], suffix: &str, more_labels: &str, value: impl Display) {
        let Self { families, labels } = self;
        let at = families.iter().position(|(known, _)| known == name).unwrap_or_else(|| {
            families.push((name.to_owned(), format!("# HELP {name} {help}\n# TYPE {name} {kind}\n")));
            families.len() - 1
        });
        let more_labels = if labels.is_empty() { more_labels.trim_start_matches(',') } else { more_labels };
        writeln!(families[at].1, "{name}{suffix}{{{labels}{more_labels}}} {value}").expect("a string takes everything");
    }
}

impl Display for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.families.iter().try_for_each(|(_, lines)| f.write_str(lines))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn histogram_has_prometheus_format() {
        let mut metrics = Metrics { families: Vec::new(), labels: "node=\"1\"".to_owned() };
        let up_to = vec![(Duration::from_micros(250), 2), (Duration::from_secs(1), 3)];
        metrics.histogram("x_seconds", "Some time.", &Latency { up_to, count: 4, sum: Duration::from_millis(2_500) });
        let wanted = r#"# HELP x_seconds Some time.
# TYPE x_seconds histogram
x_seconds_bucket{node="1",le="0.00025"} 2
x_seconds_bucket{node="1",le="1"} 3
x_seconds_bucket{node="1",le="+Inf"} 4
x_seconds_sum{node="1"} 2.5
x_seconds_count{node="1"} 4
"#;
        assert_eq!(metrics.to_string(), wanted);
    }
}
