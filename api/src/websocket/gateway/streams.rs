//! The streams of one gateway connection, and the scheduling of their operations.
//!
//! An idle stream is an entry in a table. A running operation has a task, because it holds locks and turns of the node and must make
//! progress while the gateway does not read.

mod frames;
mod unnamed;

use super::{
    deliveries::{SharedFrames, flush},
    limits::{
        BULK_CONCURRENCY, BULK_OVERSHOOT, DROPS_PER_TURN, OPERATION_BYTES, REQUEST_CONCURRENCY, STREAMS_PER_TURN,
    },
    operation::{Completion, Executor, Operation, StreamState},
    output::Output,
    requests::{Requests, Ticket},
    wakeups::Wakeups,
};
use crate::{service::GoodbyeReason, websocket::close_cause::CloseCause};
use futures::FutureExt as _;
use rollcall_presence::{PartitionId, UserId};
use std::{
    collections::{HashMap, VecDeque},
    sync::Arc,
    task::{Context, Poll, Waker},
    time::Duration,
};
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

const INTERNAL_ERROR: u16 = 1_011;
/// The ticket of an operation that no frame has requested.
const NO_TICKET: Ticket = 0;
/// How many operations run at once in each class: requests, opens and closes. A mass opening thus delays no other stream.
const CONCURRENCY: [usize; 3] = [REQUEST_CONCURRENCY, BULK_CONCURRENCY, BULK_CONCURRENCY];
const REQUESTS: usize = 0;

fn class(operation: &Operation) -> usize {
    match operation {
        Operation::Begin(_) | Operation::Request(..) | Operation::Reject { .. } => REQUESTS,
        Operation::Open(_) | Operation::Rekey => 1,
        Operation::Close(_) | Operation::Expire => 2,
    }
}

struct Queued {
    operation: Operation,
    ticket: Ticket,
    bytes: usize,
}

/// The operations that wait on one stream.
#[derive(Default)]
struct StreamBacklog {
    queue: VecDeque<Queued>,
    bytes: usize,
}

struct Stream {
    /// Whose rate limits its frames count against.
    user: UserId,
    /// `None` while an operation runs.
    state: Option<StreamState>,
    /// `None` while the stream is idle.
    backlog: Option<Box<StreamBacklog>>,
    /// Whether it runs an operation, waits for its turn to do so, or waits for its `opened`.
    is_busy: bool,
    is_inherited: bool,
    waker: Waker,
}

impl Stream {
    fn backlog(&self) -> &StreamBacklog {
        static EMPTY: StreamBacklog = StreamBacklog { queue: VecDeque::new(), bytes: 0 };
        self.backlog.as_deref().unwrap_or(&EMPTY)
    }

    fn backlog_mut(&mut self) -> &mut StreamBacklog {
        self.backlog.get_or_insert_default()
    }
}

enum Finished {
    Operation { number: i64, class: usize, ticket: Ticket, state: StreamState, completion: Completion },
    Sync { ticket: Ticket, has_succeeded: bool },
    Superseded,
}

/// The streams of a gateway connection, and the frames that they have caused.
pub(super) struct Streams {
    pub(super) executor: Executor,
    pub(super) output: Output,
    pub(super) wakeups: Arc<Wakeups>,
    table: HashMap<i64, Stream>,
    requests: Requests,
    queued_bytes: usize,
    /// For each class, the streams that wait for their turn, and how many run.
    waiting: [VecDeque<i64>; 3],
    running: [usize; 3],
    tasks: JoinSet<Finished>,
    last_open: Instant,
    /// When a resumed gateway counts as synced at the latest.
    sync_by: Option<Instant>,
    /// Whether any stream may be detached.
    has_detached: bool,
    /// Sessions of earlier connections that no operation has touched. A restarted gateway may open their users under new numbers.
    /// Closes that wait for a partition count too: neither uses up the limit of streams.
    inherited: usize,
}

impl Streams {
    pub(super) fn new(executor: Executor) -> Self {
        let (output, wakeups, table, requests, waiting, running, tasks) = Default::default();
        Self {
            executor,
            output,
            wakeups,
            table,
            requests,
            queued_bytes: 0,
            waiting,
            running,
            tasks,
            last_open: Instant::now(),
            sync_by: None,
            has_detached: false,
            inherited: 0,
        }
    }

    fn insert(&mut self, number: i64, user: UserId, state: StreamState) {
        let (waker, is_inherited) = (self.wakeups.waker(number), matches!(state, StreamState::Detached(_)));
        self.inherited += usize::from(is_inherited);
        self.table
            .insert(number, Stream { user, state: Some(state), backlog: None, is_busy: false, is_inherited, waker });
    }

    /// Adds an operation for a frame of `bytes`, unless there is no such stream.
    fn enqueue(&mut self, number: i64, operation: Operation, ticket: Ticket, bytes: usize) {
        let Some(stream) = self.table.get_mut(&number) else { return };
        if !std::mem::replace(&mut stream.is_busy, true) {
            self.waiting[class(&operation)].push_back(number);
        }
        let bytes = bytes + OPERATION_BYTES;
        let backlog = stream.backlog_mut();
        backlog.queue.reserve_exact(usize::from(backlog.queue.is_empty()));
        backlog.queue.push_back(Queued { operation, ticket, bytes });
        backlog.bytes += bytes;
        self.queued_bytes += bytes;
        self.requests.add_operation(ticket);
    }

    /// Collects the operations that have finished, and starts others. Returns whether there were any.
    pub(super) fn poll_operations(&mut self, cx: &mut Context<'_>) -> Result<bool, CloseCause> {
        let mut count = 0;
        while count < STREAMS_PER_TURN
            && let Poll::Ready(Some(finished)) = self.tasks.poll_join_next(cx)
        {
            // After a panic, the gateway resumes and loses nothing.
            self.finish(finished.map_err(|_| CloseCause::Rejected(INTERNAL_ERROR, "internal error"))?);
            count += 1;
        }
        if let Some(ticket) = self.requests.take_due_sync() {
            self.sync(ticket);
            count += 1;
        }
        for (class, max) in CONCURRENCY.into_iter().enumerate().rev() {
            for _ in 0..self.startable(class, max) {
                let Some(number) = self.waiting[class].pop_front_if(|_| !self.output.is_busy()) else { break };
                self.start(number, class);
                count += 1;
            }
        }
        Ok(count > 0)
    }

    fn partition_of(&self, number: i64) -> Option<PartitionId> {
        self.table.get(&number).map(|stream| self.executor.service.partition_of(&stream.user))
    }

    /// How many operations of a class may start. Those of one partition start together: one by one, each would take a log entry.
    fn startable(&self, class: usize, max: usize) -> usize {
        let (free, waiting) = (max.saturating_sub(self.running[class]), &self.waiting[class]);
        if class == REQUESTS || free == 0 || waiting.len() <= free {
            return free;
        }
        let last = self.partition_of(waiting[free - 1]);
        free + waiting.range(free..).take(BULK_OVERSHOOT).take_while(|next| self.partition_of(**next) == last).count()
    }

    /// Executes the remaining operations for a gateway that no longer reads.
    pub(super) fn poll_drained(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.output = Output::default();
        match self.poll_operations(cx) {
            Ok(true) => cx.waker().wake_by_ref(),
            Ok(false) if !self.tasks.is_empty() => {}
            _ => return Poll::Ready(()),
        }
        Poll::Pending
    }

    fn start(&mut self, number: i64, class: usize) {
        let Some(stream) = self.table.get_mut(&number) else { return };
        let Some((mut state, Queued { operation, ticket, bytes })) =
            stream.state.take().zip(stream.backlog_mut().queue.pop_front())
        else {
            return;
        };
        stream.backlog_mut().bytes -= bytes;
        self.queued_bytes -= bytes;
        self.running[class] += 1;
        self.inherited -= usize::from(std::mem::take(&mut stream.is_inherited));
        let (executor, never_waits) =
            (self.executor.clone(), matches!(operation, Operation::Begin(_) | Operation::Reject { .. }));
        let running = async move {
            let completion = executor.execute(number, &mut state, operation).await;
            Finished::Operation { number, class, ticket, state, completion }
        };
        if !never_waits {
            self.tasks.spawn(running);
        } else if let Some(finished) = running.now_or_never() {
            self.finish(finished);
        }
    }

    fn finish(&mut self, finished: Finished) {
        let (number, ticket, state, completion) = match finished {
            Finished::Superseded => return,
            Finished::Sync { ticket, has_succeeded: true } => return self.complete(ticket),
            Finished::Sync { ticket, .. } => return self.mark_synced(ticket),
            Finished::Operation { number, class, ticket, state, completion } => {
                self.running[class] -= 1;
                (number, ticket, state, completion)
            }
        };
        let Some(stream) = self.table.get_mut(&number) else { return };
        self.has_detached |= matches!(state, StreamState::Detached(_));
        let state = stream.state.insert(state);
        match completion {
            Completion::Retry(operation) => {
                stream.backlog_mut().queue.push_front(Queued { operation: *operation, ticket, bytes: 0 });
                return self.schedule(number);
            }
            Completion::Opened(result) => {
                let Some(request) = self.requests.get(ticket) else { return };
                request.paused.push(number);
                if let StreamState::Open(client) = state {
                    stream.user = client.identity.user.clone();
                }
                match result {
                    Ok((is_new, snapshot)) => {
                        request.new.extend(is_new.then_some(number));
                        stream.backlog_mut().queue.push_front(Queued {
                            operation: Operation::Begin(snapshot),
                            ticket: NO_TICKET,
                            bytes: 0,
                        });
                    }
                    Err(problem) => self.fail_open(ticket, number, problem),
                }
            }
            Completion::Closed(reason) => {
                self.detach(number, reason);
                self.schedule(number);
            }
            Completion::Done => {
                // Between two operations, so that a stream that is never idle still gets its deliveries.
                let mut shared = SharedFrames::default();
                self.take_delivery(number, &mut shared);
                shared.send(&mut self.output);
                self.schedule(number);
                self.track_pending_close(number);
            }
        }
        self.complete(ticket);
    }

    /// Completes one operation of a frame, and responds after the last.
    fn complete(&mut self, ticket: Ticket) {
        let Some(mut request) = self.requests.complete_operation(ticket) else { return };
        request.response().iter().for_each(|frame| self.output.push(frame));
        for number in request.paused {
            self.table.get(&number).into_iter().for_each(|stream| stream.waker.wake_by_ref());
            self.schedule(number);
        }
    }

    /// Lets a stream wait for the turn of its next operation. Without one it becomes idle, or is forgotten if it is closed.
    fn schedule(&mut self, number: i64) {
        let Some(stream) = self.table.get_mut(&number) else { return };
        stream.is_busy = !stream.backlog().queue.is_empty();
        match (stream.backlog().queue.front(), &stream.state) {
            (Some(next), _) => self.waiting[class(&next.operation)].push_back(number),
            (None, Some(StreamState::Closed)) => drop(self.table.remove(&number)),
            (None, _) => stream.backlog = None,
        }
    }

    /// Tells the gateway that a stream is not open, and drops its connection.
    fn detach(&mut self, number: i64, reason: &str) {
        if let Some(stream) = self.table.get_mut(&number)
            && let Some(StreamState::Open(client)) = &mut stream.state
        {
            flush(number, client, &mut self.output);
            (stream.state, self.has_detached) = (Some(StreamState::failed(stream.user.clone(), false)), true);
        }
        self.output.closed(&[number], reason);
    }

    fn take_delivery(&mut self, number: i64, shared: &mut SharedFrames) {
        let Some(Stream { state: Some(StreamState::Open(client)), waker, .. }) = self.table.get_mut(&number) else {
            return;
        };
        match shared.take_from(number, client, waker, &mut self.output) {
            Some(GoodbyeReason::Revoked) => {
                self.detach(number, "revoked");
                self.enqueue(number, Operation::Expire, NO_TICKET, 0); // a concurrent `open` may have given it a new session
            }
            Some(_) => self.detach(number, "error"),
            None => {}
        }
    }

    /// Sends one delivery for each of the next woken streams, at most `count`. Returns how many it has served.
    pub(super) fn deliver(&mut self, count: usize) -> usize {
        let (mut shared, mut served) = (SharedFrames::default(), 0);
        while served < count.min(STREAMS_PER_TURN)
            && !shared.is_full()
            && !self.output.is_full()
            && let Some(number) = self.wakeups.pop()
        {
            served += 1;
            // A busy stream is served when its operation has finished.
            if self.table.get(&number).is_some_and(|stream| !stream.is_busy) {
                self.take_delivery(number, &mut shared);
            }
        }
        shared.send(&mut self.output);
        served
    }

    /// Drops all streams, at a pace that leaves time for the node's other work.
    pub(super) async fn shut_down(mut self) {
        self.tasks.detach_all();
        for (count, stream) in self.table.into_values().enumerate() {
            drop(stream);
            if count % DROPS_PER_TURN == 0 {
                sleep(Duration::from_millis(1)).await;
            }
        }
    }
}
