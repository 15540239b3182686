//! The tag of each request to a home. Never change a tag, or use one again.

use super::{
    bans, change_feed, connections, deletions, gateways, groups, presences,
    request::{HomeRequest, serve, serve_stale},
    rooms, sessions, users, watches, webhooks, writes,
};
use crate::{
    home::partition::HomePartition,
    wire::{error::HomeError, peer::encode_reply, room},
};
use rollcall_presence::{message_codec, restrictions::UserToken};
use std::sync::Arc;

/// A request that has a row in the table, and so can be sent to another node.
pub trait RoutedRequest: HomeRequest + Into<AnyHomeRequest> {}

macro_rules! home_requests {
    ($($tag:literal => $module:ident::$name:ident,)+) => {
        /// A request on its way to another node.
        #[derive(Debug, Clone)]
        pub enum AnyHomeRequest {
            $($name($module::$name),)+
        }

        message_codec!(enum AnyHomeRequest { $($tag => $name(request),)+ });

        $(impl From<$module::$name> for AnyHomeRequest {
            fn from(request: $module::$name) -> Self {
                Self::$name(request)
            }
        }

        impl RoutedRequest for $module::$name {})+

        impl AnyHomeRequest {
            /// Serves the request at the home, and encodes its reply.
            pub(crate) async fn serve(
                self,
                home: &Arc<HomePartition>,
                token: Option<&UserToken>,
            ) -> Result<Vec<u8>, HomeError> {
                match self {
                    $(Self::$name(request) => serve(home, token, request).await.map(|reply| encode_reply(&reply)),)+
                }
            }

            /// The same at a replica.
            pub(crate) fn serve_stale(
                &self,
                home: &HomePartition,
                token: Option<&UserToken>,
            ) -> Result<Vec<u8>, HomeError> {
                match self {
                    $(Self::$name(request) => serve_stale(home, token, request).map(|reply| encode_reply(&reply)),)+
                }
            }

            /// Visits the type of each request and of each reply.
            #[cfg(any(test, fuzzing))]
            pub(crate) fn visit_types(visitor: &mut impl crate::wire::peer::TypeVisitor) {
                $(visitor.visit::<$module::$name>(concat!("home request ", $tag));
                visitor.visit::<<$module::$name as HomeRequest>::Reply>(concat!("home reply ", $tag));)+
            }
        }
    };
}

home_requests! {
    0 => writes::Write,
    1 => writes::Heartbeat,
    2 => connections::Open,
    3 => connections::ReportLost,
    4 => connections::RemainingGrace,
    5 => connections::CheckSuperseded,
    6 => watches::ReadContacts,
    7 => watches::ReadViewers,
    8 => presences::CheckViewer,
    9 => watches::Subscribe,
    10 => watches::SubscribePrivate,
    11 => watches::SubscribeGroups,
    12 => presences::ReadPresences,
    13 => presences::ReadProfile,
    14 => presences::ListByStatus,
    15 => users::ReadStatus,
    16 => users::ReadPrivacy,
    17 => users::ReadList,
    18 => users::ReadHistory,
    19 => users::ReadPrivateData,
    20 => sessions::ReadSessions,
    21 => sessions::ReadActivity,
    22 => bans::ReadRestrictions,
    23 => bans::SearchBans,
    24 => groups::ReadGroups,
    25 => groups::IsMember,
    26 => groups::IsDeleted,
    27 => groups::WouldChangeGroups,
    28 => groups::CheckClaim,
    29 => groups::ScanMembers,
    30 => gateways::ReadLease,
    31 => gateways::ReadStreams,
    32 => room::RoomRequest,
    33 => rooms::ReadRoomMembers,
    34 => rooms::ReadLargestRooms,
    35 => rooms::ReadRoomTotals,
    36 => rooms::EvictFromRoom,
    37 => change_feed::ReadRevision,
    38 => change_feed::RaiseRevision,
    39 => change_feed::ReadChanges,
    40 => webhooks::ReadWebhook,
    41 => webhooks::UpdateWebhook,
    42 => webhooks::ClaimReset,
    43 => deletions::ReadContactsToLeave,
    44 => deletions::RestoreDeletions,
    45 => deletions::FindMarkedUsers,
}
