//! What a monitoring system learns from an agent, in the text format of Prometheus.
//!
//! The names of all metrics begin with `bellwether_`, and follow Prometheus' rules. No label has a
//! run, a node, a command or a schedule as its value, so the number of series stays small. The node
//! collects the values and responds to `GET /metrics`.

mod attention;
mod jobs;
mod leader;
mod runs;
mod scoped;
mod system;
mod text;

pub use jobs::JobSeries;
pub use leader::LeaderMetrics;
pub use scoped::ScopedJobs;
pub use system::SystemMeasures;
pub use text::{Histogram, Metric, MetricKind};
