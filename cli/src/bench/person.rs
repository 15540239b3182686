//! One simulated user: changes status on command, and receives the changes of friends.
//!
//! A user has at most one change in flight; further ones are queued. The task ends when the command channel closes.

use super::{
    entrance::Entrance,
    tally::{Mark, Tally},
};
use rollcall_client::{Choice, Frame, Presence, Setting, Socket, SocketError, SocketEvent, command};
use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
};
use tokio::sync::{OwnedSemaphorePermit, mpsc};

/// A command for a simulated user.
pub(super) enum Turn {
    /// Change the status.
    Change(Due),
    /// Report when the latest acknowledged state of every friend has been received.
    Settle,
}

/// A scheduled status change.
pub(super) struct Due {
    /// When, on the clock of the [`Tally`]. `None` is as soon as possible.
    pub(super) at_us: Option<u64>,
    /// Held until the response arrives. The number of permits limits the changes in flight.
    pub(super) permit: OwnedSemaphorePermit,
}

/// A simulated user with a socket.
pub(super) struct Person {
    pub(super) index: usize,
    pub(super) socket: Socket,
    pub(super) entrance: Entrance,
    pub(super) friends: HashMap<String, usize>,
    pub(super) tally: Arc<Tally>,
    pub(super) turns: mpsc::Receiver<Turn>,
    /// Receives the user's index once, after [`Turn::Settle`].
    pub(super) settled: mpsc::Sender<usize>,
}

impl Person {
    /// Runs until the command channel closes, and then closes the socket.
    pub(super) async fn live(mut self) -> Result<(), SocketError> {
        let mut held: HashMap<usize, u64> = HashMap::new();
        let mut under_way: Option<(Mark, OwnedSemaphorePermit)> = None;
        let mut due: VecDeque<Due> = VecDeque::new();
        let mut waiting = false;
        let mut number = 0;
        loop {
            if under_way.is_none()
                && let Some(Due { at_us, permit }) = due.pop_front()
            {
                number += 1;
                let mark = Mark { number, sent_us: at_us.unwrap_or_else(|| self.tally.now_us()) };
                self.change(mark).await;
                under_way = Some((mark, permit));
            }
            tokio::select! {
                turn = self.turns.recv() => match turn {
                    Some(Turn::Change(change)) => due.push_back(change),
                    Some(Turn::Settle) => waiting = true,
                    None => {
                        let _ = self.socket.close().await;
                        return Ok(());
                    }
                },
                event = self.socket.recv() => match event {
                    SocketEvent::Text(text) => self.take(&text, &mut held, &mut under_way)?,
                    SocketEvent::Ping => {}
                    // A lost node does not end the run: the user reconnects to the next one, which sends what was missed.
                    SocketEvent::Over(_) => {
                        self.socket = self.entrance.open_again().await?;
                        if let Some((mark, _)) = &under_way {
                            self.change(*mark).await;
                        }
                    }
                },
            }
            if waiting && self.holds_everything(&held) {
                waiting = false;
                let _ = self.settled.send(self.index).await;
            }
        }
    }

    /// Sends a change. If that fails, the connection is over, and the change is sent on the next one.
    async fn change(&mut self, mark: Mark) {
        let status = if mark.number.is_multiple_of(2) { Choice::Away } else { Choice::Dnd };
        let text = mark.text();
        let change = Setting { text: Some(&text), ..status.into() };
        let _ = self.socket.send(command::set_status(mark.number, &change)).await;
    }

    fn take(
        &self,
        text: &str,
        held: &mut HashMap<usize, u64>,
        under_way: &mut Option<(Mark, OwnedSemaphorePermit)>,
    ) -> Result<(), SocketError> {
        let read = Frame::read(text)?;
        match &*read.kind {
            "ok" => {
                if let Some((mark, _)) = under_way.take() {
                    self.tally.acknowledge(self.index, mark);
                }
            }
            "error" => {
                under_way.take();
                self.tally.refuse();
            }
            _ => {
                let mut brings = false;
                for raw in &read.presences {
                    let presence = Presence::read(raw)?;
                    let friend = self.friends.get(&*presence.user);
                    let mark = presence.text.as_deref().and_then(Mark::read);
                    if let (Some(friend), Some(mark)) = (friend, mark) {
                        let before = held.entry(*friend).or_default();
                        // A presence is sent again if only `stale` has changed.
                        if mark.number > *before {
                            self.tally.see(*before, mark);
                            *before = mark.number;
                            brings = true;
                        }
                    }
                }
                self.tally.receive(brings);
            }
        }
        Ok(())
    }

    fn holds_everything(&self, held: &HashMap<usize, u64>) -> bool {
        self.friends.values().all(|friend| held.get(friend).copied().unwrap_or(0) >= self.tally.latest(*friend))
    }
}
