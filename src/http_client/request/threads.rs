//! The threads of a caller. Starting one for each call would be a third of the caller's work.

use std::io;
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::sync::{Arc, Mutex};
use std::thread::{self, ThreadId};
use std::time::Duration;

use crate::lock;

/// The stack of a call, of which it uses a small part.
const STACK_BYTES: usize = 512 << 10;

/// Running a task consumes it, so an idle thread holds no call and none of its secrets.
type Task = Box<dyn FnOnce() + Send>;

/// Gives each task a thread at once. There is no queue, because even a cancelled call may keep its
/// thread until it has connected.
#[derive(Clone)]
pub(super) struct Threads {
    idle: Arc<Mutex<Vec<IdleThread>>>,
    idle_max: Duration,
}

struct IdleThread {
    id: ThreadId,
    tasks: SyncSender<Task>,
}

impl Threads {
    /// A thread ends when it has had no task for `idle_max`.
    pub(super) fn new(idle_max: Duration) -> Self {
        Self { idle: Arc::default(), idle_max }
    }

    /// Runs `task` in an idle thread, or else in a new one.
    pub(super) fn run(&self, mut task: Task) -> io::Result<()> {
        // The thread that was busy last, so that a few calls do not keep many threads alive.
        let idle = lock(&self.idle).pop();
        if let Some(thread) = idle {
            let Err(unsent) = thread.tasks.send(task) else { return Ok(()) };
            task = unsent.0;
        }
        let threads = self.clone();
        thread::Builder::new().stack_size(STACK_BYTES).spawn(move || threads.work(task)).map(drop)
    }

    fn work(&self, first: Task) {
        first();
        let (sender, tasks) = mpsc::sync_channel(1);
        while let Some(task) = self.wait_for_task(&sender, &tasks) {
            task();
        }
    }

    fn wait_for_task(&self, sender: &SyncSender<Task>, tasks: &Receiver<Task>) -> Option<Task> {
        let id = thread::current().id();
        lock(&self.idle).push(IdleThread { id, tasks: sender.clone() });
        if let Ok(task) = tasks.recv_timeout(self.idle_max) {
            return Some(task);
        }
        let mut idle = lock(&self.idle);
        if let Some(at) = idle.iter().position(|thread| thread.id == id) {
            idle.remove(at);
            return None;
        }
        drop(idle);
        // This thread was chosen at the last moment, and its task is on the way.
        tasks.recv().ok()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;

    const DEADLINE: Duration = Duration::from_secs(30);
    const NEVER: Duration = Duration::from_hours(1);

    fn wait_until(what: &str, is_so: impl Fn() -> bool) {
        let began = Instant::now();
        while !is_so() {
            assert!(began.elapsed() < DEADLINE, "{what}");
            thread::yield_now();
        }
    }

    fn wait_for_idle(threads: &Threads, count: usize) {
        wait_until("the threads are idle", || lock(&threads.idle).len() == count);
    }

    /// Starts a task that lasts until the sender is dropped. Also returns its thread.
    fn occupy(threads: &Threads) -> (mpsc::Sender<()>, ThreadId) {
        let (release, released) = mpsc::channel();
        let (report, reported) = mpsc::channel();
        let task = move || {
            report.send(thread::current().id()).unwrap();
            released.recv().unwrap_err();
        };
        threads.run(Box::new(task)).unwrap();
        (release, reported.recv_timeout(DEADLINE).expect("the task starts"))
    }

    #[test]
    fn a_task_gets_the_thread_that_was_busy_last_and_never_waits_for_a_busy_one() {
        let threads = Threads::new(NEVER);
        let (release_first, first) = occupy(&threads);
        let (release_second, second) = occupy(&threads);
        drop(release_first);
        wait_for_idle(&threads, 1);
        drop(release_second);
        wait_for_idle(&threads, 2);
        let busy = [(); 3].map(|()| occupy(&threads));
        assert_eq!([busy[0].1, busy[1].1], [second, first]);
        assert!(![first, second].contains(&busy[2].1));
    }

    #[test]
    fn an_idle_thread_keeps_nothing_of_its_task() {
        let threads = Threads::new(NEVER);
        let secret = Arc::new("secret");
        for _ in 0..2 {
            let copy = Arc::clone(&secret);
            threads.run(Box::new(move || assert!(!copy.is_empty()))).unwrap();
            wait_for_idle(&threads, 1);
            assert_eq!(Arc::strong_count(&secret), 1);
        }
    }

    #[test]
    fn idle_threads_end_and_lose_no_task_that_arrives_at_that_moment() {
        let threads = Threads::new(Duration::from_micros(20));
        for _ in 0..2_000 {
            occupy(&threads);
        }
        wait_until("all threads have ended", || Arc::strong_count(&threads.idle) == 1);
        assert!(lock(&threads.idle).is_empty());
    }

    #[test]
    fn a_thread_that_is_chosen_waits_for_its_task_beyond_its_time() {
        let idle_max = Duration::from_millis(200);
        let threads = Threads::new(idle_max);
        let chosen = loop {
            occupy(&threads);
            wait_until("it is idle or has ended", || {
                !lock(&threads.idle).is_empty() || Arc::strong_count(&threads.idle) == 1
            });
            if let Some(chosen) = lock(&threads.idle).pop() {
                break chosen;
            }
        };
        let (report, reported) = mpsc::channel();
        reported.recv_timeout(2 * idle_max).unwrap_err();
        chosen.tasks.send(Box::new(move || report.send(()).unwrap())).unwrap();
        reported.recv_timeout(DEADLINE).expect("the task runs");
    }
}
