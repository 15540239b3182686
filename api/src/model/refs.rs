//! Types that let a derived schema refer to a handwritten one, as in `#[schema(value_type = refs::UserId)]`.
//!
//! Most stand for a type of `rollcall-presence`, which is `no_std` and so cannot implement [`ToSchema`].

use utoipa::{
    PartialSchema, ToSchema,
    openapi::{Ref, RefOr, Schema},
};

/// The example of a timestamp.
pub(crate) const TIME: u64 = 1_732_400_000_000;

macro_rules! references {
    ($($name:ident)*) => {$(
        pub(crate) enum $name {}

        impl ToSchema for $name {}

        impl PartialSchema for $name {
            fn schema() -> RefOr<Schema> {
                Ref::from_schema_name(stringify!($name)).into()
            }
        }
    )*};
}

references! {
    Activity AppliedIndexes Audience Block Contact Device GroupId HistoryCause HistoryReason HistoryStatus ManualStatus
    MemberId Meta MoveState NodeName PresenceStatus ProblemCode RoomId ScheduledStatusId ScheduledStatusKind SessionId
    SessionKind SessionStatus UserId Weekday
}
