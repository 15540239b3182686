/// One call that sets the manual status.
@MainActor
final class StatusWrite {
    /// The first protocol version with `dismiss`.
    private static let dismissProtocol = 10

    let value: ManualStatus
    let expiresIn: Duration?
    let dismiss: [String]?
    /// Finishes with the error, or with nil after a success.
    let result = Cell<RollcallError?>(nil)
    var isAwaited = true
    /// ``StatusConflicts/choices`` at the time of the call.
    var choicesSeen: Int

    init(_ value: ManualStatus, expiresIn: Duration?, dismiss: [String]?, choicesSeen: Int) {
        self.value = value
        self.expiresIn = expiresIn
        self.dismiss = dismiss
        self.choicesSeen = choicesSeen
    }

    var hides: Bool { value.status == .invisible }

    func fields(protocolVersion: Int) -> JSONObject {
        var fields: JSONObject = [
            "status": .string(value.status.rawValue), "text": .optional(value.text), "meta": .object(value.meta),
        ]
        // Older nodes reject the field, even if it is false.
        if value.showOffline { fields["show_offline"] = true }
        fields["expires_in_s"] = expiresIn.map { .int($0.secondsRoundedUp) }
        if let dismiss, protocolVersion >= Self.dismissProtocol { fields["dismiss"] = .array(dismiss.map(JSONValue.string)) }
        return fields
    }

    /// Only the server knows the exact expiry.
    func produces(_ status: ManualStatus) -> Bool {
        var expected = value
        expected.expiresAt = status.expiresAt
        return status == expected && (status.expiresAt == nil) == (expiresIn == nil)
    }
}
