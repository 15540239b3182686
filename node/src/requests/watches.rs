//! The requests with which a node subscribes to users and groups, and reads the lists of its connections' own users.

use super::request::{HomeRequest, StoreRead};
use crate::{
    home::{
        actors::messages::LeaderMsg,
        partition::HomePartition,
        subscriptions::{
            listing::read_pages,
            rows::UserRows as _,
            subscribe::{await_edits, new_subjects, read_answers},
            views::{ResponseBudget, lists_revision, view_with_blocks},
        },
    },
    wire::{
        error::HomeError,
        subscription::{Answers, MemberPage, PageQuestion, Question, Source},
        user_state::UserState,
        user_view::ViewWithBlocks,
    },
};
use rollcall_presence::{ListKind, NodeInstance, UserId, UserRecord, message_codec};
use std::sync::Arc;

/// Subscribes a node to users of one partition.
#[derive(Debug, Clone)]
pub struct Subscribe {
    pub instance: NodeInstance,
    /// Whose relation to each user is wanted.
    pub viewer: Option<UserId>,
    pub questions: Vec<Question>,
}
message_codec!(Subscribe { instance, viewer, questions });

impl HomeRequest for Subscribe {
    type Reply = Answers;
    const MAY_BE_STALE: bool = true;
    const BEGINS_WATCH: bool = true;

    async fn serve(self, home: &Arc<HomePartition>) -> Result<Answers, HomeError> {
        let source = if home.confirm_lease().await.is_ok() { Source::Home } else { Source::Replica };
        home.mailbox.watch(&self.instance, new_subjects(&self.questions)).await?;
        let answers = read_answers(home, self.viewer.as_ref(), &self.questions, source)?;
        await_edits(home, &self.questions, &answers).await;
        Ok(Answers { barrier: home.mailbox.stream_position(&self.instance), ..answers })
    }

    fn serve_stale(&self, home: &HomePartition) -> Result<Answers, HomeError> {
        read_answers(home, self.viewer.as_ref(), &self.questions, Source::Replica)
    }

    fn mark_relayed(reply: &mut Answers) {
        if reply.source == Source::Home {
            reply.source = Source::Relay;
        }
    }
}

/// Subscribes a node to groups, and lists the partition's members.
#[derive(Debug, Clone)]
pub struct SubscribeGroups {
    pub instance: NodeInstance,
    pub questions: Vec<PageQuestion>,
}
message_codec!(SubscribeGroups { instance, questions });

impl HomeRequest for SubscribeGroups {
    /// The pages for the first questions.
    type Reply = Vec<MemberPage>;

    async fn serve(self, home: &Arc<HomePartition>) -> Result<Self::Reply, HomeError> {
        home.confirm_lease().await?;
        let Self { instance, questions } = self;
        let groups = questions.iter().map(|question| question.group.clone()).collect();
        let has_place = home.mailbox.ask(move |state, _| state.subscriptions.add_groups(&instance, groups)).await?;
        has_place.then_some(()).ok_or(HomeError::Busy)?;
        Ok(home.read_rows(|rows| read_pages(rows, &questions))??)
    }
}

/// Subscribes a node to the private states of users of one partition, for as long as each has a session or a connection.
#[derive(Debug, Clone)]
pub struct SubscribePrivate {
    pub instance: NodeInstance,
    pub users: Vec<UserId>,
}
message_codec!(SubscribePrivate { instance, users });

impl HomeRequest for SubscribePrivate {
    /// In request order.
    type Reply = Vec<UserState>;

    async fn serve(self, home: &Arc<HomePartition>) -> Result<Vec<UserState>, HomeError> {
        home.confirm_lease().await?;
        let reader = home.clone();
        // Read in the actor: every entry that is applied after the read is still to be published.
        let subscribing = home.mailbox.ask(move |state, _| {
            reader.group().read(|view| {
                let subscribe = |user| {
                    let record = view.record(user)?.unwrap_or_else(UserRecord::unknown);
                    Ok(state.subscribe_private(&self.instance, user, &record, view.ledger().revision))
                };
                self.users.iter().map(subscribe).collect::<Result<_, HomeError>>()
            })
        });
        subscribing.await??
    }
}

/// Reads the groups and blocks of viewers. A home sends their changes to every node on which the viewer has a connection.
#[derive(Debug, Clone)]
pub struct ReadViewers {
    /// Users of one partition, each with the revision of the lists that the node has.
    pub viewers: Vec<(UserId, Option<u64>)>,
}
message_codec!(ReadViewers { viewers });

impl StoreRead for ReadViewers {
    /// For the first viewers, and at least one: the view, unless the node has its lists. And whether these are stale.
    type Reply = (Vec<Option<ViewWithBlocks>>, bool);
    const MAY_BE_STALE: bool = true;

    fn read(&self, home: &HomePartition, stale: bool) -> Result<Self::Reply, HomeError> {
        home.read_rows(|rows| {
            let (mut views, mut budget) = (Vec::new(), ResponseBudget::default());
            for (user, known) in &self.viewers {
                let record = rows.view.resident_record(user)?;
                let is_new = *known != Some(lists_revision(record.as_deref()));
                let view = is_new.then(|| view_with_blocks(rows, user, record.as_deref())).transpose()?;
                view.iter().for_each(|view| budget.count_with_blocks(view));
                views.push(view);
                if budget.is_spent() {
                    break;
                }
            }
            Ok((views, stale))
        })?
    }
}

/// Reads the contacts of a connection's user. Their changes reach every node on which the user has a connection.
#[derive(Debug, Clone)]
pub struct ReadContacts {
    pub user: UserId,
}
message_codec!(ReadContacts { user });

impl HomeRequest for ReadContacts {
    /// The user, and the contacts at the same revision.
    type Reply = (ViewWithBlocks, Vec<UserId>);

    async fn serve(self, home: &Arc<HomePartition>) -> Result<Self::Reply, HomeError> {
        let (view, contacts) = read_own_lists(home, &self.user, Some(u32::MAX))?;
        Ok((view, contacts.unwrap_or_default()))
    }
}

/// Reads a connection's own user, and the contacts if they are wanted and at most `contacts_max`.
pub(super) fn read_own_lists(
    home: &HomePartition,
    user: &UserId,
    contacts_max: Option<u32>,
) -> Result<(ViewWithBlocks, Option<Vec<UserId>>), HomeError> {
    let (view, contacts) = home.read_rows(|rows| {
        let record = rows.view.resident_record(user)?;
        let fits = contacts_max.is_some_and(|max| record.as_ref().is_none_or(|record| record.contacts <= max));
        let contacts = fits.then(|| rows.list(user, ListKind::Contacts)).transpose()?;
        Ok::<_, HomeError>((view_with_blocks(rows, user, record.as_deref())?, contacts))
    })??;
    if contacts.is_some() {
        // A new connection reads its contacts last. In a storm of connections, actors that stayed would take as much memory as the sockets.
        home.mailbox.tell(LeaderMsg::Passivate(user.clone()));
    }
    Ok((view, contacts))
}
