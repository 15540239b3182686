//! The monotonic time by which the groups of a machine are timed. It is tokio's; on a simulated machine it stops while the machine
//! is suspended, as on a real one.

use openraft::{TokioInstant, async_runtime::Instant};
use std::{
    cmp::Ordering,
    future::Future,
    ops::{Add, AddAssign, Sub, SubAssign},
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

/// The monotonic clock of a simulated machine. It lives as long as the process.
#[derive(Debug, Default)]
pub struct MachineClock(Mutex<Suspension>);

#[derive(Debug, Default)]
struct Suspension {
    /// For how long the machine has been suspended, without the current pause.
    before: Duration,
    since: Option<TokioInstant>,
}

tokio::task_local! {
    /// The clock of the machine that a task belongs to, if that is a simulated one.
    static CLOCK: &'static MachineClock;
}

impl MachineClock {
    fn suspension(&self) -> MutexGuard<'_, Suspension> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Suspends the machine, or resumes it.
    pub fn set_suspended(&self, is: bool) {
        let mut suspension = self.suspension();
        let last = suspension.since.take().map_or(Duration::ZERO, |since| since.elapsed());
        suspension.before += last;
        suspension.since = is.then(TokioInstant::now);
    }

    /// The current time on this clock. It does not change while the machine is suspended.
    fn now(&self) -> TokioInstant {
        let suspension = self.suspension();
        suspension.since.unwrap_or_else(TokioInstant::now) - suspension.before
    }

    /// How far this clock is behind one that never stopped.
    pub(crate) fn lag(&self) -> Duration {
        let suspension = self.suspension();
        suspension.before + suspension.since.map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// Runs `future` by this clock. The groups that it starts stay on this clock afterwards.
    pub(crate) async fn scope<T>(machine: Option<&'static Self>, future: impl Future<Output = T>) -> T {
        match machine {
            Some(clock) => CLOCK.scope(clock, future).await,
            None => future.await,
        }
    }

    /// The clock of the machine that this task belongs to; `None` means tokio's.
    pub(crate) fn current() -> Option<&'static Self> {
        CLOCK.try_with(|clock| *clock).ok()
    }
}

/// A moment on a machine's clock.
#[derive(Debug, Clone, Copy)]
pub struct MachineInstant {
    at: TokioInstant,
    clock: Option<&'static MachineClock>,
}

impl MachineInstant {
    /// The same moment on tokio's clock, if the machine does not stand still before it.
    pub(crate) fn real(self) -> TokioInstant {
        self.clock.map_or(self.at, |clock| self.at + clock.lag())
    }

    fn now_by(clock: Option<&'static MachineClock>) -> Self {
        Self { at: clock.map_or_else(TokioInstant::now, MachineClock::now), clock }
    }
}

impl Instant for MachineInstant {
    fn now() -> Self {
        Self::now_by(MachineClock::current())
    }

    fn elapsed(&self) -> Duration {
        Self::now_by(self.clock).saturating_duration_since(*self)
    }

    fn checked_add(&self, more: Duration) -> Option<Self> {
        Some(Self { at: self.at.checked_add(more)?, ..*self })
    }

    fn checked_sub(&self, less: Duration) -> Option<Self> {
        Some(Self { at: self.at.checked_sub(less)?, ..*self })
    }
}

impl PartialEq for MachineInstant {
    fn eq(&self, other: &Self) -> bool {
        self.at == other.at
    }
}

impl Eq for MachineInstant {}

impl PartialOrd for MachineInstant {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for MachineInstant {
    fn cmp(&self, other: &Self) -> Ordering {
        self.at.cmp(&other.at)
    }
}

impl Add<Duration> for MachineInstant {
    type Output = Self;

    fn add(self, more: Duration) -> Self {
        Self { at: self.at + more, ..self }
    }
}

impl AddAssign<Duration> for MachineInstant {
    fn add_assign(&mut self, more: Duration) {
        self.at += more;
    }
}

impl Sub<Duration> for MachineInstant {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self { at: self.at - duration, ..self }
    }
}

impl Sub for MachineInstant {
    type Output = Duration;

    fn sub(self, earlier: Self) -> Duration {
        self.at - earlier.at
    }
}

impl SubAssign<Duration> for MachineInstant {
    fn sub_assign(&mut self, duration: Duration) {
        self.at -= duration;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_clock_of_a_suspended_machine_does_not_advance() {
        const PAUSE: Duration = Duration::from_millis(5);
        let clock: &'static MachineClock = Box::leak(Box::default());
        let begun = MachineClock::scope(Some(clock), async { MachineInstant::now() }).await;
        clock.set_suspended(true);
        let suspension = begun.elapsed();
        let others = MachineInstant::now();
        while others.elapsed() < PAUSE {}
        assert_eq!(begun.elapsed(), suspension);
        clock.set_suspended(false);
        while begun.elapsed() == suspension {}
        let own = begun.elapsed();
        assert!(MachineInstant::now() - begun >= own + PAUSE, "all others went on");
        assert!(begun.real() - begun.at >= PAUSE, "what is waited for comes as much later");
    }
}
