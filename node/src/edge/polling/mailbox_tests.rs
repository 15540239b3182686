//! Tests of the mailbox's windows, numbers and wakes.

use super::*;
use proptest::prelude::*;

const WINDOW: usize = 3 * FRAME_OVERHEAD_BYTES;

fn waiter(ticket: u64) -> Waiter {
    (NodeName::new("n1").unwrap(), ticket)
}

fn receive(state: &mut MailboxState, after: u64) -> MailboxReply {
    state.serve(MailboxOperation::Receive { after }, true, waiter(after))
}

fn send(state: &mut MailboxState, after: u64, frames: &[&str], close: Option<u16>) -> MailboxReply {
    let frames = frames.iter().map(|frame| (*frame).to_owned()).collect();
    state.serve(MailboxOperation::Send { after, frames, close }, true, waiter(after))
}

/// A mailbox whose client has received the first frame.
fn opened() -> MailboxState {
    let mut state = MailboxState::default();
    assert!(state.push(b"0", WINDOW));
    assert_eq!(receive(&mut state, 1), MailboxReply::Wait(0));
    state.woken = Woken::default();
    state
}

#[test]
fn a_client_that_does_not_acknowledge_blocks_the_connection() {
    let mut state = opened();
    assert_eq!([b"a", b"b", b"c", b"d"].map(|frame| state.push(frame, WINDOW)), [true, true, true, false]);
    assert_eq!(std::mem::take(&mut state.woken), Woken { waiters: vec![waiter(1)], connection: false });
    assert_eq!(receive(&mut state, 1), MailboxReply::Frames(b"a,b,c".to_vec(), None));
    assert!(!state.woken.connection && !state.push(b"d", WINDOW));
    assert_eq!(receive(&mut state, 2), MailboxReply::Frames(b"b,c".to_vec(), None));
    assert!(state.woken.connection && state.push(b"d", WINDOW));
}

#[test]
fn a_connection_that_does_not_read_blocks_the_client_but_not_its_close() {
    assert_eq!(send(&mut MailboxState::default(), 0, &["early"], None), MailboxReply::Wait(0));
    let (mut state, large) = (opened(), "x".repeat(MAILBOX_UNREAD_MAX_BYTES));
    assert_eq!(state.take_incoming(), None);
    assert_eq!(send(&mut state, 0, &[&large, &large], None), MailboxReply::Wait(1));
    assert!(state.take_incoming().is_some() && state.woken.waiters.contains(&waiter(0)));
    assert_eq!(send(&mut state, 1, &[&large], None), MailboxReply::Wait(1), "the connection is busy with the first");
    assert!(state.take_incoming().is_none() && state.woken.waiters.contains(&waiter(1)));
    assert_eq!(send(&mut state, 1, &[&large], None), MailboxReply::Accepted(2));
    for _ in 0..2 {
        assert_eq!(send(&mut state, 2, &["last"], Some(1000)), MailboxReply::Wait(3));
    }
    let rest = Vec::from_iter(std::iter::from_fn(|| state.take_incoming()));
    assert_eq!(rest[1..], [Incoming::Frame("last".into()), Incoming::Close(1000)]);
    assert!((0..10).all(|_| state.push(b"unread", WINDOW)) && state.outgoing.is_empty());
}

#[test]
fn frames_that_nothing_will_read_are_not_accepted() {
    let mut early = MailboxState::default();
    for _ in 0..2 {
        assert_eq!(send(&mut early, 0, &["invisible"], Some(1000)), MailboxReply::Wait(0));
    }
    assert_eq!((early.take_incoming(), early.take_incoming()), (Some(Incoming::Close(1000)), None));
    let mut late = opened();
    late.close(1001);
    assert_eq!(send(&mut late, 0, &["invisible"], None), MailboxReply::Wait(0));
}

#[test]
fn only_a_new_request_responds_to_a_ping() {
    let mut state = opened();
    receive(&mut state, 1);
    state.is_pinged = true;
    state.serve(MailboxOperation::Receive { after: 1 }, false, waiter(1));
    assert_eq!(state.take_incoming(), None);
    (0..2).for_each(|_| _ = receive(&mut state, 1));
    assert_eq!((state.take_incoming(), state.take_incoming()), (Some(Incoming::Pong), None));
}

#[test]
fn numbers_ahead_and_endless_repeats_are_rejected() {
    let mut state = opened();
    assert_eq!([receive(&mut state, 2), send(&mut state, 1, &["a"], None)], [const { MailboxReply::OutOfStep }; 2]);
    state.push(b"a", WINDOW);
    let served = (0..1_000).take_while(|_| receive(&mut state, 1) != MailboxReply::OutOfStep).count();
    assert_eq!(served, MAILBOX_REPEATS_MAX as usize - 2);
    (0..100).for_each(|_| assert_eq!(receive(&mut state, 2), MailboxReply::Wait(0)));
    assert_eq!(state.receivers.len(), MAILBOX_WAITERS_MAX);
}

proptest! {
    /// Each step is an action, and a choice among the requests that were ever made.
    #[test]
    fn frames_arrive_once_and_in_order_however_requests_are_lost_late_or_repeated(
        steps in prop::collection::vec((0..7, any::<prop::sample::Index>()), 0..200),
    ) {
        let (mut state, mut network) = (opened(), vec![MailboxOperation::Receive { after: 1 }]);
        let (mut pushed, mut received, mut written, mut accepted, mut read) = (1_u64, 1, 0_u64, 0, 0_u64);
        let ending = [5, 2, 3].repeat(200).into_iter().map(|action| (action, None));
        for (action, choice) in steps.into_iter().map(|(action, choice)| (action, Some(choice))).chain(ending) {
            let frames = (accepted..written).map(|number| number.to_string()).collect();
            match action {
                0 => pushed += u64::from(state.push(pushed.to_string().as_bytes(), WINDOW)),
                1 => written += 1,
                2 => network.push(MailboxOperation::Receive { after: received }),
                5 => network.push(MailboxOperation::Send { after: accepted, frames, close: None }),
                3 => if let Some(incoming) = state.take_incoming() {
                    prop_assert_eq!(incoming, Incoming::Frame(read.to_string()));
                    read += 1;
                },
                _ => {}
            }
            let operation = choice.map_or(&network[network.len() - 1], |choice| choice.get(&network)).clone();
            let is_current = operation == MailboxOperation::Receive { after: received };
            match state.serve(operation, false, waiter(0)) {
                MailboxReply::OutOfStep => prop_assert!(false),
                _ if action == 4 => {} // the response is lost
                MailboxReply::Frames(frames, _) if is_current => for frame in frames.split(|byte| *byte == b',') {
                    prop_assert_eq!(frame.to_vec(), received.to_string().into_bytes());
                    received += 1;
                },
                MailboxReply::Accepted(number) => accepted = number,
                _ => {}
            }
        }
        prop_assert_eq!((received, read), (pushed, written));
    }
}
