import Foundation

/// How the rest of the client sends requests.
extension Connection {
    /// Ends a request whose response trickles in, which Foundation's timeout would allow.
    private static let callTimeout = Duration.seconds(30)

    /// Runs `work` on every connection, and cancels it when that connection ends.
    func onEachLink(_ work: @escaping @MainActor (Link) async throws -> Void) async throws {
        try await forEachLatest(of: link) { link in
            if let link { try await work(link) }
        }
    }

    /// Runs `work` on every connection until it has completed once.
    func withLink(_ work: @escaping @MainActor (Link) async throws -> Void) async throws {
        let isDone = Cell(false)
        try await race(
            on: [isDone], until: { isDone.value },
            work: { [self] in
                try await onEachLink { link in
                    try await work(link)
                    isDone.value = true
                }
            })
    }

    /// Ends a subscription of the current connection, and then calls `onDone`. Each attempt is skipped once it `isWantedAgain`.
    func unsubscribe(
        _ type: String, _ fields: JSONObject, isWantedAgain: @escaping Work<Bool>, onDone: @escaping @MainActor () -> Void = {}
    ) {
        guard let socket = link.value?.socket else { return onDone() }
        scope.launch { [clock] in
            try await race(on: [socket.ended], until: { socket.failure != nil }) {
                try await failure {
                    try await clock.retryTransient { if try await !isWantedAgain() { try await socket.request(type, fields) } }
                }
            }
            onDone()
        }
    }

    /// Sends an HTTP request to the current node.
    @discardableResult
    func call(
        _ method: String, _ path: [String], query: KeyValuePairs<String, String?> = [:], body: Data? = nil, token: String? = nil,
        timeout: Duration = callTimeout
    ) async throws -> Data {
        let jwt = if let token { token } else { try await tokens.forHTTP() }
        let url = try nodes.url(path, query: query)
        // A status can still be sent after the client has closed.
        defer { if scope.isCanceled { transport.dropIdleConnections() } }
        do {
            let response = try await clock.withTimeout(timeout) { [transport] in
                try await transport.fetch(method, url, token: jwt, body: body)
            }
            guard let response else { throw RollcallError.unreachable(url) }
            return response
        } catch let error as RollcallError {
            if error.code == .unauthenticated { tokens.onRejected() }
            if error.code == .unreachable { transport.dropIdleConnections() }
            throw error
        }
    }
}
