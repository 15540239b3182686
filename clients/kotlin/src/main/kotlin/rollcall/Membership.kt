package rollcall

import kotlinx.coroutines.CoroutineStart
import kotlinx.coroutines.flow.MutableStateFlow
import kotlinx.coroutines.flow.collectLatest
import kotlinx.coroutines.flow.distinctUntilChanged
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.flow.map
import kotlinx.coroutines.flow.onEach
import kotlinx.coroutines.flow.update
import kotlinx.coroutines.launch
import kotlinx.coroutines.sync.Mutex
import kotlinx.coroutines.sync.withLock
import kotlinx.serialization.json.JsonObject
import kotlinx.serialization.json.JsonObjectBuilder
import kotlinx.serialization.json.put

/** The client's membership in one room. All rooms share the [rejoining] lock, and so the request for a new token. */
internal class Membership(
    private val id: String,
    private val connection: Connection,
    private val rejoining: Mutex,
    private val statusWriter: StatusWriter,
) {
    val state = Synced(EMPTY, statusWriter)

    private val snapshot = MutableStateFlow(RoomSnapshot())
    private val listedHandles = MutableStateFlow(0)
    private var handles = 0
    private val members = mutableMapOf<String, Member>()
    private var isPartial = false

    /** Whether the server has accepted the current join. Frames before that are about an earlier membership. */
    private var isJoined = false

    private val job = connection.scope.launch(start = CoroutineStart.LAZY) {
        failureOf { connection.onEachLink { serve(it) } }?.let { end(RoomStatus.REJECTED, it) }
    }

    /** Updates one handle until the membership ends. */
    suspend fun hold(output: MutableStateFlow<RoomSnapshot>, initial: JsonObject?, listed: Boolean) {
        if (initial != null) state.wanted.value = initial
        if (handles++ == 0) state.accepted = state.wanted.value
        if (listed) listedHandles.value++
        job.start()
        try {
            snapshot.onEach { output.value = it }.first { it.status.isFinal }
        } finally {
            handles--
            if (listed) listedHandles.value--
        }
    }

    fun cancel(): Unit = job.cancel()

    fun receive(frame: Frame) {
        if (!isJoined) return
        when (frame) {
            is Frame.Members -> {
                if (!isPartial) members.clear()
                isPartial = frame.more
                frame.members.associateByTo(members) { it.id }
                if (!isPartial) publish(frame.total, frame.me)
            }

            is Frame.RoomChanges -> {
                members -= frame.left
                for ((member, state) in frame.changed) members[member]?.let { members[member] = it.copy(state = state) }
                frame.joined.associateByTo(members) { it.id }
                publish(frame.total, snapshot.value.me)
            }

            is Frame.Removed -> {
                val message = "The user was removed from room $id, or the token does not permit it."
                end(RoomStatus.REMOVED, RollcallException("forbidden", message))
            }

            else -> Unit
        }
    }

    private suspend fun serve(link: Link) {
        // Access may have been revoked since the last join, so a rejoin needs a new token.
        if (snapshot.value.status == RoomStatus.RECONNECTING) {
            rejoining.withLock {
                retryWithBackoff(connection::report) { connection.tokens.refresh(link.socket, fresh = false, link.tokenSerial) }
            }
        }
        try {
            listedHandles.map { it > 0 }.distinctUntilChanged().collectLatest { listed ->
                connection.tokens.retryForbidden(link.socket) {
                    retryTransient({ error -> snapshot.update { it.copy(error = error) } }) { join(link.socket, listed) }
                }
                state.keepInSync(connection::report) { link.socket.request(stateFrame("state", it)) }
            }
        } finally {
            isJoined = false
            snapshot.update { if (it.status == RoomStatus.JOINED) it.copy(status = RoomStatus.RECONNECTING) else it }
        }
    }

    private suspend fun join(socket: Socket, listed: Boolean) {
        statusWriter.awaitInvisible()
        isJoined = false
        isPartial = false
        val sent = state.wanted.value
        val error = failureOf {
            socket.request(stateFrame("join", sent) { put("listed", listed) }) {
                isJoined = true
                state.accepted = sent
                state.stored.value = sent
                receive(it)
            }
        } ?: return
        // Neither an invalid state that was set without a connection nor a full list may remove a member from the room.
        val isBadState = error.code == "invalid_request" && (sent != state.accepted || sent != state.wanted.value)
        val isListFull = error.code == "limit_exceeded" && listed && handles > listedHandles.value
        if (!isBadState && !isListFull) throw error
        if (isBadState) state.wanted.compareAndSet(sent, state.accepted)
        connection.report(error)
        join(socket, listed && !isListFull)
    }

    private fun stateFrame(type: String, state: JsonObject, fields: JsonObjectBuilder.() -> Unit = {}) = frame(type) {
        put("room", id)
        put("state", state)
        fields()
    }

    private fun publish(total: Int, me: String?) {
        snapshot.value = RoomSnapshot(RoomStatus.JOINED, members.values.sortedWith(compareBy({ it.since }, { it.id })), total, me)
    }

    private fun end(status: RoomStatus, error: RollcallException) {
        isJoined = false
        snapshot.value = RoomSnapshot(status, error = error)
        connection.report(error)
    }
}
