import Foundation
import Testing

@testable import Rollcall

#if canImport(FoundationNetworking)
    import FoundationNetworking
#endif

/// Tests of `URLSession` against a real node. They run one at a time, so that few nodes do.
@MainActor
@Suite(.serialized)
struct ServerTests {
    @Test func aSnapshotOf256KiBWithEmojiArrivesIntact() async throws {
        try await TestNode.run { node in
            // Most bytes are in four-byte characters, so many reads end inside one.
            let (text, note) = (String(repeating: "😀", count: 128), String(repeating: "🎉", count: 250))
            let users = (0..<200).map { "user\($0)" }
            #expect(users.count * (text + note).utf8.count > 256 * 1_024)
            for user in users {
                let status: JSONObject = [
                    "status": "dnd", "text": .string(text), "meta": ["note": .string(note)], "show_offline": true,
                ]
                try await node.call("PUT", "/users/\(user)/status", status)
            }
            let client = try await node.connect("alice")
            let link = client.engine.connection.link.value
            let watched = users.map { client.presence(of: $0) }
            try await eventually { watched.allSatisfy { $0.value != nil } }
            #expect(watched.allSatisfy { $0.value?.text == text && $0.value?.meta == ["note": .string(note)] })
            // One snapshot on the first connection had them all.
            #expect(client.engine.connection.link.value == link)
        }
    }

    @Test func unusualValuesOfAnotherMemberArrive() async throws {
        try await TestNode.run { node in
            let deep = (0..<90).reduce(JSONValue.null) { inner, _ in [inner] }
            let state: JSONObject = [
                "max": .int(.max), "min": .int(.min), "odd": 9_007_199_254_740_993, "huge": 1e300,
                "tiny": .double(.leastNonzeroMagnitude),
                "half": 0.5, "one": 1, "true": true, "control": "\0\n\"\\/", "\0": [:], "deep": deep,
            ]
            let own = try await node.connect("bob").join("lobby", state: state)
            let seen = try await node.connect("alice").observe("lobby")
            try await eventually { !seen.snapshot.value.members.isEmpty }
            #expect(seen.snapshot.value.members.first?.state == state)
            own.leave()
        }
    }

    @Test func aNumberThatUnderflowsDoesNotDisconnectItsViewers() async throws {
        try await TestNode.run { node in
            // The server passes the number on as it was written.
            let status = #"{"status":"dnd","show_offline":true,"meta":{"tiny":1e-400,"list":[-1e-400,2]}}"#
            try await node.call("PUT", "/users/bob/status", body: Data(status.utf8))
            let client = try await node.connect("alice")
            let bob = client.presence(of: "bob")
            try await eventually { bob.value != nil || client.connectionState.value != .connected }
            #expect(bob.value?.meta == ["tiny": .null, "list": [.null, 2]])
        }
    }

    @Test func aNumberWithManyDigitsDoesNotCrashItsViewers() async throws {
        try await TestNode.run { node in
            let zeros = String(repeating: "0", count: 200)
            let meta = #"{"list":[0.\#(zeros)1e219,1\#(zeros)e-182,-9223372036854775809]}"#
            let status = #"{"status":"dnd","show_offline":true,"meta":\#(meta)}"#
            try await node.call("PUT", "/users/bob/status", body: Data(status.utf8))
            let bob = try await node.connect("alice").presence(of: "bob")
            try await eventually { bob.value != nil }
            #expect(bob.value?.meta == ["list": [1e18, 1e18, .double(-0x1p63)]])
        }
    }

    @Test func profilesAndPresencesLoadBesideAnInvalidID() async throws {
        try await TestNode.run { node in
            let client = try await node.connect("alice")
            let profiles = ["alice", "not valid"].map { client.profile(of: $0) }
            let presences = ["alice", "not valid"].map { client.presence(of: $0) }
            try await eventually { profiles[0].value != nil && presences[0].value?.status == .online }
            try await client.setProfile(name: "Alice 😀", meta: ["picture": "data:image/png,a"])
            try await eventually { profiles[0].value?.name == "Alice 😀" }
            try await client.deleteProfile()
            #expect(try await client.fetchProfiles(of: ["alice"]) == [Profile(user: "alice")])
        }
    }

    @Test func aRejectedTokenHasTheServersErrorOnBothPaths() async throws {
        try await TestNode.run { node in
            let client = try RollcallClient(urls: [node.url]) { _ in "e30.e30.c2ln" }
            let first = Pending { [errors = client.errors()] in await errors.first { @Sendable _ in true } }
            client.connect()
            #expect(try await first.value?.code == .unauthenticated)
            let error = try await failure { _ = try await client.fetchDnd() }
            #expect(error?.code == .unauthenticated)
            client.close()
        }
    }

    /// The only test in which Linux receives and closes as Apple's platforms do.
    @Test func foundationAloneExchangesFramesAndKeepsOrEndsTheSession() async throws {
        try await TestNode.run { node in
            let token = try await node.token("alice")
            /// Returns once the connection has ended, which frees the channel.
            @MainActor func visit(resume: String?, mode: CloseMode) async throws -> Frame.Welcome {
                var frames: [Frame] = []
                let url = try Nodes([node.url]).url(["connect"], query: ["resume": resume], isWebSocket: true)
                var owner: WebSocketChannel? = WebSocketChannel(
                    url, token: token, configuration: .ephemeral, usesWorkarounds: false
                ) {
                    if case .success(let frame) = $0 { frames.append(frame) }
                }
                weak var channel: WebSocketChannel?
                channel = owner
                try await eventually { !frames.isEmpty }
                owner?.send(#"{"type":"ping","id":7}"#)
                try await eventually { frames.contains { $0.id == 7 } }
                owner?.close(mode)
                owner = nil
                try await eventually { channel == nil }
                guard case .welcome(let welcome) = frames[0].body else { throw RollcallError(.invalidResponse, "\(frames[0])") }
                return welcome
            }
            let first = try await visit(resume: nil, mode: .keepSession)
            let second = try await visit(resume: first.resume, mode: .endSession)
            #expect(second.isResumed)
            try await eventually { try await node.call("GET", "/users/alice/sessions")["sessions"] == [] }
        }
    }

    @Test func anAbandonedHandshakeClosesItsSocketAndFreesTheChannel() async throws {
        let listener = try SilentListener()
        let url = try #require(URL(string: "ws://127.0.0.1:\(listener.port)/v1/connect"))
        var owner: WebSocketChannel? = WebSocketChannel(url, token: "a.b.c", configuration: .ephemeral) { _ in }
        weak var channel: WebSocketChannel?
        channel = owner
        try await eventually { listener.update().received.hasSuffix("\r\n\r\n") }
        #expect(listener.received.contains("rollcall.v1, bearer.a.b.c") && !listener.received.contains("Authorization"))
        owner?.close(.abort)
        owner = nil
        try await eventually { listener.update().hasPeerClosed && channel == nil }
    }

    @Test func aCloseCodeEndsTheClientIfTheGoodbyeIsLost() async throws {
        let listener = try SilentListener()
        let client = try RollcallClient(urls: ["http://127.0.0.1:\(listener.port)"]) { _ in "a.b.c" }
        defer { client.close() }
        client.connect()
        try await eventually { listener.update().received.hasSuffix("\r\n\r\n") }
        try listener.upgradeAndClose(code: 4003)
        try await eventually { client.closeCause?.code == .revoked }
    }

    @Test(arguments: [4001, 4401, 4403])
    func aCloseCodeRenewsTheTokenIfTheLastMessageIsLost(code: Int) async throws {
        let listener = try SilentListener()
        let wasFresh = Cell(false)
        let client = try RollcallClient(urls: ["http://127.0.0.1:\(listener.port)"]) { request in
            if request.isFresh { wasFresh.value = true }
            return "a.b.c"
        }
        defer { client.close() }
        client.connect()
        try await eventually { listener.update().received.hasSuffix("\r\n\r\n") }
        try listener.upgradeAndClose(code: code)
        try await eventually { wasFresh.value }
    }

    @Test func theReadmeExampleRunsInAnEmptyPackage() async throws {
        let root = URL(fileURLWithPath: #filePath).appendingPathComponent("../../../../..").standardized
        let readme = try String(contentsOf: root.appendingPathComponent("clients/swift/README.md"), encoding: .utf8)
        let blocks = readme.components(separatedBy: "```swift\n").dropFirst().map { $0.components(separatedBy: "```")[0] }
        try await TestNode.run { node in
            // A repository with the working tree's package, so that uncommitted changes are tested.
            let publish = """
                mkdir -p rollcall/clients && cp "$0/Package.swift" rollcall && cp -R "$0/clients/swift" rollcall/clients && cd rollcall &&
                git init -q -b main && git add . && git -c user.name=test -c user.email=test@example.com commit -q -m test
                """
            try await node.run(["sh", "-c", publish, root.path])
            let url = "file://\(node.directory.path)/rollcall"
            try node.write(
                blocks[0].replacingOccurrences(of: #"https://[^"]+"#, with: url, options: .regularExpression),
                to: "app/Package.swift")
            try node.write(blocks[1], to: "app/Sources/main.swift")
            let log = try await node.run(["swift", "build", "--package-path", "app"], limit: .seconds(600))
            #expect(!log.contains("ConformanceAdapter"))

            try await node.call("PUT", "/users/alice/contacts/bob")
            let bob = try await node.connect("bob")
            let environment = ["ROLLCALL_URL": node.url, "ROLLCALL_TOKEN": try await node.token("alice")]
            #expect(try await node.run(["app/.build/debug/Hello"], environment: environment) == "bob is online\n")
            #expect(try await node.call("GET", "/users/alice/status")["setting"]?.objectValue?["text"] == "reading")
            bob.close()
        }
    }
}
