//! A change costs a home one frame for each node, however many sockets on that node watch the user.

use futures::future::join_all;
use rollcall_tests::{HttpCluster, Socket, befriend};
use serde_json::json;

/// How many changes are counted.
const CHANGES: usize = 40;
/// How many sockets watch on each node. If the home sent a frame to each of them, the link would carry more than [`FRAME_MAX_BYTES`].
const SOCKETS: usize = 60;
/// The most bytes that one change may cost on a link: its log entry, its frame, answers and heartbeats.
const FRAME_MAX_BYTES: u64 = 8_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_change_crosses_each_link_once_however_many_sockets_watch_behind_it() {
    let cluster = HttpCluster::plan(3).start().await;
    let (star, fan) = (cluster.client(0, "star", "user"), cluster.client(0, "fan", "user"));
    befriend(&star, &fan).await;
    star.open("web", "active").await;
    let mut sockets: Vec<Socket> = Vec::new();
    for at in 0..3 {
        let fan = cluster.client(at, "fan", "user");
        sockets.extend(join_all((0..SOCKETS).map(|_| fan.connect("session=false&watch=contacts"))).await);
    }
    join_all(sockets.iter_mut().map(|s| s.until_status("star", "online"))).await;
    let home = cluster.home_of(0, "star").await;
    let names = cluster.names();
    let others = || names.iter().enumerate().filter(|(at, _)| *at != home).map(|(_, name)| name);
    let sent = || others().map(|name| cluster.links.bytes(&names[home], name)).collect::<Vec<_>>();
    let (before, frames_before) = (sent(), cluster.frames_sent(home).await);
    let mut last = String::new();
    for number in 0..CHANGES {
        // The text is almost as long as it may be, so that additional frames would be noticed.
        last = format!("{number:0>500}");
        star.set_status(json!({"status": "dnd", "text": last})).await;
        join_all(sockets.iter_mut().map(|s| s.until_held("star", |p| p["text"] == last.as_str()))).await;
    }
    assert!(!last.is_empty());
    let frames: Vec<u64> =
        cluster.frames_sent(home).await.iter().zip(frames_before).map(|(after, before)| after - before).collect();
    assert_eq!(frames, [CHANGES as u64; 3], "frames to each node, the home's own among them");
    for (before, after) in before.into_iter().zip(sent()) {
        let each = (after - before) / CHANGES as u64;
        assert!(each > 500, "the link was not counted: {each} bytes a change");
        assert!(each < FRAME_MAX_BYTES, "{each} bytes a change for {SOCKETS} sockets");
    }
    cluster.stop().await;
}
