//! The metrics of the process, its files and its disk, which only the system knows.

use std::time::Duration;

use bellwether_base::time::Wall;

use super::text::Metric;

const RESPONSES: Metric =
    Metric::counter("bellwether_http_requests_total", "HTTP responses by status code.");
const CLASSES: [&str; 4] = ["2xx", "3xx", "4xx", "5xx"];

const CPU: Metric =
    Metric::counter("process_cpu_seconds_total", "CPU time of the agent, in seconds.");
const MEMORY: Metric =
    Metric::gauge("process_resident_memory_bytes", "Resident memory of the agent.");
const FILES: Metric = Metric::gauge("process_open_fds", "Open file descriptors of the agent.");
const FILES_MAX: Metric =
    Metric::gauge("process_max_fds", "Maximum number of file descriptors that the agent may open.");
const STARTED: Metric =
    Metric::gauge("process_start_time_seconds", "When the process of the agent started.");
const FREE: Metric =
    Metric::gauge("bellwether_data_free_bytes", "Free space on the disk of the data directory.");
const SPOOL: Metric =
    Metric::gauge("bellwether_spool_bytes", "Size of the output of runs that this node keeps.");
const INVALID: Metric = Metric::gauge(
    "bellwether_invalid_job_files",
    "Files in jobs-dir and cron-dir of this node that have an error.",
);
const EXPIRY: Metric = Metric::gauge(
    "bellwether_certificate_expiry_timestamp_seconds",
    "When the TLS certificate that the API uses expires.",
);

/// Measurements of an agent. A value is `None` if the system does not tell it, or not in time.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct SystemMeasures {
    /// Answered HTTP requests with status codes from 200, 300, 400 and 500 on.
    pub responses: [u64; 4],
    /// When the certificate of the API expires; `None` without TLS.
    pub certificate_expiry: Option<Wall>,
    /// The files and directories with jobs that do not take effect because of an error.
    /// `None` if the node reads no directory.
    pub invalid_job_files: Option<usize>,
    /// Processor time of the process.
    pub cpu: Option<Duration>,
    /// Resident memory, in bytes.
    pub resident_bytes: Option<u64>,
    /// Open file descriptors.
    pub open_files: Option<u64>,
    /// The limit on open file descriptors.
    pub open_files_max: Option<u64>,
    /// When the process started.
    pub started: Option<Wall>,
    /// Free space on the disk of the data directory, in bytes.
    pub free_bytes: Option<u64>,
    /// Size of all kept outputs, in bytes.
    pub spool_bytes: Option<u64>,
}

impl SystemMeasures {
    /// Appends all values that are known.
    pub fn write(&self, out: &mut Vec<u8>) {
        let responses = CLASSES.into_iter().zip(self.responses.map(|count| count as f64));
        RESPONSES.by(out, "code", responses);
        let number = |value: Option<u64>| value.map(|value| value as f64);
        for (metric, value) in [
            (CPU, self.cpu.map(|cpu| cpu.as_secs_f64())),
            (MEMORY, number(self.resident_bytes)),
            (FILES, number(self.open_files)),
            (FILES_MAX, number(self.open_files_max)),
            (STARTED, self.started.map(|at| at.0 as f64 / 1_000.0)),
            (FREE, number(self.free_bytes)),
            (SPOOL, number(self.spool_bytes)),
        ] {
            if let Some(value) = value {
                metric.single(out, value);
            }
        }
        INVALID.describe(out);
        if let Some(count) = self.invalid_job_files {
            INVALID.sample(out, &[], count as f64);
        }
        EXPIRY.describe(out);
        if let Some(at) = self.certificate_expiry {
            EXPIRY.sample(out, &[], at.second().0 as f64);
        }
    }
}
