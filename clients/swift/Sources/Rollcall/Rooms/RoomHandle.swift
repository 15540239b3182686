/// What a handle asks for. The client takes the greatest role among a room's handles.
enum Role: Comparable {
    case observer, counted, listed

    var isMember: Bool { self != .observer }
}

/// The client's side of one ``Room``.
@MainActor
final class RoomHandle {
    let room: String
    let role: Role
    let snapshot = Cell(RoomSnapshot())
    let typing = Cell<[String]>([])
    /// The last state that this handle has set.
    var state: JSONObject?
    /// The number of rooms that the client had left when the handle last tried to join.
    var vacanciesSeen = 0
    /// Nil once the handle has ended, and while it waits at a limit.
    weak var membership: Membership?

    init(room: String, role: Role, state: JSONObject?) {
        self.room = room
        self.role = role
        self.state = state
    }

    func leave() {
        if let membership { membership.remove(self) } else { end(snapshot.value) }
    }

    func end(_ last: RoomSnapshot = RoomSnapshot(status: .left)) {
        membership = nil
        snapshot.finish(last)
        typing.finish([])
    }
}
