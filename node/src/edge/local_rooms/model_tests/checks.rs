//! The guarantees for rooms.

use super::world::{USERS, View, World, instance, room, user_id};
use crate::edge::local_rooms::{
    events::{Place, Request},
    member::{MemberState, Step},
};
use rollcall_api::{rooms::RoomList, service::Delivery};
use rollcall_presence::{MemberId, SessionId};
use std::collections::{BTreeMap, BTreeSet};

/// A removal that no plain join has cleared.
struct Removal {
    session: SessionId,
    number: u64,
    /// The connections that it waits for. It is acknowledged once there are none.
    waiting: Vec<usize>,
    /// The connections that it does not cover: their plain joins may have come first, or their nodes were paused.
    exempt: BTreeSet<usize>,
}

#[derive(Default)]
pub(super) struct Checker {
    removals: BTreeMap<usize, Removal>,
    /// The member of each user that must stay in the list, with the user's `changes` when it joined.
    stable: BTreeMap<usize, (u64, MemberId)>,
}

fn view(list: &RoomList) -> View {
    View { members: list.members.iter().map(|it| (it.member.clone(), it.state.clone())).collect(), total: list.total }
}

/// Lets a client read its outbox. Changes must fit what it has.
pub(super) fn read(world: &mut World, number: usize) {
    let connection = &mut world.connections[number];
    if !std::mem::take(&mut connection.is_marked) {
        return;
    }
    let Some(delivery) = world.nodes[connection.node].members.take_delivery(&room(), number as u64) else { return };
    let shown = connection.view.as_mut().expect("a client is sent a room that it is not in");
    match delivery {
        Delivery::RoomList(list) => *shown = view(&list),
        Delivery::RoomChanges(changes) => {
            changes.left.iter().for_each(|member| assert!(shown.members.remove(member).is_some(), "a stranger leaves"));
            let mut insert =
                |it: &rollcall_api::rooms::EncodedMember| shown.members.insert(it.member.clone(), it.state.clone());
            changes.joined.iter().for_each(|it| assert!(insert(it).is_none(), "a member joins twice"));
            changes.changed.iter().for_each(|it| assert!(insert(it).is_some(), "a stranger changes"));
            shown.total = changes.total;
        }
        other => panic!("{other:?}"),
    }
}

fn is_in_room(world: &World, number: usize) -> bool {
    let places = &world.nodes[world.connections[number].node].places;
    matches!(places.get(&(number as u64)), Some(Place::Member | Place::Observer))
}

impl Checker {
    pub(super) fn remove(&mut self, world: &mut World, user: usize) {
        self.removals.remove(&user);
        let Some(waiting) = world.remove(user) else { return };
        let exempt = (0..world.connections.len()).filter(|number| {
            let it = &world.connections[*number];
            let joins = it.waiting.iter().any(|it| matches!(it.0, Request::Join { kind: super::JoinKind::Plain, .. }));
            joins || world.nodes[it.node].is_paused
        });
        let (session, number) = (world.users[user].session.clone().unwrap().id, world.users[user].removal.unwrap());
        self.removals.insert(user, Removal { session, number, waiting, exempt: exempt.collect() });
    }

    /// Checks what holds after every step.
    pub(super) fn check(&mut self, world: &mut World) {
        self.take_responses(world);
        consistent(world);
        self.removals.retain(|user, removal| world.users[*user].removal == Some(removal.number));
        for removal in self.removals.values_mut() {
            removal
                .waiting
                .retain(|it| world.connections[*it].waiting.iter().any(|it| matches!(it.0, Request::Exit(_))));
            for (number, connection) in world.connections.iter().enumerate() {
                let is_barred = connection.client.session.as_ref().is_some_and(|it| it.id == removal.session);
                let is_due = removal.waiting.is_empty() && is_barred && !removal.exempt.contains(&number);
                assert!(!is_due || !is_in_room(world, number), "connection {number} is in the room after its removal");
            }
        }
        let Some((_, members)) = world.listed() else { return };
        self.stable.retain(|user, (changes, _)| world.users[*user].changes == *changes);
        for (user, (_, member)) in &self.stable {
            assert!(members.iter().any(|it| it.member == *member), "user {user} has vanished without a reason");
        }
        for session in world.users.iter().filter_map(|user| user.session.as_ref()) {
            let own = members.iter().filter(|it| it.belongs_to(&session.id, &room()));
            assert!(own.count() <= 1, "{session:?} is listed twice");
        }
    }

    fn take_responses(&mut self, world: &mut World) {
        for number in 0..world.connections.len() {
            let (is_in_room, it) = (is_in_room(world, number), &mut world.connections[number]);
            let is_removing = self.removals.get(&it.user).is_some_and(|removal| !removal.waiting.is_empty())
                || it.waiting.iter().any(|it| matches!(it.0, Request::Exit(_)));
            it.waiting.retain_mut(|(request, changes, response)| {
                match (request, response.try_recv()) {
                    (_, Err(error)) => {
                        assert_eq!(error, tokio::sync::oneshot::error::TryRecvError::Empty, "a request was dropped");
                        return true;
                    }
                    (Request::Join { .. }, Ok(Ok(list))) if it.is_open && is_in_room => {
                        let (list, user) = (list.expect("a join has a list"), &world.users[it.user]);
                        it.view = Some(view(&list));
                        if user.session == it.client.session && user.removal.is_none() && !is_removing {
                            self.stable.extend(list.me.map(|me| (it.user, (*changes, me))));
                        }
                    }
                    (Request::Leave, Ok(Ok(_))) => it.view = None,
                    _ => {}
                }
                false
            });
        }
    }
}

/// The count and the index of each node match its members, and no request is stuck.
fn consistent(world: &World) {
    for node in &world.nodes {
        let Some(room) = node.members.rooms.get(&room()) else { continue };
        let appearances = Vec::from_iter(room.members.values().filter_map(|member| member.state.appearance()));
        assert_eq!(appearances.iter().filter(|it| it.is_counted()).count(), room.counted as usize);
        assert_eq!(BTreeSet::from_iter(appearances.iter().map(|it| &it.session.id)).len(), appearances.len());
        for (number, member) in &room.members {
            assert_eq!(member.operations.is_empty(), matches!(member.step, Step::Idle | Step::Backoff));
            match (&member.state, node.places.get(number)) {
                (MemberState::Absent, None | Some(Place::Joining(_) | Place::Left)) => {
                    assert!(!member.operations.is_empty())
                }
                (MemberState::Observing, Some(Place::Observer)) => {}
                (state, Some(Place::Member)) if state.appearance().is_some() => {}
                other => panic!("the index is wrong: {other:?}"),
            }
        }
    }
}

/// Without faults, the home lists exactly the connected, visible members, and every client shows that list.
pub(super) fn converged(world: &mut World) {
    let (total, members) = world.listed().expect("the home is ready");
    let (mut expected, mut expected_total, mut invisible) = (Vec::new(), 0, Vec::new());
    for number in 0..world.connections.len() {
        read(world, number);
        let it = &world.connections[number];
        assert!(it.waiting.is_empty(), "connection {number} still waits for a response");
        assert_eq!(
            it.view.is_some(),
            is_in_room(world, number),
            "connection {number} is wrong about being in the room"
        );
        let Some(shown) = &it.view else { continue };
        assert_eq!(world.users[it.user].removal, None, "connection {number} has survived its removal");
        let listed = members.iter().map(|it| (it.member.clone(), it.state.clone())).collect();
        assert_eq!(*shown, View { members: listed, total }, "connection {number} shows another list than the home");
        let member = &world.nodes[it.node].members.rooms[&room()].members[&(number as u64)];
        let Some(own) = member.state.appearance() else { continue };
        if world.users[it.user].is_invisible {
            invisible.extend(own.entry.is_listed.then(|| user_id(it.user)));
        } else {
            expected_total += 1;
            expected.extend(own.entry.is_listed.then(|| (user_id(it.user), instance(it.node).node)));
        }
    }
    let mut listed = Vec::from_iter(members.into_iter().map(|member| (member.user, member.node.node)));
    listed.sort();
    expected.sort();
    assert_eq!((listed, total), (expected, expected_total));
    assert!(expected_total <= USERS as u64);
    let (_, all) =
        world.at_home(|home, _, live, _| home.page_with_invisible(&room(), None, 100, |node| !live.contains(node)));
    let mut hidden = Vec::from_iter(all.into_iter().filter(|it| it.1).map(|it| it.0.user));
    hidden.sort();
    invisible.sort();
    assert_eq!(hidden, invisible, "a backend reads other invisible members than there are");
}
