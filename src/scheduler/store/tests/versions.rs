//! The former versions of jobs, and the due times that a job remembers as rerun.

use super::*;
use crate::store::jobs::controls::RERUN_TIMES_MAX;
use crate::store::jobs::versions::VERSIONS_MAX_BYTES;

fn world(schema: u16) -> World {
    let mut world = World::default();
    world.line("vote 1");
    world.line(&format!("node 1 n schema={schema}"));
    world
}

fn numbers(world: &World, job: u64) -> Vec<u64> {
    let job = world.state.job_or_deleted(JobId(job)).unwrap();
    world.state.versions(job).iter().map(|version| version.number).collect()
}

#[test]
fn a_job_keeps_the_first_version_with_each_definition_if_all_servers_can() {
    for (schema, wanted, of_runs) in [
        (SCHEMA, &[3, 5, 7, 9][..], [Some(3), Some(7), Some(9)]),
        (Feature::Controls.schema() - 1, &[9], [None, None, Some(9)]),
    ] {
        let mut world = world(schema);
        let run = "claim 3 hand";
        let same = "put a x";
        for line in ["put a", run, same, same, same, run, "put a y"] {
            world.line(line);
        }
        assert_eq!(numbers(&world, 3), wanted);
        let job = world.state.job(JobId(3)).unwrap();
        assert_eq!([4, 8, 10].map(|group| world.state.version_at(job, Index(group))), of_runs);
        assert!(world.state.versions(job).iter().all(|version| &*version.author == "test"));
        assert_eq!(load(&chunks(&world.state)).as_ref(), Ok(&world.state));
    }
}

#[test]
fn the_versions_of_a_job_and_of_all_jobs_are_limited_and_the_oldest_go_first() {
    let mut world = world(SCHEMA);
    (0..VERSIONS_MAX + 5).for_each(|edit| drop(world.line(&format!("put a {edit}"))));
    assert_eq!(numbers(&world, 3), Vec::from_iter(7..8 + VERSIONS_MAX as u64));
    let first = world.state.applying().0;
    let large = "x".repeat(VERSIONS_MAX_BYTES / 10);
    (0..12).for_each(|edit| drop(world.line(&format!("put b {edit} {large}"))));
    assert_eq!((numbers(&world, 3).len(), numbers(&world, first).len()), (1, 10));
    assert_eq!(load(&chunks(&world.state)).as_ref(), Ok(&world.state));
}

#[test]
fn versions_stay_with_a_deleted_job_until_that_is_forgotten() {
    let mut world = world(SCHEMA);
    for line in ["put a", "put a x", "delete 3", "put a", "put a y"] {
        world.line(line);
    }
    assert_eq!((numbers(&world, 3), numbers(&world, 6)), (vec![3, 4], vec![6, 7]));
    world.apply(Record::Operation(Operation::ClearVersions(vec![JobId(3), JobId(6)])));
    assert_eq!((world.line("show 3"), numbers(&world, 6)), ("gone".into(), vec![7]));
}

#[test]
fn a_job_remembers_a_limited_number_of_skipped_due_times_as_rerun() {
    let mut world = world(SCHEMA);
    world.line("put a keep=0 mark=0");
    world.line("skip 3 after=0 until=20000");
    let Some(job) = world.state.jobs.get_mut(&JobId(3)) else { panic!("it exists") };
    job.note_rerun(Second(20_001));
    (10..10 + RERUN_TIMES_MAX as i64 - 1).for_each(|due| job.note_rerun(Second(due)));
    let rerun = |job: &Job| [5, 10, 19_000, 20_001].map(|due| job.was_rerun(Second(due)));
    assert_eq!(rerun(job), [false, true, false, false]);
    [18_000, 19_000].into_iter().for_each(|due| job.note_rerun(Second(due)));
    assert_eq!(rerun(job), [true, true, true, false]);
    assert_eq!(load(&chunks(&world.state)).as_ref(), Ok(&world.state));
}
