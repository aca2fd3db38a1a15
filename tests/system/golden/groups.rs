//! The server of two workers that have delivered the same job file to f2510e77, and are down.

use super::answers::{MASKED, told};
use super::baselines::FIFTH;
use super::compare::check_answers;
use super::directory::copy;
use super::{agent, program};
use crate::common::{Net, make_key};

const PATHS: [&str; 4] = [
    "/v1/jobs?grouped",
    "/v1/jobs?group=dump",
    "/v1/jobs?state=attention",
    "/v1/upcoming?grouped&until=2223-01-01T00:00:00Z",
];

#[test]
fn the_jobs_of_one_file_form_the_groups_that_they_formed() {
    let dir = copy(&FIFTH, "groups");
    let home = tempfile::tempdir().expect("a directory");
    let key = home.path().join("key");
    make_key(&program(), &key);
    let server = agent()
        .args(["--timezone", "UTC", "--bootstrap-expect", "1"])
        .flag("--bind-addr", &Net::draw().address(1))
        .flag("--encrypt-file", key.to_str().expect("a path"))
        .data_dir(dir.path())
        .start();
    let client = server.unix();
    let answers = PATHS.map(|path| told(&FIFTH, path, &client.get(path), &MASKED));
    check_answers(&FIFTH, "groups.answers", &answers.concat());
}
