//! Reads `known.txt`, the list of the laws that the product is known to break.

use std::sync::LazyLock;

use super::super::script::Script;
use super::Law;
use super::words::Words;

const PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/laws/known.txt");

/// It is read when the test runs, so that a new row needs no new build.
pub(super) static KNOWN: LazyLock<Vec<Known>> = LazyLock::new(read);

/// A way in which the product breaks a law.
pub(super) struct Known {
    pub(super) law: Law,
    /// The name of a script that shows it.
    pub(super) script: String,
    /// See [`Words::has`].
    pub(super) needs: String,
}

/// Whether the product may break `law` in the history of `script`.
pub(super) fn is_known(law: Law, script: &Script) -> bool {
    let words = Words::of(script);
    KNOWN.iter().any(|known| known.law == law && words.has(&known.needs))
}

fn read() -> Vec<Known> {
    let mut all = Vec::new();
    for row in std::fs::read_to_string(PATH).expect(PATH).lines() {
        match Vec::from_iter(row.split_whitespace())[..] {
            [] | ["#", ..] => {}
            [law, script, ref needs @ ..] => {
                let law = serde_json::from_value(law.into()).expect(row);
                all.push(Known { law, script: script.to_owned(), needs: needs.join(" ") });
            }
            [_] => panic!("{row} names no script"),
        }
    }
    all
}
