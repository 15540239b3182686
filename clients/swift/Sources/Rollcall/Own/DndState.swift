import Foundation

/// Keeps the snooze and the quiet hours current. They end on time even without a connection.
@MainActor
final class DndState {
    private static let firstProtocol = 8
    /// From this version, a frame follows each start and end.
    private static let transitionsProtocol = 9
    /// Every named time zone is a multiple of this from UTC.
    private static let zoneStep: TimeInterval = 900
    /// A longer wait is computed again halfway through this time, because clocks change.
    private static let waitMax = Duration.seconds(3_600)
    /// A new connection gets no frame if the snooze and the schedule are gone. The client asks after this time.
    private static let frameWait = Duration.seconds(2)
    /// Spreads the requests of users whose quiet hours start together. It is also the delay of a retry.
    private static let spread = Duration.seconds(30)

    let current = Cell<Dnd?>(nil)

    private let connection: Connection
    /// Counts the frames, each of which makes a pending response obsolete.
    private var epoch = 0
    private var timer: Task<Void, Never>?
    private var pollsForStarts = false

    init(connection: Connection) {
        self.connection = connection
    }

    @discardableResult
    func call(_ method: String, _ path: [String] = [], body: Data? = nil) async throws -> Dnd {
        let (before, known) = (epoch, current.value)
        let dnd = try decode(Dnd.self, from: await connection.call(method, ["users", "me", "dnd"] + path, body: body))
        // Another response makes only a read obsolete: without a connection, nothing else reports a write.
        if before == epoch && (method != "GET" || known == current.value) { update(dnd) }
        return dnd
    }

    func onWelcome(_ welcome: Frame.Welcome) {
        guard welcome.protocolVersion >= Self.firstProtocol else { return }
        pollsForStarts = welcome.protocolVersion < Self.transitionsProtocol
        if current.value ?? Dnd() == Dnd() { return receive(Dnd()) }
        restartTimer { try await self.refresh(after: Self.frameWait) }
    }

    func receive(_ dnd: Dnd) {
        epoch += 1
        update(dnd)
    }

    private func update(_ dnd: Dnd) {
        current.value = dnd
        restartTimer { try await self.followTime(dnd) }
    }

    private func restartTimer(_ job: @escaping Work<Void>) {
        timer?.cancel()
        timer = connection.scope.launch(job)
    }

    private func followTime(_ dnd: Dnd) async throws {
        while let delay = timeUntilChange(dnd) {
            try await connection.clock.sleep(for: delay > Self.waitMax ? Self.waitMax / 2 : delay)
            if delay > Self.waitMax { continue }
            if dnd.isActive { return update(Dnd(schedule: dnd.schedule)) }
            return try await refresh(after: Self.spread * Double.random(in: 0..<1))
        }
    }

    private func timeUntilChange(_ dnd: Dnd) -> Duration? {
        let now = connection.serverTime
        if dnd.isActive { return dnd.until.map { Duration(clamping: $0.timeIntervalSince(now)) } }
        guard pollsForStarts else { return nil }
        // A period may have started while this state was in transit.
        let sent = now.timeIntervalSince1970 - Self.frameWait.timeInterval
        // The time until it is a period's start in any time zone. A device's own zone data may be old.
        let delays = dnd.schedule?.periods.map { period in
            let minute = Int(period.from.suffix(2)) ?? 0
            return Self.zoneStep - (sent - Double(minute * 60)).truncatingRemainder(dividingBy: Self.zoneStep)
        }
        return delays?.min().map { Duration(clamping: $0) }
    }

    /// Without a connection it does nothing: the next one brings the state.
    private func refresh(after delay: Duration) async throws {
        try await connection.clock.sleep(for: delay)
        while connection.link.value != nil, try await failure(of: { try await call("GET") }) != nil {
            try await connection.clock.sleep(for: Self.spread)
        }
    }
}
