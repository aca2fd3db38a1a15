//! Lets a test read what its code logs.

use std::cell::RefCell;

use log::{LevelFilter, Log, Metadata, Record};

/// Keeps the messages of each thread apart, because tests run in parallel.
struct Capture;

thread_local! {
    static MESSAGES: RefCell<String> = const { RefCell::new(String::new()) };
}

impl Log for Capture {
    fn enabled(&self, _: &Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &Record<'_>) {
        MESSAGES.with_borrow_mut(|all| all.push_str(&format!("{}\n", record.args())));
    }

    fn flush(&self) {}
}

/// Does `act`. Returns its result, and the messages that it logs, one per line.
pub fn logged<T>(act: impl FnOnce() -> T) -> (T, String) {
    let _ = log::set_logger(&Capture);
    log::set_max_level(LevelFilter::Info);
    MESSAGES.take();
    (act(), MESSAGES.take())
}
