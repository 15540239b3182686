/// What the client needs a token for.
public struct TokenRequest: Hashable, Sendable {
    /// The rooms that the client is in or wants to join. Your backend decides which of them the token permits.
    public let rooms: Set<String>
    /// A cached token will not do: the last one was rejected or may be revoked, or the app has called
    /// ``RollcallClient/refreshToken()``.
    public let isFresh: Bool
}
