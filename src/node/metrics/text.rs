//! The text format of Prometheus, version 0.0.4.

use std::io::Write;
use std::time::Duration;

/// The type of a metric.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MetricKind {
    /// A number that only grows, and begins again at 0 after a restart.
    Counter,
    /// Any number.
    Gauge,
    /// Numbers of observations up to certain bounds.
    Histogram,
}

/// A metric with its description.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Metric {
    /// The whole name.
    pub name: &'static str,
    /// The type.
    pub kind: MetricKind,
    /// What it means, in one line.
    pub help: &'static str,
}

impl Metric {
    /// A gauge.
    pub(crate) const fn gauge(name: &'static str, help: &'static str) -> Self {
        Self { name, kind: MetricKind::Gauge, help }
    }

    /// A counter, whose name must end in `_total`.
    pub const fn counter(name: &'static str, help: &'static str) -> Self {
        Self { name, kind: MetricKind::Counter, help }
    }

    /// A histogram of durations.
    pub(crate) const fn histogram(name: &'static str, help: &'static str) -> Self {
        Self { name, kind: MetricKind::Histogram, help }
    }

    /// Appends the description. All samples of the metric must follow it directly.
    pub fn describe(&self, out: &mut Vec<u8>) {
        let kind = match self.kind {
            MetricKind::Counter => "counter",
            MetricKind::Gauge => "gauge",
            MetricKind::Histogram => "histogram",
        };
        put(out, format_args!("# HELP {0} {1}\n# TYPE {0} {kind}\n", self.name, self.help));
    }

    /// Appends one sample with these labels.
    pub fn sample(&self, out: &mut Vec<u8>, labels: &[(&str, &str)], value: f64) {
        self.part(out, "", labels, value);
    }

    /// Appends the description and one sample without labels.
    pub fn single(&self, out: &mut Vec<u8>, value: f64) {
        self.describe(out);
        self.sample(out, &[], value);
    }

    /// Appends the description and one sample for each value of the label `label`.
    pub fn by<'a>(
        &self,
        out: &mut Vec<u8>,
        label: &str,
        samples: impl IntoIterator<Item = (&'a str, f64)>,
    ) {
        self.describe(out);
        for (text, value) in samples {
            self.sample(out, &[(label, text)], value);
        }
    }

    fn part(&self, out: &mut Vec<u8>, suffix: &str, labels: &[(&str, &str)], value: f64) {
        out.extend_from_slice(self.name.as_bytes());
        out.extend_from_slice(suffix.as_bytes());
        for (at, (label, text)) in labels.iter().enumerate() {
            out.push(if at == 0 { b'{' } else { b',' });
            out.extend_from_slice(label.as_bytes());
            out.extend_from_slice(b"=\"");
            escape(text, out);
            out.push(b'"');
        }
        if !labels.is_empty() {
            out.push(b'}');
        }
        put(out, format_args!(" {value}\n"));
    }
}

/// How many observed durations were at most as long as each of a few fixed bounds.
#[derive(Clone, PartialEq, Debug)]
pub struct Histogram {
    /// In seconds, in ascending order.
    bounds: &'static [f64],
    /// The observations up to each bound that exceed the previous one, and last those that exceed
    /// all bounds.
    counts: Vec<u64>,
    sum: f64,
}

impl Histogram {
    /// A histogram without observations. The `bounds` are in seconds, in ascending order.
    pub fn new(bounds: &'static [f64]) -> Self {
        Self { bounds, counts: vec![0; bounds.len() + 1], sum: 0.0 }
    }

    /// Adds an observation.
    pub fn observe(&mut self, duration: Duration) {
        let seconds = duration.as_secs_f64();
        self.counts[self.bounds.partition_point(|bound| *bound < seconds)] += 1;
        self.sum += seconds;
    }

    /// Appends everything as `metric`.
    pub fn write(&self, metric: &Metric, out: &mut Vec<u8>) {
        metric.describe(out);
        let mut count = 0;
        for (at, more) in self.counts.iter().enumerate() {
            count += more;
            let bound = self.bounds.get(at).map_or("+Inf".to_owned(), f64::to_string);
            metric.part(out, "_bucket", &[("le", &bound)], count as f64);
        }
        metric.part(out, "_sum", &[], self.sum);
        metric.part(out, "_count", &[], count as f64);
    }
}

/// Appends `text` as the value of a label.
fn escape(text: &str, out: &mut Vec<u8>) {
    for byte in text.bytes() {
        match byte {
            b'\n' => out.extend_from_slice(b"\\n"),
            b'"' | b'\\' => out.extend_from_slice(&[b'\\', byte]),
            _ => out.push(byte),
        }
    }
}

fn put(out: &mut Vec<u8>, text: std::fmt::Arguments<'_>) {
    // Writing to memory never fails.
    let _ = out.write_fmt(text);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(write: impl FnOnce(&mut Vec<u8>)) -> String {
        let mut out = Vec::new();
        write(&mut out);
        String::from_utf8(out).expect("it is text")
    }

    #[test]
    fn samples_follow_one_description_and_labels_are_escaped() {
        const JOBS: Metric = Metric::gauge("jobs", "Jobs by state.");
        for (label, escaped) in [
            ("enabled", "enabled"),
            ("a\"b", "a\\\"b"),
            ("a\\b\n", "a\\\\b\\n"),
            ("é{}, ", "é{}, "),
            ("", ""),
        ] {
            let found = text(|out| JOBS.by(out, "state", [(label, 7.0), ("other", 0.5)]));
            let wanted = format!(
                "# HELP jobs Jobs by state.\n# TYPE jobs gauge\njobs{{state=\"{escaped}\"}} 7\n\
                 jobs{{state=\"other\"}} 0.5\n"
            );
            assert_eq!(found, wanted);
        }
        let two = text(|out| JOBS.sample(out, &[("a", "1"), ("b", "2")], 1_780_272_000.123));
        assert_eq!(two, "jobs{a=\"1\",b=\"2\"} 1780272000.123\n");
        let single = text(|out| Metric::counter("n_total", "N.").single(out, 1e15));
        assert_eq!(single, "# HELP n_total N.\n# TYPE n_total counter\nn_total 1000000000000000\n");
    }

    /// Each row has an observation in milliseconds, and the first bucket that counts it.
    #[test]
    fn an_observation_counts_in_all_buckets_with_a_bound_that_is_not_lower() {
        const WAIT: Metric = Metric::histogram("wait_seconds", "W.");
        for (ms, first) in [(0, 0), (100, 0), (101, 1), (1_000, 1), (1_001, 2), (60_000, 2)] {
            let mut waits = Histogram::new(&[0.1, 1.0]);
            waits.observe(Duration::from_millis(ms));
            let [a, b, c] = [0, 1, 2].map(|bucket| u8::from(first <= bucket));
            let wanted = format!(
                "# HELP wait_seconds W.\n# TYPE wait_seconds histogram\n\
                 wait_seconds_bucket{{le=\"0.1\"}} {a}\nwait_seconds_bucket{{le=\"1\"}} {b}\n\
                 wait_seconds_bucket{{le=\"+Inf\"}} {c}\nwait_seconds_sum {}\n\
                 wait_seconds_count 1\n",
                ms as f64 / 1_000.0
            );
            assert_eq!(text(|out| waits.write(&WAIT, out)), wanted, "{ms} ms");
        }
    }
}
