import Foundation
import Rollcall

/// One instance of the client, used as an app would.
@MainActor
final class App {
    private struct UnknownRequest: Error {}

    private let client: RollcallClient
    private var watched: [LiveValue<Presence?>] = []
    private var rooms: [String: Room] = [:]
    private var rosters: [String: LiveValue<Roster>] = [:]
    private var lastError: RollcallError?

    init(_ request: Request) throws {
        let tokenFile: String = try request.get("token_file")
        let pingMs: Int? = try request.get("ping_ms")
        client = try RollcallClient(urls: request.get("urls"), options: .init(pingInterval: pingMs.map { .milliseconds($0) })) {
            _ in
            try String(contentsOfFile: tokenFile, encoding: .utf8)
        }
        Task { [errors = client.errors()] in
            for await error in errors { lastError = error }
        }
        client.connect()
    }

    func execute(_ request: Request) async throws -> JSONValue? {
        switch try request.get("op") as String {
        case "view": return try view()
        case "close": client.close()
        case "suspend": client.suspend()
        case "resume": client.resume()
        case "network_changed": client.networkChanged()
        case "set_activity": client.setActivity(try request.get("activity"))
        case "set_meta": client.setSessionMeta(try request.get("meta"))
        case "set_status": try setStatus(request)
        case "watch": watched += (try request.get("users") as [String]).map { client.presence(of: $0) }
        case "join": try replaceRoom(with: client.join(request.get("room"), state: request.get("state")))
        case "observe": try replaceRoom(with: client.observe(request.get("room")))
        case "set_state": try rooms[request.get("room")]?.setState(request.get("state"))
        case "leave": rooms.removeValue(forKey: try request.get("room"))?.leave()
        case "follow": try rosters[request.get("group")] = client.roster(of: request.get("group"))
        case "get_dnd": return try await json(client.fetchDnd())
        case "snooze": return try await json(client.snooze(for: .seconds(request.get("expires_in_s") as Int)))
        case "end_dnd": return try await json(client.endDnd())
        case "set_dnd_schedule":
            guard let schedule: DndSchedule = try request.get("schedule") else {
                return try await json(client.deleteDndSchedule())
            }
            return try await json(client.setDndSchedule(schedule))
        default: throw UnknownRequest()
        }
        return nil
    }

    private func replaceRoom(with room: Room) {
        rooms.updateValue(room, forKey: room.id)?.leave()
    }

    private func setStatus(_ request: Request) throws {
        let (status, text, showOffline): (Status, String?, Bool?) =
            try (request.get("status"), request.get("text"), request.get("show_offline"))
        let clears: Bool? = try request.get("clear_offline_text")
        Task {
            do {
                try await client.setStatus(status, text: text, showOffline: showOffline == true, clearOfflineText: clears == true)
            } catch {
                lastError = error as? RollcallError
            }
        }
    }

    private func view() throws -> JSONValue {
        let presences = (watched.compactMap(\.value) + client.friends.value).map { ($0.user, json($0)) }
        let states = rooms.mapValues { Dictionary($0.snapshot.value.members.map { ($0.user, $0.state) }) { $1 } }
        let statuses = rosters.mapValues { Dictionary($0.value.members.map { ($0.user, $0.status) }) { $1 } }
        return try [
            "state": .string(client.connectionState.value.rawValue),
            "error": .convert((client.closeCause ?? lastError)?.code),
            "my_status": .convert(client.myStatus.value?.status),
            "show_offline": .convert(client.myStatus.value?.showOffline),
            "dnd": client.dnd.value.map(json) ?? .null,
            "presences": .object(JSONObject(presences) { $1 }),
            "rooms": .convert(states),
            "rosters": .convert(statuses),
        ]
    }

    private func json(_ presence: Presence) -> JSONValue {
        [
            "status": .string(presence.status.rawValue), "text": presence.text.map(JSONValue.string) ?? .null,
            "version": .int(presence.version), "stale": .bool(presence.isStale),
        ]
    }

    private func json(_ dnd: Dnd) throws -> JSONValue {
        func milliseconds(_ date: Date?) -> JSONValue {
            date.map { .int(Int64(($0.timeIntervalSince1970 * 1_000).rounded())) } ?? .null
        }
        return [
            "active": .bool(dnd.isActive), "until": milliseconds(dnd.until), "snooze_until": milliseconds(dnd.snoozeUntil),
            "schedule": try .convert(dnd.schedule),
        ]
    }
}
