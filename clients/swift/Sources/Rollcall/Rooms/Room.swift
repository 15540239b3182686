/// A handle on a room. The client stays in the room until all of its handles have left.
///
/// A handle also leaves once the app has released it and its sequences.
@MainActor
public final class Room: Identifiable {
    /// The room ID.
    public nonisolated let id: String
    /// The members. The sequence ends after a final status, which a rejection with `limitExceeded` is not.
    public let snapshot: LiveValue<RoomSnapshot>
    /// The IDs of the other users who are typing. One that sends no update for 10 s is dropped.
    public let typing: LiveValue<[String]>

    private let handle: RoomHandle

    init(id: String, handle: RoomHandle) {
        let lease = Lease { handle.leave() }
        self.id = id
        self.handle = handle
        snapshot = LiveValue(handle.snapshot, leases: [lease])
        typing = LiveValue(handle.typing, leases: [lease])
    }

    /// Replaces this member's state, of up to 1,024 bytes. Call it as often as you like: only the latest is sent.
    public func setState(_ state: JSONObject) {
        if handle.role.isMember { handle.state = state }
        asMember?.state.wanted.value = state
    }

    /// Call it at every edit. Others see the user typing until 5 s after the last one. The rest of the state is unchanged.
    public func keystroke() {
        asMember?.typingSender.keystroke(from: handle)
    }

    /// Call it when the message is sent or discarded.
    public func stopTyping() {
        asMember?.typingSender.stop()
    }

    /// Ends this handle. Further calls do nothing.
    public func leave() {
        handle.leave()
    }

    private var asMember: Membership? { handle.role.isMember ? handle.membership : nil }
}
