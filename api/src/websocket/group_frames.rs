//! Builds the frames about groups, one at a time. Ids need no escaping in JSON.

use super::outbound::{Frame, fit_count_beside, listed};
use crate::model::{
    roster::{RosterChanges, RosterList},
    wire::EncodedPresence,
};
use rollcall_presence::{GroupId, UserId, limits::WATCH_FRAME_MAX_IDS};
use std::sync::Arc;

/// Space for the JSON around the presences and `gone`, with the longest group id, bytes.
const OVERHEAD_MAX_BYTES: usize = 288;

/// The frames of a whole roster.
pub(super) fn roster(id: Option<i64>, list: &RosterList) -> impl Iterator<Item = Frame> + Send {
    let RosterList { group, online, is_complete, .. } = list;
    let id = id.map_or_else(|| "null".to_owned(), |id| id.to_string());
    let head = format!(r#"{{"type":"roster","id":{id},"group":"{group}","presences":["#);
    let mut rest = Some(&list.presences[..]);
    std::iter::from_fn(move || {
        let presences = rest?;
        let (now, later) = presences.split_at(fit_count_beside(OVERHEAD_MAX_BYTES, presences));
        let more = !later.is_empty();
        rest = more.then_some(later);
        Some(listed(&head, now, &format!(r#"],"online":{online},"complete":{is_complete},"more":{more}}}"#)))
    })
}

/// The frames of a roster's changes. Each has the number of online members that the client holds after it.
pub(super) fn changes(changes: RosterChanges) -> impl Iterator<Item = Frame> + Send {
    let RosterChanges { group, joined, mut changed, gone, online } = changes;
    let (head, joined_count) = (format!(r#"{{"type":"group","group":"{group}","presences":["#), joined.len());
    changed.extend(joined);
    let mut sent = Some((0, 0));
    std::iter::from_fn(move || {
        let (presences, users): (&[Arc<EncodedPresence>], &[UserId]) =
            sent.map(|(p, g)| (&changed[p..], &gone[g..]))?;
        let (users, users_left) = users.split_at(users.len().min(WATCH_FRAME_MAX_IDS));
        let ids = users.iter().map(|user| format!("\"{user}\"")).collect::<Vec<_>>().join(",");
        let (presences, left) = presences.split_at(fit_count_beside(OVERHEAD_MAX_BYTES + ids.len(), presences));
        let online = online + users_left.len() as u64 - left.len().min(joined_count) as u64;
        let is_last = left.is_empty() && users_left.is_empty();
        sent = (!is_last).then(|| (changed.len() - left.len(), gone.len() - users_left.len()));
        Some(listed(&head, presences, &format!(r#"],"gone":[{ids}],"online":{online}}}"#)))
    })
}

pub(super) fn unfollowed(group: &GroupId) -> Frame {
    listed(&format!(r#"{{"type":"unfollowed","group":"{group}"}}"#), &[], "")
}

#[cfg(test)]
mod tests {
    use super::{super::outbound::FRAME_MAX_BYTES, *};
    use serde_json::{Value, json};

    fn user(number: usize) -> UserId {
        UserId::new(&format!("{number:0128}")).unwrap()
    }

    fn presences(count: usize, bytes: usize) -> Vec<Arc<EncodedPresence>> {
        let json = || format!("\"{}\"", "x".repeat(bytes)).into();
        (0..count)
            .map(|n| Arc::new(EncodedPresence { user: user(n), version: 1, stale: false, json: json() }))
            .collect()
    }

    fn payload(frame: Frame) -> Value {
        let bytes = &frame.get_ref()[10..];
        assert!(bytes.len() <= FRAME_MAX_BYTES, "{}", bytes.len());
        serde_json::from_slice(bytes).unwrap()
    }

    fn len(list: &Value) -> usize {
        list.as_array().unwrap().len()
    }

    #[test]
    fn a_roster_is_split_and_every_part_has_the_total() {
        let group = GroupId::new("acme").unwrap();
        let list = RosterList { group, presences: presences(501, 1), online: 501, is_complete: true };
        let parts = roster(Some(7), &list).map(payload);
        let parts: Vec<_> = parts.map(|f| json!([f["id"], len(&f["presences"]), f["online"], f["more"]])).collect();
        assert_eq!(parts, [json!([7, 500, 501, true]), json!([7, 1, 501, false])]);
    }

    #[test]
    fn each_part_of_large_changes_has_the_length_of_the_roster_after_it() {
        let (group, gone) = (GroupId::new(&"g".repeat(128)).unwrap(), (0..700).map(user).collect());
        let (joined, changed) = (presences(150, 3_000), presences(100, 2_000));
        let (mut held, mut named) = (900, 0);
        for frame in changes(RosterChanges { group, joined, changed, gone, online: 350 }).map(payload) {
            let all = frame["presences"].as_array().unwrap();
            held = held + all.iter().filter(|p| p.as_str().unwrap().len() == 3_000).count() - len(&frame["gone"]);
            named += all.len();
            assert_eq!(frame["online"], held);
        }
        assert_eq!((held, named), (350, 250));
    }
}
