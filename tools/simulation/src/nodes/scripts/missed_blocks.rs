//! A user who blocks a viewer and then writes, while the home has lost its presence lanes. Random faults rarely hit that moment.
//!
//! The viewer's node then subscribes again, and must not get the new presence without the block.

use crate::nodes::workload::Workload;
use crate::world::name;
use rollcall_presence::{Intent, ListChanges, ListKind, partition_of};
use std::{ops::Range, sync::Arc};

/// The pause between two blocks, ms: enough for the nodes to settle.
const PAUSE_MS: Range<u64> = 3_000..10_000;

/// Blocks viewers until the faults are over.
pub(in crate::nodes) async fn run(workload: Arc<Workload>) -> Option<()> {
    let world = &workload.world;
    loop {
        workload.pause_unless(PAUSE_MS, || false).await;
        if workload.is_quiet() {
            return Some(());
        }
        let viewer = world.rng.one(&workload.users)?;
        let subject = workload.changing_subjects(&viewer).get(1)?.clone(); // the one who uses blocks
        workload.set_permission(&viewer, &subject, true).await;
        workload.pause(50..150).await;
        let home = workload.home(partition_of(&subject, world.partitions));
        let Some(home) = home.filter(|_| !workload.is_quiet()) else { continue };
        world.note(format_args!("n{} loses its lanes", home.incarnation.number));
        world.net.reset_lanes(&name(home.incarnation.number));
        let block = Intent::ChangeList(ListChanges { list: ListKind::Blocks, add: vec![viewer], remove: Vec::new() });
        for intent in [block, workload.new_status()] {
            workload.write_at(Some(home.clone()), &subject, intent, None).await;
        }
        workload.count("missed_blocks");
    }
}
