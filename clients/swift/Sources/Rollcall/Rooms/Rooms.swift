/// The rooms that the client is in or observes, and the profiles of their members.
@MainActor
final class Rooms {
    let connection: Connection
    let status: StatusWriter
    /// All rooms share this lock, and so the request for a new token.
    let rejoining = AsyncLock()
    let profiles = Leased<Profiles>()

    private(set) var memberships: [String: Membership] = [:]

    /// Counts the times that the client has left a room. Each may end a `limit_exceeded`.
    private let vacancies = Cell(0)
    private var handlesAtLimit: [RoomHandle] = []

    init(connection: Connection, status: StatusWriter) {
        self.connection = connection
        self.status = status
    }

    /// It omits observed rooms, of which there can be more than a token may name.
    var joined: Set<String> { Set(memberships.filter { $0.value.isMember }.keys) }

    func open(_ id: String, role: Role, state: JSONObject? = nil) -> Room {
        let handle = RoomHandle(room: id, role: role, state: state)
        // An app that joins again by itself may never release the rejected handles, which would keep the user in the room.
        for earlier in handlesAtLimit where earlier.room == id && earlier.role.isMember && role.isMember { earlier.leave() }
        if connection.scope.isCanceled { handle.end() } else { attach(handle) }
        return Room(id: id, handle: handle)
    }

    private func attach(_ handle: RoomHandle) {
        let membership = memberships[handle.room] ?? Membership(id: handle.room, rooms: self)
        memberships[handle.room] = membership
        handle.vacanciesSeen = vacancies.value
        membership.add(handle, state: handle.state)
    }

    /// Shows the `rejection`, and joins again once the client has left another room.
    func retryAtVacancy(_ handle: RoomHandle, rejection: RoomSnapshot) {
        handle.membership = nil
        handle.snapshot.value = rejection
        handle.typing.value = []
        handlesAtLimit.append(handle)
        connection.scope.launch { [self] in
            try await wait(on: [vacancies, handle.snapshot]) {
                vacancies.value != handle.vacanciesSeen || handle.snapshot.isFinished
            }
            handlesAtLimit.removeAll { $0 === handle }
            if !handle.snapshot.isFinished { attach(handle) }
        }
    }

    func onVacancy() {
        vacancies.value += 1
    }

    /// Leaves a room whose last handle has ended.
    func release(_ id: String, wasAtLimit: Bool) {
        memberships[id] = nil
        connection.unsubscribe("leave", ["room": .string(id)]) { [self] in
            try await status.waitForInvisible()
            return memberships[id] != nil
        } onDone: { [self] in
            if !wasAtLimit { onVacancy() }
        }
    }

    func watchProfile(of user: String, in room: String) -> LiveValue<Profile?> {
        let (cache, lease) = profiles.acquire(room) {
            Profiles(connection: connection, room: room) { [weak self] in self?.memberships[room]?.isRejoining == true }
        } onUnused: { cache in
            cache.close()
        }
        return cache.watch(user, leases: [lease])
    }

    func stopTyping() {
        for membership in memberships.values { membership.typingSender.stop() }
    }

    func close() {
        for membership in memberships.values { membership.end(RoomSnapshot(status: .left)) }
        for handle in handlesAtLimit { handle.leave() }
        handlesAtLimit = []
        for cache in profiles.values.values { cache.close() }
    }
}
