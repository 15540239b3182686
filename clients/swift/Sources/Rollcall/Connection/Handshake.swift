import Foundation

/// The parameters of `/v1/connect` that older nodes reject.
struct OptionalParameters {
    var pingInterval: Duration?
    var isIdle = false
    var displaces = false
    var previous: String?

    var pingMs: String? { pingInterval.map { String(Int32(min(($0 / .milliseconds(1)).rounded(.up), Double(Int32.max)))) } }

    /// The same without the newest of them, or nil if there is none. They were added in 0.6.0, 0.4.0 and 0.2.0.
    var fallback: Self? {
        if displaces || previous != nil { return Self(pingInterval: pingInterval, isIdle: isIdle) }
        if isIdle { return Self(pingInterval: pingInterval) }
        return pingInterval == nil ? nil : Self()
    }
}

/// The last connection's session, and its token and last frame at its end.
struct LostSession {
    /// How long the server remembers that a session was ended through the API, less the time that a handshake can take.
    private static let serverMemory = Duration.seconds(600 - 60)

    let id: String?
    let token: String?
    let lastFrameAt: Duration

    /// The server no longer knows whether the session was ended, so the app decides whether the user is still signed in.
    func isForgotten(at now: Duration) -> Bool { now - lastFrameAt >= Self.serverMemory }
}
