//! The largest sources of load: what each node reports, and the sum over all nodes.

use super::reporter::Reporter;
use crate::wire::peer::PeerRequest;
use rollcall_api::{
    service::ServiceError,
    sketch::{WINDOW_S, heaviest},
    top::{ClusterTop, TopCaller, TopRoom, TopUser},
};
use rollcall_presence::{NodeInstance, RoomId, UserId, message_codec};

/// The length of each list: about a screen.
const LISTED_MAX: usize = 20;

/// The length of each reported list: far more than operators see, so that a source that is spread over all nodes is not missed.
const REPORTED_MAX: usize = 200;

#[derive(Debug, Clone)]
pub(crate) struct ReadTop;
message_codec!(ReadTop {});

/// What a node has counted in the last minute.
#[derive(Debug, Default)]
pub(crate) struct TopReport {
    /// Work, requests and rejections, by subject and scope.
    callers: Vec<((UserId, String), [u64; 3])>,
    /// Deliveries by user.
    users: Vec<(UserId, [u64; 1])>,
    /// Deliveries by room.
    rooms: Vec<(RoomId, [u64; 1])>,
}
message_codec!(TopReport { callers, users, rooms });

impl PeerRequest for ReadTop {
    type Reply = TopReport;
    type Server = Reporter;

    async fn serve(self, reporter: &Reporter, _: &NodeInstance) -> Option<TopReport> {
        let callers = reporter.sources.get().map(|sources| sources.callers.top(REPORTED_MAX)).unwrap_or_default();
        let (delivered, now_ms) = (&reporter.node.registry.delivered, reporter.node.clock.monotonic_ms());
        Some(TopReport {
            callers: callers.into_iter().map(|((subject, scope), counts)| ((subject, scope.into()), counts)).collect(),
            users: delivered.users.top(REPORTED_MAX, now_ms),
            rooms: delivered.rooms.top(REPORTED_MAX, now_ms),
        })
    }
}

pub(crate) async fn collect(reporter: &Reporter) -> Result<ClusterTop, ServiceError> {
    let mut all = TopReport::default();
    for report in reporter.collect(ReadTop).await.into_values() {
        all.callers.extend(report.callers);
        all.users.extend(report.users);
        all.rooms.extend(report.rooms);
    }
    let callers =
        heaviest(all.callers, LISTED_MAX).into_iter().map(|((subject, scope), [work, requests, rejected])| TopCaller {
            subject: subject.to_string(),
            scope,
            work,
            requests,
            rejected,
        });
    let (users, rooms) = (heaviest(all.users, LISTED_MAX).into_iter(), heaviest(all.rooms, LISTED_MAX).into_iter());
    Ok(ClusterTop {
        window_s: WINDOW_S,
        callers: callers.collect(),
        users: users.map(|(user, [deliveries])| TopUser { user: user.to_string(), deliveries }).collect(),
        rooms: rooms.map(|(room, [deliveries])| TopRoom { room: room.to_string(), deliveries }).collect(),
    })
}
