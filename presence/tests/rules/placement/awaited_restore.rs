//! A cluster awaits a restore from its bootstrap until the completion, and never again.

use super::world::newcomer;
use rollcall_presence::{Applied, Placement, PlacementCommand as Command, apply_placement, codec};

#[test]
fn the_wait_is_stored_and_a_repeated_bootstrap_does_not_renew_it() {
    let bootstrap =
        Command::BootstrapForRestore { cluster_id: "c".into(), partitions: 2, replication: 3, first: newcomer(0, 1) };
    assert_eq!((codec::encode(&bootstrap)[0], codec::encode(&Command::CompleteRestore)), (20, vec![21]));
    let mut placement = Placement::default();
    for (command, applied, awaits_restore) in [
        (&bootstrap, Applied::Changed, true),
        (&bootstrap, Applied::Unchanged, true),
        (&Command::CompleteRestore, Applied::Changed, false),
        (&Command::CompleteRestore, Applied::Unchanged, false),
        (&bootstrap, Applied::Unchanged, false),
    ] {
        assert_eq!(apply_placement(&mut placement, command), Ok(applied));
        assert_eq!(placement.awaits_restore, awaits_restore);
        let bytes = codec::encode(&placement);
        assert_eq!(bytes[1..4], [1, b'c', if awaits_restore { 0x83 } else { 3 }]);
        assert_eq!(codec::decode::<Placement>(&bytes).as_ref(), Ok(&placement));
    }
}
