/// What the user reports about themselves: activity and rich presence.
@MainActor
final class Session {
    /// An app has little time before the system freezes it.
    private static let suspendTimeout = Duration.seconds(1)
    /// Also covers the close frame. Without that, the grace period starts only after the server's ping timeout.
    private static let backgroundTime = Duration.seconds(3)

    let meta: Synced<JSONObject>

    private let connection: Connection
    private let status: StatusWriter
    private let activity: Synced<SessionActivity>
    private var foregroundActivity = SessionActivity.active
    private var suspension: Task<Void, Never>?

    init(connection: Connection, status: StatusWriter) {
        self.connection = connection
        self.status = status
        meta = Synced([:], connection: connection, status: status)
        activity = Synced(.active, connection: connection, status: status)
    }

    var isIdle: Bool { activity.wanted.value == .idle }
    var isInUse: Bool { !isIdle || status.isPending }

    func onWelcome(_ link: Link) {
        guard !link.welcome.isResumed else { return }
        activity.stored.value = link.requestedIdle ? .idle : .active
        meta.stored.value = [:]
    }

    func run() async throws {
        try await connection.onEachLink { [meta, activity] link in
            try await concurrently(
                { try await activity.keepInSync { try await link.socket.request("activity", ["state": .string($0.rawValue)]) } },
                { try await meta.keepInSync { try await link.socket.request("activity", ["meta": .object($0)]) } })
        }
    }

    func setActivity(_ state: SessionActivity) {
        foregroundActivity = state
        if suspension == nil { activity.wanted.value = state }
        if state == .active { onUsed() }
    }

    /// An unused client stays disconnected: it would only compete for the user's sessions.
    func onDisplaced() {
        if !isInUse { connection.isSuspended.value = true }
    }

    /// Reconnects after a displacement, unless the app has suspended the client.
    func onUsed() {
        if suspension == nil { connection.isSuspended.value = false }
    }

    func suspend() {
        guard suspension == nil else { return }
        if connection.link.value != nil { requestBackgroundTime(Self.backgroundTime) }
        activity.wanted.value = .idle
        if connection.link.value == nil { connection.isSuspended.value = true }
        suspension = connection.scope.launch { [connection, stored = activity.stored] in
            try await connection.clock.wait(on: [stored], timeout: Self.suspendTimeout) { stored.value == .idle }
            connection.isSuspended.value = true
        }
    }

    func resume() {
        suspension?.cancel()
        suspension = nil
        activity.wanted.value = foregroundActivity
        connection.isSuspended.value = false
    }
}
