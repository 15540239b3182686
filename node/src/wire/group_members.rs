//! The reads of group membership that nodes send to homes.

use bincode::{Decode, Encode};
use rollcall_presence::{GroupId, Status, UnixMs, UserId, groups::ActiveGroups};

/// A read of group membership.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum MembersRequest {
    /// Part of the user's groups, in byte order.
    Groups {
        user: UserId,
        /// Only groups after this one.
        after: Option<GroupId>,
        /// The most groups to return.
        limit: u32,
    },
    /// Whether the user is a member of the group.
    IsMember { user: UserId, group: GroupId },
    /// Whether a token's claim would change the user's groups. A replica may respond if the home cannot.
    WouldChange {
        user: UserId,
        /// The claimed groups, in byte order.
        groups: Vec<GroupId>,
        /// The token's `iat`.
        issued_at_s: u64,
    },
    /// Part of the partition's members of a group, in byte order.
    Scan {
        group: GroupId,
        /// Only members after this one.
        after: Option<UserId>,
        /// The most members to look at. The home may look at fewer.
        limit: u32,
        /// If given, only members with one of these public statuses are returned. Offline members never are.
        statuses: Option<Vec<Status>>,
    },
    /// Whether only the group mark that a deletion leaves is stored of the user.
    IsDeleted(UserId),
    /// What the claim of a token that names only the groups in use would do. A replica may respond if the home cannot.
    ClaimEffect { user: UserId, claim: ActiveGroups },
}

/// The response to a [`MembersRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub enum MembersReply {
    /// To `Groups`: each group with the time the user was added.
    Groups(Vec<(GroupId, UnixMs)>),
    IsMember(bool),
    WouldChange(bool),
    /// To `Scan`.
    Scanned(ScannedMembers),
    IsDeleted(bool),
    ClaimEffect(ClaimEffect),
}

/// What writing a claim would do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Encode, Decode)]
pub enum ClaimEffect {
    /// Nothing.
    None,
    /// It would only renew memberships, or drop expired ones.
    Upkeep,
    /// The user would join a group.
    Join,
}

/// The result of one step through a partition's members of a group.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ScannedMembers {
    /// The members that match.
    pub matching: Vec<UserId>,
    /// How many members were looked at.
    pub scanned: u32,
    /// The last of those; `None` if there are no others.
    pub last: Option<UserId>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use rollcall_presence::codec;

    #[test]
    fn the_encoding_is_pinned() {
        let (user, group) = (|| UserId::new("u").unwrap(), || GroupId::new("g").unwrap());
        let statuses = Some(vec![Status::Online]);
        let claim = ActiveGroups { groups: vec![group()], issued_at_s: 7, keep_s: 8 };
        let requests: [(_, &[u8]); 5] = [
            (MembersRequest::Groups { user: user(), after: Some(group()), limit: 7 }, b"\0\x01u\x01\x01g\x07"),
            (MembersRequest::IsMember { user: user(), group: group() }, b"\x01\x01u\x01g"),
            (
                MembersRequest::WouldChange { user: user(), groups: vec![group()], issued_at_s: 7 },
                b"\x02\x01u\x01\x01g\x07",
            ),
            (MembersRequest::Scan { group: group(), after: None, limit: 7, statuses }, b"\x03\x01g\0\x07\x01\x01\0"),
            (MembersRequest::ClaimEffect { user: user(), claim }, b"\x05\x01u\x01\x01g\x07\x08"),
        ];
        requests.iter().for_each(|(request, bytes)| assert_eq!(codec::encode(request), *bytes));
        assert_eq!(codec::encode(&MembersRequest::IsDeleted(user())), b"\x04\x01u");
        assert_eq!(codec::encode(&MembersReply::IsDeleted(true)), b"\x04\x01");
        let scanned = ScannedMembers { matching: vec![user()], scanned: 7, last: None };
        let replies: [(_, &[u8]); 5] = [
            (MembersReply::Groups(vec![(group(), 7)]), b"\0\x01\x01g\x07"),
            (MembersReply::IsMember(true), b"\x01\x01"),
            (MembersReply::WouldChange(false), b"\x02\0"),
            (MembersReply::Scanned(scanned), b"\x03\x01\x01u\x07\0"),
            (MembersReply::ClaimEffect(ClaimEffect::Join), b"\x05\x02"),
        ];
        replies.iter().for_each(|(reply, bytes)| assert_eq!(codec::encode(reply), *bytes));
    }
}
