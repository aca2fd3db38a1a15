//! The log of all commands except the daemons: their messages, and the lines of `--verbose`.

use std::io::Write;

use log::{Level, LevelFilter, Log, Metadata, Record};
use simple_logger::SimpleLogger;

use bellwether_base::text::escape_control;
use bellwether_sys::terminal_columns;

use super::format::wrap::wrap;
use super::terminal::Stream;

/// The target of the debug records that `--verbose` shows. Those of libraries have other ones.
pub(super) const CLIENT: &str = bellwether_http_client::LOG_TARGET;

const PREFIX: &str = "bellwether: ";

/// Makes the log write to standard error.
pub(super) fn start(is_verbose: bool) {
    log::set_max_level(if is_verbose { LevelFilter::Debug } else { LevelFilter::Info });
    let _ = log::set_boxed_logger(Box::new(Messages::new()));
}

struct Messages {
    verbose: SimpleLogger,
}

impl Messages {
    fn new() -> Self {
        let silent = SimpleLogger::new().with_level(LevelFilter::Off);
        Self { verbose: silent.with_module_level(CLIENT, LevelFilter::Debug) }
    }
}

impl Log for Messages {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.level() <= Level::Info || self.verbose.enabled(metadata)
    }

    fn log(&self, record: &Record<'_>) {
        if !self.enabled(record.metadata()) {
            return;
        }
        let mut stderr = Stream::stderr();
        if record.level() <= Level::Info {
            let label = if record.level() == Level::Warn { "warning: " } else { "" };
            let columns = if stderr.is_terminal() { terminal_columns() } else { None };
            let line =
                wrap(&format!("{PREFIX}{label}{}", record.args()), columns.unwrap_or(usize::MAX));
            // There is no other place to report that standard error is closed or full.
            let _ = stderr.write_all(line.as_bytes());
        } else if stderr.write_all(PREFIX.as_bytes()).is_ok() {
            // simple_logger writes past the stream. It panics if it cannot write, which would end
            // a command halfway.
            let text = escape_control(&record.args().to_string());
            let mut escaped = Record::builder();
            escaped.metadata(record.metadata().clone());
            self.verbose.log(&escaped.args(format_args!("{text}")).build());
        }
    }

    fn flush(&self) {}
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_debug_records_of_the_client_are_shown() {
        for (target, level, is_shown) in [
            (CLIENT, Level::Debug, true),
            ("bellwether_cli", Level::Info, true),
            ("bellwether_agent", Level::Debug, false),
            ("rustls::client::hs", Level::Debug, false),
            ("mio::poll", Level::Trace, false),
        ] {
            let metadata = Metadata::builder().target(target).level(level).build();
            assert_eq!(Messages::new().enabled(&metadata), is_shown, "{target}");
        }
    }
}
