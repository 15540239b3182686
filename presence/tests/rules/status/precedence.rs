//! The manual's table of which status and text win is right for every combination of its conditions.

use super::{
    dnd::change,
    invisibility::ALICE,
    scheduled::{content, dismissing, put},
};
use crate::{
    step::{device, session, user},
    world::World,
};
use rollcall_presence::{
    Activity, Intent, ManualStatus, Meta, PublicPresence, SessionSpec, SessionStatus, SessionStatusKind, SessionUpdate,
    StatusWrite,
    dnd::DndChange,
    scheduled::{ScheduledContent, ScheduledStatusKind},
};

const MANUAL: &str = include_str!("../../../../docs/reference/http-api.md");

#[derive(Debug, Clone, Copy)]
struct Case {
    session: Option<Activity>,
    session_status: SessionStatusKind,
    manual: ManualStatus,
    has_manual_text: bool,
    manual_shows_offline: bool,
    is_snoozed: bool,
    scheduled: Option<ScheduledStatusKind>,
    has_scheduled_text: bool,
    scheduled_shows_offline: bool,
    /// Whether the manual status is written after the scheduled one has started.
    is_manual_later: bool,
    dismiss: Option<&'static [&'static str]>,
}

/// Takes the next digit of `number` as an index into `options`.
fn pick<T: Copy>(number: &mut usize, options: &[T]) -> T {
    let option = options[*number % options.len()];
    *number /= options.len();
    option
}

impl Case {
    /// `None` once all combinations are used.
    fn numbered(mut number: usize) -> Option<Self> {
        use {ManualStatus as M, ScheduledStatusKind as S};
        let (n, flags) = (&mut number, &[false, true]);
        let case = Self {
            session: pick(n, &[None, Some(Activity::Active), Some(Activity::Idle)]),
            session_status: pick(n, &[SessionStatusKind::Online, SessionStatusKind::Dnd]),
            manual: pick(n, &[M::Online, M::Away, M::Dnd, M::Invisible]),
            has_manual_text: pick(n, flags),
            manual_shows_offline: pick(n, flags),
            is_snoozed: pick(n, flags),
            scheduled: pick(n, &[None, Some(S::Online), Some(S::Away), Some(S::Dnd)]),
            has_scheduled_text: pick(n, flags),
            scheduled_shows_offline: pick(n, flags),
            is_manual_later: pick(n, flags),
            dismiss: pick(n, &[None, Some(&[][..]), Some(&["a"][..])]),
        };
        (number == 0).then_some(case)
    }

    fn presence(self) -> PublicPresence {
        let mut world = World::new();
        if let Some(activity) = self.session {
            let session_status = SessionStatus { status: self.session_status, text: Some("the session's".into()) };
            let (session, device) = (session(1), device(0));
            world.put(
                ALICE,
                SessionSpec::Http(
                    session,
                    device,
                    SessionUpdate { session_status: Some(session_status), ..activity.into() },
                )
                .into(),
            );
        }
        if !self.is_manual_later {
            self.put_manual(&mut world);
        }
        if self.is_snoozed {
            world.put(ALICE, change(DndChange::Snooze { expires_in_s: 60 }));
        }
        if let Some(status) = self.scheduled {
            let entry = content("a", status, self.has_scheduled_text.then_some("the scheduled one"), world.clock + 1);
            world.put(ALICE, put(ScheduledContent { show_offline: self.scheduled_shows_offline, ..entry }, None));
        }
        if self.is_manual_later {
            self.put_manual(&mut world);
        }
        PublicPresence::of(&user(ALICE), &world.users[ALICE].known())
    }

    fn put_manual(self, world: &mut World) {
        // A user who turns invisible keeps the offline text of the previous manual status.
        for status in [ManualStatus::Online, self.manual] {
            let (text, meta) = (self.has_manual_text.then(|| "the manual one".into()), Meta::empty());
            let write = StatusWrite::new(status, text, meta, None);
            let intent = Intent::PutStatus(StatusWrite { show_offline: self.manual_shows_offline, ..write });
            world.put(ALICE, self.dismiss.map_or(intent.clone(), |ids| dismissing(intent, ids)));
        }
    }

    fn meets(self, condition: &str) -> bool {
        let is_offline = self.session.is_none() || self.manual == ManualStatus::Invisible;
        let is_dismissed = self.is_manual_later && self.dismiss.is_none_or(|ids| ids.contains(&"a"));
        let running = self.scheduled.filter(|_| !is_dismissed);
        let has_scheduled_text = running.is_some() && self.has_scheduled_text;
        let words = condition.replace(['[', '`'], "");
        let words = String::from_iter(words.split(']').map(|part| part.split_once(')').map_or(part, |(_, rest)| rest)));
        match words.as_str() {
            "A running scheduled status has a text and show_offline, and the user is offline" => {
                is_offline && has_scheduled_text && self.scheduled_shows_offline
            }
            "The manual status has a text and show_offline, and the user is offline" => {
                is_offline && self.has_manual_text && self.manual_shows_offline
            }
            "The user is offline: there is no live session, or the manual status is invisible" => is_offline,
            "The manual text was written with dismiss while every running scheduled status with a text was running" => {
                self.has_manual_text && self.dismiss.is_some() && (self.is_manual_later || !has_scheduled_text)
            }
            "A running scheduled status has a text" => has_scheduled_text,
            "The manual status has a text" => self.has_manual_text,
            "A running scheduled status is dnd" => running == Some(ScheduledStatusKind::Dnd),
            "The manual status is dnd" => self.manual == ManualStatus::Dnd,
            "The manual status is away" => self.manual == ManualStatus::Away,
            "A live session has the session status dnd" => self.session_status == SessionStatusKind::Dnd,
            "A snooze or quiet hours are active" => self.is_snoozed,
            "A running scheduled status is away" => running == Some(ScheduledStatusKind::Away),
            "A live session is active" => self.session == Some(Activity::Active),
            "All live sessions are idle" => self.session == Some(Activity::Idle),
            other => panic!("the table has a new condition: {other}"),
        }
    }
}

#[test]
fn the_documented_table_gives_the_status_and_the_text() {
    let section = MANUAL.split_once("### How the status and the text are computed").unwrap().1;
    let lines = section.lines().skip_while(|line| !line.starts_with("|---")).skip(1);
    let rows = lines.map_while(|line| Some(Vec::from_iter(line.strip_prefix('|')?.split('|').map(str::trim))));
    let (rows, cases) = (Vec::from_iter(rows), Vec::from_iter((0..).map_while(Case::numbered)));
    assert_eq!(cases.len(), 18_432);
    for case in cases {
        let first = |column: usize| {
            let row = rows.iter().find(|row| case.meets(row[0]) && !row[column].is_empty());
            row.unwrap_or_else(|| panic!("no row for {case:?}"))[column].trim_matches('`')
        };
        let presence = case.presence();
        let status = format!("{:?}", presence.status).to_lowercase();
        assert_eq!((&*status, presence.text.as_deref().unwrap_or("null")), (first(1), first(2)), "{case:?}");
    }
}
