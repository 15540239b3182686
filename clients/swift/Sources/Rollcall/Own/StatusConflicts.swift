import Foundation

/// Detects that the user has chosen a status elsewhere since a write was made.
@MainActor
final class StatusConflicts {
    /// Allows for latency, and for the difference between the clocks of two nodes.
    private static let expiryTolerance: TimeInterval = 1
    /// Limits the unconfirmed writes that are remembered during an outage.
    private static let sentMax = 16
    private static let automatic = ManualStatus(status: .online, text: nil, meta: [:], showOffline: false)

    /// Counts the changes that were neither an expiry nor this client's write.
    private(set) var choices = 0

    private var last: ManualStatus?
    /// Writes that may have taken effect, and that the server has not reported back. Oldest first.
    private var sent: [StatusWrite] = []

    /// Whether `write` must wait for the server's current status.
    func applies(to write: StatusWrite) -> Bool { !write.isAlwaysSent && last != nil }

    /// Whether `value` sets the expiry or the text of a user who is invisible, and whom no own write is about to show.
    func isEdit(_ value: ManualStatus, expiresIn: Duration?, waiting: [StatusWrite]) -> Bool {
        guard let last, last.status == .invisible else { return false }
        guard expiresIn != nil || (value.text != nil && value.text != last.text) else { return false }
        return (waiting + sent).allSatisfy { $0.hides || $0.result.isFinished }
    }

    /// Throws if `write` would override a choice. Otherwise, it counts as sent.
    func beforeSend(_ write: StatusWrite) throws {
        guard write.isAlwaysSent || write.choicesSeen == choices else {
            throw RollcallError(.conflict, "The status was changed elsewhere while this one waited. Set it again.")
        }
        sent = sent.filter { $0 !== write }.suffix(Self.sentMax - 1) + [write]
    }

    func onRejected(_ write: StatusWrite) {
        sent.removeAll { $0 === write }
    }

    /// `assumed` stands in for a `setting` frame that has not arrived yet.
    func onConfirmed(_ write: StatusWrite, assumed: ManualStatus?) {
        sent.removeAll { $0 !== write }
        last = assumed ?? last
    }

    func receive(_ status: ManualStatus, at serverTime: Date) {
        defer { last = status }
        guard let last, last != status else { return }
        if let own = sent.lastIndex(where: { $0.produces(status) }) {
            sent[own].choicesSeen = choices
            sent.removeFirst(own + 1)
            return
        }
        sent.removeAll { $0.result.isFinished }
        let hasExpired = last.expiresAt.map { $0 <= serverTime + Self.expiryTolerance } ?? false
        if !hasExpired || status != Self.automatic { choices += 1 }
    }
}
