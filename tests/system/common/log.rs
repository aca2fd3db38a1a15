//! Collects the log of an agent line by line while it runs.

use std::io::{BufRead, BufReader, PipeReader};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread;
use std::time::{Duration, Instant};

/// The log lines of all starts of one agent. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Log {
    shared: Arc<(Mutex<State>, Condvar)>,
}

#[derive(Default)]
struct State {
    lines: Vec<String>,
    open_pipes: usize,
}

impl Log {
    /// Collects lines from `pipe` in a new thread, until the last writer has closed it.
    pub(crate) fn collect(&self, pipe: PipeReader) {
        self.state().open_pipes += 1;
        let log = self.clone();
        thread::spawn(move || {
            let mut pipe = BufReader::new(pipe);
            let mut line = Vec::new();
            while pipe.read_until(b'\n', &mut line).is_ok_and(|count| count > 0) {
                let text = String::from_utf8_lossy(&line).trim_end_matches('\n').to_owned();
                log.change(|state| state.lines.push(text));
                line.clear();
            }
            log.change(|state| state.open_pipes -= 1);
        });
    }

    /// The number of lines. It can be passed to [`Log::wait_for`] as `from`.
    pub(crate) fn len(&self) -> usize {
        self.state().lines.len()
    }

    /// The lines as one text.
    pub(crate) fn text(&self) -> String {
        self.state().lines.join("\n")
    }

    /// The first line from number `from` on that `wanted` accepts. Waits for it until `deadline`
    /// has passed or the last writer has closed the pipe.
    pub(crate) fn wait_for(
        &self,
        from: usize,
        deadline: Duration,
        wanted: impl Fn(&str) -> bool,
    ) -> Option<String> {
        let find = |state: &State| state.lines.iter().skip(from).find(|line| wanted(line)).cloned();
        self.wait(deadline, |state| find(state).is_some() || state.open_pipes == 0);
        find(&self.state())
    }

    /// The newest line from number `from` on that contains `part`.
    pub(crate) fn newest(&self, from: usize, part: &str) -> Option<String> {
        self.state().lines.iter().skip(from).rfind(|line| line.contains(part)).cloned()
    }

    /// Waits until the last writer has closed the pipe; returns false if `deadline` passes before.
    pub(crate) fn wait_for_end(&self, deadline: Duration) -> bool {
        self.wait(deadline, |state| state.open_pipes == 0)
    }

    fn wait(&self, deadline: Duration, done: impl Fn(&State) -> bool) -> bool {
        let end = Instant::now() + deadline;
        let mut state = self.state();
        while !done(&state) {
            let left = end.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return false;
            }
            state = self.shared.1.wait_timeout(state, left).expect("no reader panics").0;
        }
        true
    }

    fn change(&self, change: impl FnOnce(&mut State)) {
        change(&mut self.state());
        self.shared.1.notify_all();
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.shared.0.lock().expect("no reader panics")
    }
}
