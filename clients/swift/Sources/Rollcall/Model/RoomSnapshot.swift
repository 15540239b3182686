import Foundation

/// What the client knows about a room.
public struct RoomSnapshot: Hashable, Sendable {
    /// Whether the members are current.
    public internal(set) var status = RoomStatus.joining
    /// The listed members, in the order in which they joined.
    public internal(set) var members: [Member] = []
    /// The listed members, grouped by user, in the order of each user's first member.
    public internal(set) var users: [RoomUser] = []
    /// ``users`` without this client's user, on any device.
    public internal(set) var others: [RoomUser] = []
    /// The number of listed and counted members.
    public internal(set) var total = 0
    /// This session's member ID, if it is listed.
    public internal(set) var me: String?
    /// Why the membership has ended, or why the join is being retried.
    public internal(set) var error: RollcallError?

    /// Whether the join is repeated when the client leaves another room.
    var isAtLimit: Bool { status == .rejected && error?.code == .limitExceeded }
}

/// The state of a ``Room``. ``rejected``, ``removed`` and ``left`` are final: join again to retry.
///
/// The exception is a rejection with `limitExceeded`: the handle joins again when the client leaves another room.
public struct RoomStatus: OpenEnum {
    /// The first response is pending.
    public static let joining = Self(rawValue: "joining")
    /// The members are current, also in an observed room.
    public static let joined = Self(rawValue: "joined")
    /// The members are the last known ones. The client rejoins automatically.
    public static let reconnecting = Self(rawValue: "reconnecting")
    /// The server has rejected the join.
    public static let rejected = Self(rawValue: "rejected")
    /// The server has removed the user.
    public static let removed = Self(rawValue: "removed")
    /// The handle has left, or the client is closed.
    public static let left = Self(rawValue: "left")

    /// The name in snake case.
    public let rawValue: String

    /// Accepts any name.
    public init(rawValue: String) {
        self.rawValue = rawValue
    }
}

/// One session in a room. A user with two devices is two members.
public struct Member: Identifiable, Hashable, Decodable, Sendable {
    /// An opaque ID, which is stable while the member stays in the room.
    public let id: String
    /// The user ID.
    public let user: String
    /// The device type, such as `mobile`.
    public let device: String
    /// What the member has set, such as a cursor.
    public internal(set) var state: JSONObject
    /// When the member joined.
    public let since: Date

    private enum CodingKeys: String, CodingKey {
        case id = "member"
        case user, device, state, since
    }
}

/// A user in a room.
public struct RoomUser: Identifiable, Hashable, Sendable {
    /// The user ID.
    public let id: String
    /// One member for each tab or device.
    public let members: [Member]
}
