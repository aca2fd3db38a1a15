//! Simulates a handover beside a cron and an agent, with a fault at each of its steps.

use std::collections::BTreeMap;

use bellwether_base::time::{Second, Wall};

use super::handover::{Site, hand_over, stranded};
use super::marker;
use super::plan::{Direction, JobState, MigrationPlan, MovedJob, PlannedJob};
use crate::client::failure::Failure;
use bellwether_crontab::ImportedJob;

/// Each line is due every minute.
const CRONTAB: &[u8] = b"# two lines\n* * * * * a\n* * * * * b\n";
const LINES: [usize; 2] = [2, 3];
/// How many seconds after the beginning of a minute a busy cron reads its file.
const CRON_DELAY: i64 = 8;

/// A job for each line that is no comment.
pub(super) fn imported(crontab: &[u8]) -> Vec<ImportedJob> {
    let active = marker::lines(crontab).filter(|(_, line)| !line.starts_with(b"#"));
    let name = String::new();
    let user = String::new();
    let job = ImportedJob {
        line: 0,
        name,
        is_named: false,
        user,
        keys: Vec::new(),
        is_disabled: false,
        umask: None,
    };
    active.map(|(line, _)| ImportedJob { line, ..job.clone() }).collect()
}

/// What happens to one step.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Fault {
    /// The command is killed before the step.
    Kill,
    /// The step fails without an effect.
    Refusal,
    /// The step has its effect, but reports a failure.
    LostResponse,
    /// The step begins after so many seconds.
    Delay(i64),
    /// Someone adds a comment to the crontab before the step.
    Edit,
}

struct World {
    second: i64,
    crontab: Vec<u8>,
    /// By the number of its line, each job and the second until which its due times are decided.
    jobs: BTreeMap<usize, (MovedJob, i64)>,
    /// How often each line has run for each minute.
    runs: BTreeMap<(usize, i64), u32>,
    steps: usize,
    fault: Option<(usize, Fault)>,
}

impl World {
    fn pass(&mut self, seconds: i64) {
        for _ in 0..seconds {
            self.second += 1;
            if self.second % 60 == CRON_DELAY {
                for job in imported(&self.crontab) {
                    *self.runs.entry((job.line, self.second / 60)).or_default() += 1;
                }
            }
            self.schedule();
        }
    }

    fn schedule(&mut self) {
        for (line, (job, decided)) in &mut self.jobs {
            if job.state == JobState::Enabled {
                for minute in *decided / 60 + 1..=self.second / 60 {
                    *self.runs.entry((*line, minute)).or_default() += 1;
                }
                *decided = self.second;
            }
        }
    }

    fn step<T>(&mut self, effect: impl FnOnce(&mut Self) -> T) -> Result<T, Failure> {
        self.steps += 1;
        let fault = self.fault.filter(|(at, fault)| match fault {
            Fault::Kill => *at <= self.steps,
            _ => *at == self.steps,
        });
        match fault.map(|(_, fault)| fault) {
            Some(Fault::Kill | Fault::Refusal) => return Err(Failure::refused("refused")),
            Some(Fault::LostResponse) => {
                effect(self);
                return Err(Failure::refused("no response"));
            }
            Some(Fault::Delay(seconds)) => self.pass(seconds),
            Some(Fault::Edit) => self.crontab.extend(b"# edited\n"),
            None => {}
        }
        Ok(effect(self))
    }

    fn job(&mut self, name: &str) -> &mut (MovedJob, i64) {
        self.jobs.get_mut(&name.parse().unwrap()).unwrap()
    }

    fn migrate(&mut self, direction: Direction) -> Result<(), Failure> {
        let crontab = self.read()?;
        let moved = self.jobs()?;
        stranded(&moved, &crontab).iter().try_for_each(|(job, since)| self.enable(job, *since))?;
        let plan = match direction {
            Direction::FromCron => {
                let found = imported(&crontab);
                MigrationPlan::from_cron(crontab, found, &moved, &mut |job| job.line.to_string())
            }
            Direction::ToCron => MigrationPlan::to_cron(crontab, &moved, &|_| false),
        };
        hand_over(self, &plan)
    }
}

impl Site for World {
    fn now(&self) -> Wall {
        Wall(self.second * 1_000)
    }

    fn begin_at(&mut self, at: Wall) {
        self.pass(at.second().0 - self.second);
    }

    fn read(&mut self) -> Result<Vec<u8>, Failure> {
        self.step(|world| world.crontab.clone())
    }

    fn write(&mut self, _: &[u8], new: &[u8]) -> Result<(), Failure> {
        self.step(|world| world.crontab = new.to_vec())
    }

    fn jobs(&mut self) -> Result<Vec<MovedJob>, Failure> {
        self.step(|world| world.jobs.values().map(|(job, _)| job.clone()).collect())
    }

    fn create(&mut self, jobs: &BTreeMap<String, PlannedJob>) -> Result<(), Failure> {
        self.step(|world| {
            for (name, PlannedJob { definition, fingerprint }) in jobs.clone() {
                let job = MovedJob { name, fingerprint, state: JobState::Staged };
                world.jobs.entry(definition.line).or_insert((job, world.second));
            }
        })
    }

    fn stage(&mut self, job: &str) -> Result<(), Failure> {
        self.step(|world| world.job(job).0.state = JobState::Staged)
    }

    fn enable(&mut self, job: &str, since: Wall) -> Result<(), Failure> {
        self.step(|world| {
            let (job, decided) = world.job(job);
            (job.state, *decided) = (JobState::Enabled, since.second().0.max(*decided));
            world.schedule();
        })
    }

    fn delete(&mut self, job: &str) -> Result<(), Failure> {
        self.step(|world| drop(world.jobs.remove(&job.parse().unwrap())))
    }
}

/// Runs the command `first` at `second` of a minute with `fault`, and two minutes later `repeated`.
/// Returns whether the command has reached the faulty step.
fn check(second: i64, [first, repeated]: [Direction; 2], fault: (usize, Fault)) -> bool {
    let what = format!("{first:?} at second {second} with {fault:?}, then {repeated:?}");
    let jobs = BTreeMap::new();
    let runs = BTreeMap::new();
    let mut world = World { second: 0, crontab: CRONTAB.into(), jobs, runs, steps: 0, fault: None };
    if first == Direction::ToCron {
        world.migrate(Direction::FromCron).unwrap();
    }
    world.pass(60 + second - world.second);
    (world.steps, world.fault) = (0, Some(fault));
    let message = world.migrate(first).err().map(|failure| failure.message).unwrap_or_default();
    let is_reached = world.steps >= fault.0;
    world.fault = None;
    world.pass(120);
    let count = |world: &World, line, minute| world.runs.get(&(line, minute)).copied();
    if fault.1 != Fault::Kill && !message.contains("neither") {
        let minute = world.second / 60 - 1;
        assert!(LINES.iter().all(|line| count(&world, *line, minute) == Some(1)), "{what}");
    }
    world.migrate(repeated).unwrap();
    world.pass(120);
    let may_miss = message.contains("lasted into the next minute");
    for (line, minute) in (0..world.second / 60).flat_map(|it| LINES.map(|line| (line, it))) {
        let count = count(&world, line, minute).unwrap_or(0);
        assert!(count == 1 || count == 0 && may_miss, "{what}: {count} runs in minute {minute}");
    }
    let states: Vec<JobState> = world.jobs.values().map(|(job, _)| job.state).collect();
    match repeated {
        Direction::FromCron => assert_eq!(states, [JobState::Enabled; 2], "{what}"),
        Direction::ToCron => assert!(states.is_empty() && world.crontab.starts_with(CRONTAB)),
    }
    is_reached
}

#[test]
fn each_due_time_runs_once_whatever_happens_to_a_step() {
    use Direction::{FromCron, ToCron};
    use Fault::{Delay, Edit, Kill, LostResponse, Refusal};
    for directions in [[FromCron; 2], [FromCron, ToCron], [ToCron; 2], [ToCron, FromCron]] {
        for fault in [Kill, Refusal, LostResponse, Edit, Delay(5), Delay(20), Delay(70)] {
            for second in [0, 7, 9, 10, 30, 45, 46, 59] {
                let steps = (1..).take_while(|step| check(second, directions, (*step, fault)));
                assert!(steps.count() >= 8);
            }
        }
    }
}

#[test]
fn no_line_changes_hands_after_the_deadline_of_its_plan() {
    for (deadline, is_moved) in [(60, false), (120, true)] {
        let jobs = BTreeMap::new();
        let runs = BTreeMap::new();
        let crontab = CRONTAB.to_vec();
        let mut world = World { second: 50, crontab, jobs, runs, steps: 0, fault: None };
        let name = &mut |job: &ImportedJob| job.line.to_string();
        let plan = MigrationPlan::from_cron(CRONTAB.into(), imported(CRONTAB), &[], name);
        let result =
            hand_over(&mut world, &MigrationPlan { deadline: Some(Second(deadline)), ..plan });
        assert_eq!((result.is_ok(), world.crontab != CRONTAB), (is_moved, is_moved));
    }
}
