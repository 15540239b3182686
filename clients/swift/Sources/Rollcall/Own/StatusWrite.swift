/// One call that sets the manual status.
@MainActor
final class StatusWrite {
    /// The first protocol version with `dismiss`.
    private static let dismissProtocol = 10
    /// The first protocol version with `settings_seen`.
    private static let settingsSeenProtocol = 10

    let value: ManualStatus
    let expiresIn: Duration?
    let dismiss: [String]?
    let isEdit: Bool
    /// Finishes with the error, or with nil after a success.
    let result = Cell<RollcallError?>(nil)
    var isAwaited = true
    var clearsOfflineText = false
    /// ``StatusConflicts/choices`` at the time of the call.
    var choicesSeen: Int

    init(_ value: ManualStatus, expiresIn: Duration?, dismiss: [String]?, choicesSeen: Int, isEdit: Bool) {
        self.value = value
        self.expiresIn = expiresIn
        self.dismiss = dismiss
        self.choicesSeen = choicesSeen
        self.isEdit = isEdit
    }

    var hides: Bool { value.status == .invisible }
    /// Turning invisible skips the conflict check.
    var isAlwaysSent: Bool { hides && !isEdit }

    /// With `settingsSeen`, the server rejects a write that was delayed past a newer `setting` frame.
    func fields(protocolVersion: Int, settingsSeen: Int64 = 0) -> JSONObject {
        var fields: JSONObject = [
            "status": .string(value.status.rawValue), "text": .optional(value.text), "meta": .object(value.meta),
        ]
        // Older nodes reject the field, even if it is false.
        if value.showOffline { fields["show_offline"] = true }
        if clearsOfflineText { fields["clear_offline_text"] = true }
        fields["expires_in_s"] = expiresIn.map { .int($0.secondsRoundedUp) }
        if let dismiss, protocolVersion >= Self.dismissProtocol { fields["dismiss"] = .array(dismiss.map(JSONValue.string)) }
        if settingsSeen > 0 && !isAlwaysSent && protocolVersion >= Self.settingsSeenProtocol {
            fields["settings_seen"] = .int(settingsSeen)
        }
        return fields
    }

    /// Only the server knows the exact expiry.
    func produces(_ status: ManualStatus) -> Bool {
        var expected = value
        expected.expiresAt = status.expiresAt
        return status == expected && (status.expiresAt == nil) == (expiresIn == nil)
    }
}
