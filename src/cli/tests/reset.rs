//! `bellwether reset` on a real data directory.

use std::path::Path;

use bellwether_base::ident::ClusterId;
use bellwether_base::time::Wall;
use bellwether_consensus::cluster::Voters;
use bellwether_consensus::mesh::genesis::Genesis;

use super::*;
use bellwether_agent::testing::DataDirectory;

/// Runs `bellwether LINE DIR`, and checks whether it succeeds and what its messages contain.
#[track_caller]
fn check(dir: &Path, line: &[&str], succeeds: bool, message: &str) {
    let words = line.iter().map(Into::into).chain([dir.into()]);
    let action = try_parse_from(words).unwrap();
    let (code, messages) = run_command(action, &World::real(), &mut Vec::new());
    assert_eq!(code == ExitCode::SUCCESS, succeeds, "{line:?}: {messages}");
    assert!(messages.contains(message), "{line:?}: {messages}");
}

#[test]
fn a_reset_undoes_the_agreement_of_a_newcomer_but_never_of_a_member() {
    let temp = tempfile::tempdir().unwrap();
    let dir = temp.path();
    let newcomer = DataDirectory::of_newcomer(dir);
    let me = newcomer.identity().node;
    let founders = Voters::new(vec![me]).unwrap();
    let genesis = Genesis { cluster: ClusterId(5), wall: Wall(7), founders };
    check(dir, &["journal", "verify"], true, "");
    check(dir, &["reset", "--genesis"], false, "it has not agreed to create a cluster");
    newcomer.agree(&genesis);
    check(dir, &["reset", "--genesis"], true, "its agreement was moved into reset-");
    assert_eq!(newcomer.agreed(), None);

    let member = newcomer.found(genesis.clone());
    assert_eq!(member.identity().node, me);
    // As if an accident had brought it back.
    member.agree(&genesis);
    check(dir, &["reset", "--genesis"], false, "it belongs to a cluster");
    check(dir, &["reset", "--rejoin"], false, "add --yes to do it");
    check(dir, &["reset", "--rejoin", "--yes"], true, "which needs join to find its cluster");

    let again = DataDirectory::of_newcomer(dir);
    assert_ne!(again.identity().store, member.identity().store);
    assert_eq!(again.cluster(), ClusterId(0));
    assert_eq!(again.agreed(), None);
}
