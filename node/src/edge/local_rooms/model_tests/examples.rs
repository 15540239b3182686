//! Single sequences of events that the random ones are unlikely to hit, or whose outcome they do not check.

use super::{
    checks::Checker,
    join, set_state,
    world::{Fate, Message, World, room},
};
use crate::{
    base::limits::{HOME_WAIT_MS, ROOM_EMPTY_MS},
    edge::local_rooms::events::{Call, Event, ExitCause, JoinKind, MemberKey, Outcome, Purpose, Request},
    wire::room::RoomRequest,
};
use rollcall_api::service::ServiceError;
use rollcall_presence::RoomId;

/// Makes a request, and returns its response.
fn ask(world: &mut World, number: usize, request: Request) -> Outcome {
    world.request(number, request);
    world.flush();
    world.connections[number].waiting.pop().unwrap().2.try_recv().unwrap()
}

/// A world in which connection 0, of user 0 on node 0, is a listed member.
fn with_member() -> World {
    let mut world = World::new();
    world.connect(0, 0);
    ask(&mut world, 0, join(Some(true), JoinKind::Plain)).unwrap();
    world
}

fn is_listed(world: &mut World) -> bool {
    !world.listed().unwrap().1.is_empty()
}

#[test]
fn only_a_plain_join_undoes_a_removal() {
    let mut world = with_member();
    Checker::default().remove(&mut world, 0);
    world.flush();
    let resumed = world.connect(1, 0);
    for kind in [JoinKind::Resume, JoinKind::Recreate] {
        assert!(matches!(ask(&mut world, resumed, join(Some(true), kind)), Err(ServiceError::Conflict(_))));
        assert!(!is_listed(&mut world));
    }
    ask(&mut world, resumed, join(Some(true), JoinKind::Plain)).unwrap();
    assert!(is_listed(&mut world) && world.users[0].removal.is_none());
}

#[test]
fn a_node_that_has_missed_a_removal_withholds_the_member_while_its_user_cannot_be_read() {
    let mut world = with_member();
    world.toggle_pause(0);
    Checker::default().remove(&mut world, 0);
    world.flush();
    world.toggle_pause(0);
    world.announce(0);
    world.request(0, set_state(1));
    while let Some((_, message)) = world.network.first() {
        let is_of_user = matches!(message, Message::Call(Call::Review(..) | Call::ReadUser(..)) | Message::Push(_));
        world.deliver(0, if is_of_user { Fate::Lost } else { Fate::Arrives });
        assert!(!is_listed(&mut world));
    }
    assert!(world.nodes[0].members.rooms[&room()].members[&0].state.is_withheld());
    world.pass(1_000);
    world.flush();
    assert!(world.nodes[0].places.is_empty() && !is_listed(&mut world));
}

#[test]
fn a_state_update_does_not_wait_for_a_join_or_a_forget_of_another_room() {
    let mut world = with_member();
    let mut in_other_room = |name: &str, request: Request, is_delivered: bool| {
        let (key, client) = (MemberKey(RoomId::new(name).unwrap(), 0), world.connections[0].client.clone());
        world.on(0, Event::Request(key, Some(client), request.into()));
        let is_reporting = |world: &World| matches!(world.network[0].1, Message::Call(Call::Home(..)));
        while !world.network.is_empty() && (is_delivered || !is_reporting(&world)) {
            world.deliver(0, Fate::Arrives);
        }
    };
    in_other_room("empty", join(None, JoinKind::Plain), true);
    in_other_room("empty", Request::Leave, true);
    in_other_room("slow", join(Some(true), JoinKind::Plain), false);
    world.pass(ROOM_EMPTY_MS);
    let unanswered = std::mem::take(&mut world.network);
    assert!(
        unanswered
            .iter()
            .any(|it| matches!(it.1, Message::Call(Call::Home(Purpose::Forget, RoomRequest::Forget { .. }))))
    );
    assert!(unanswered.iter().any(|it| matches!(it.1, Message::Call(Call::Home(Purpose::Report(_), _)))));
    assert_eq!(ask(&mut world, 0, set_state(1)), Ok(None));
}

#[test]
fn a_state_update_that_has_waited_for_its_turn_checks_for_a_removal() {
    let mut world = with_member();
    world.request(0, set_state(1));
    world.request(0, set_state(2));
    world.deliver(0, Fate::Arrives);
    // The node is paused, and misses the removal and its push.
    world.toggle_pause(0);
    Checker::default().remove(&mut world, 0);
    world.network.retain(|it| !matches!(it.1, Message::Push(_)));
    world.nodes[0].is_paused = false;
    world.flush();
    assert!(!is_listed(&mut world) && world.nodes[0].places.is_empty());
}

#[test]
fn invisibility_waits_for_a_new_home_as_long_as_a_sign_off() {
    let mut world = with_member();
    world.new_home();
    world.users[0].is_invisible = true;
    world.commit(0);
    world.flush();
    world.now += 2 * HOME_WAIT_MS;
    world.deliver(0, Fate::Arrives);
    world.flush();
    assert!(matches!(world.network[..], [(0, Message::Call(Call::ResendAfter(..)))]));
}

#[test]
fn a_closed_stream_leaves_the_total_as_promptly_as_an_invisible_user() {
    let mut world = World::new();
    world.connect(0, 0);
    ask(&mut world, 0, join(Some(false), JoinKind::Plain)).unwrap();
    ask(&mut world, 0, Request::Exit(ExitCause::Closed)).unwrap();
    assert_eq!(world.listed(), Some((0, Vec::new())));
}

#[test]
fn a_node_that_has_missed_an_invisibility_does_not_show_the_member_again() {
    for updates_first in [false, true] {
        let mut world = with_member();
        world.toggle_pause(0);
        world.users[0].is_invisible = true;
        world.commit(0);
        world.pass(1_000);
        world.pass(1_000);
        world.flush();
        assert!(!is_listed(&mut world));
        world.toggle_pause(0);
        if updates_first {
            world.request(0, set_state(1));
        }
        world.announce(0);
        // The user's snapshot comes last.
        while !world.network.is_empty() {
            let other = world.network.iter().position(|it| !matches!(it.1, Message::Push(Event::UserChanged(..))));
            world.deliver(other.unwrap_or(0), Fate::Arrives);
            assert!(!is_listed(&mut world));
        }
        world.pass(1_000);
        world.announce(0);
        world.flush();
        let state = &world.nodes[0].members.rooms[&room()].members[&0].state;
        assert!(!state.is_withheld() && state.appearance().unwrap().is_invisible);
    }
}

#[test]
fn a_state_update_after_a_missed_invisibility_hides_the_member() {
    let mut world = with_member();
    (world.users[0].is_invisible, world.nodes[0].was_absent) = (true, true);
    world.revision += 1;
    world.request(0, set_state(1));
    world.flush();
    assert!(!is_listed(&mut world));
}
