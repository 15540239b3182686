//! tokio as the runtime of openraft, with the timers of all groups on one grid of times.
//!
//! openraft ticks each group at a phase of its own, so many idle groups wake the process at many different moments. On a grid they
//! wake it together, which costs half as much (decision 0001). A timer never fires early.

use super::watch::SmallWatch;
use crate::base::{
    limits::WAKE_GRID_MS,
    time::instant::{MachineClock, MachineInstant},
};
use openraft::{AsyncRuntime, OptionalSend, TokioInstant, TokioRuntime, async_runtime::Instant};
use std::{future::Future, pin::Pin, sync::OnceLock, time::Duration};

/// tokio, except that deadlines are rounded up to the grid, and that watch channels are smaller.
#[derive(Debug)]
pub struct GridRuntime;

/// The first point of the grid at or after `deadline`. The grid starts at `origin`; an earlier deadline stays as it is.
fn on_grid(origin: TokioInstant, deadline: TokioInstant) -> TokioInstant {
    if deadline <= origin {
        return deadline;
    }
    // Exact to the nanosecond. A task that is woken slightly early waits for the same moment again, and would be woken repeatedly.
    let past_ns = u64::try_from((deadline - origin).as_nanos()).unwrap_or(u64::MAX);
    let grid_ns = WAKE_GRID_MS * 1_000_000;
    origin + Duration::from_nanos(past_ns.div_ceil(grid_ns).saturating_mul(grid_ns))
}

/// The start of the grid: the time of the first call.
fn origin() -> TokioInstant {
    static ORIGIN: OnceLock<TokioInstant> = OnceLock::new();
    *ORIGIN.get_or_init(TokioInstant::now)
}

impl AsyncRuntime for GridRuntime {
    type JoinError = <TokioRuntime as AsyncRuntime>::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::JoinHandle<T>;
    type Sleep = <TokioRuntime as AsyncRuntime>::Sleep;
    type Instant = MachineInstant;
    type TimeoutError = <TokioRuntime as AsyncRuntime>::TimeoutError;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = <TokioRuntime as AsyncRuntime>::Timeout<R, T>;
    type ThreadLocalRng = <TokioRuntime as AsyncRuntime>::ThreadLocalRng;
    type Mpsc = <TokioRuntime as AsyncRuntime>::Mpsc;
    type Watch = SmallWatch;
    type Oneshot = <TokioRuntime as AsyncRuntime>::Oneshot;
    type Mutex<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::Mutex<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        // openraft starts about forty kinds of tasks. Boxed, they are one type to the compiler.
        let future: Pin<Box<dyn Future<Output = T::Output> + Send>> = Box::pin(future);
        // A task belongs to the same machine as the task that starts it.
        let task: Pin<Box<dyn Future<Output = T::Output> + Send>> = match MachineClock::current() {
            Some(clock) => Box::pin(MachineClock::scope(Some(clock), future)),
            None => future,
        };
        TokioRuntime::spawn(task)
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        TokioRuntime::sleep(duration)
    }

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        TokioRuntime::sleep_until(on_grid(origin(), deadline.real()))
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(duration: Duration, future: F) -> Self::Timeout<R, F> {
        TokioRuntime::timeout(duration, future)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(deadline: Self::Instant, future: F) -> Self::Timeout<R, F> {
        TokioRuntime::timeout_at(deadline.real(), future)
    }

    fn is_panic(join_error: &Self::JoinError) -> bool {
        TokioRuntime::is_panic(join_error)
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        TokioRuntime::thread_rng()
    }

    /// Never called: the groups run on the process's own tokio runtime.
    fn new(_threads: usize) -> Self {
        Self
    }

    fn block_on<F, T>(&mut self, future: F) -> T
    where
        F: Future<Output = T>,
    {
        TokioRuntime::new(1).block_on(future)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_deadline_one_nanosecond_past_a_grid_point_rounds_up_to_the_next() {
        let origin = TokioInstant::now();
        let deadline = origin + Duration::from_millis(WAKE_GRID_MS) + Duration::from_nanos(1);
        assert_eq!(on_grid(origin, deadline), origin + Duration::from_millis(2 * WAKE_GRID_MS));
    }

    #[test]
    fn deadlines_are_aligned_to_the_grid_and_are_never_early() {
        let origin = TokioInstant::now();
        let at = |us| origin + Duration::from_micros(us);
        let grid_us = WAKE_GRID_MS * 1_000;
        for (deadline, wanted) in [(1, grid_us), (grid_us, grid_us), (grid_us + 1, 2 * grid_us)] {
            assert!(on_grid(origin, at(deadline)) == at(wanted), "{deadline} µs");
        }
        assert!(on_grid(at(5), at(3)) == at(3), "what lies before the grid stays");
    }
}
