package rollcall

import kotlinx.coroutines.CompletableDeferred
import kotlinx.coroutines.Job
import kotlinx.coroutines.delay
import kotlinx.coroutines.flow.MutableStateFlow
import kotlinx.coroutines.flow.filterNotNull
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.flow.getAndUpdate
import kotlinx.coroutines.flow.update
import kotlinx.coroutines.flow.updateAndGet
import kotlinx.coroutines.launch
import kotlinx.coroutines.plus
import kotlinx.coroutines.withTimeoutOrNull
import kotlinx.serialization.json.JsonObject
import kotlinx.serialization.json.put
import java.util.logging.Logger
import kotlin.math.ceil
import kotlin.time.Duration
import kotlin.time.Duration.Companion.seconds

/** How long a status is still sent after the client has closed: long enough for a failover. */
private val FLUSH_TIMEOUT = 10.seconds

/** Leaves time to try other nodes. */
private val FLUSH_ATTEMPT_TIMEOUT = 3.seconds
private val FLUSH_RETRY_DELAY = 0.5.seconds

/** The server accepts only whole seconds. */
internal val Duration.secondsRoundedUp: Long get() = ceil(this / 1.seconds).toLong()

/** Sets the manual status. Of several waiting calls, only the newest is sent, and all share its success. */
internal class StatusWriter(private val connection: Connection, private val closedError: () -> RollcallException) {
    private class Write(val value: ManualStatus, val expiresIn: Duration?) {
        val result = CompletableDeferred<RollcallException?>()
        val hides = value.status == Status.INVISIBLE

        @Volatile var isAwaited = true
        val request = frame("status") {
            put("status", value.status.name.lowercase())
            put("text", value.text)
            put("meta", value.meta)
            // Older nodes reject the field, even if it is false.
            if (value.showOffline) put("show_offline", true)
            expiresIn?.let { put("expires_in_s", it.secondsRoundedUp) }
        }
    }

    val current = MutableStateFlow<ManualStatus?>(null)

    /** Oldest first, or null once the client is closed. Callers add to it on their own thread, so that [close] misses none. */
    private val pending = MutableStateFlow<List<Write>?>(emptyList())

    /** Canceling it does not withdraw the status: an app's scope often ends just before [close]. */
    suspend fun set(value: ManualStatus, expiresIn: Duration?) {
        val write = Write(value, expiresIn)
        pending.updateAndGet { it?.withoutAbandoned()?.plus(write) } ?: throw closedError()
        try {
            write.result.await()?.let { throw it }
        } finally {
            write.isAwaited = false
        }
    }

    /** Keeps the first `invisible`, because the newer status may be rejected. */
    private fun List<Write>.withoutAbandoned(): List<Write> {
        val hiding = find { it.hides }
        return filter { it.isAwaited || it === hiding }
    }

    /** Holds back what others would see until a pending `invisible` is confirmed. */
    suspend fun awaitInvisible() {
        pending.filterNotNull().first { writes -> writes.none { it.hides } }
    }

    suspend fun run() = connection.onEachLink { link ->
        while (true) send(link.socket, pending.filterNotNull().first { it.isNotEmpty() })
    }

    private suspend fun send(socket: Socket, writes: List<Write>) {
        val newest = writes.last()
        val before = current.value
        val error = failureOf { socket.request(newest.request) }
        if (error == null) {
            // The `setting` frame may come later.
            val expiresAt = newest.expiresIn?.let { System.currentTimeMillis() + it.inWholeMilliseconds }
            current.compareAndSet(before, newest.value.copy(expiresAt = expiresAt))
            complete(writes, null)
        } else if (error.retryAfter == null) {
            complete(listOf(newest), error)
        } else {
            withTimeoutOrNull(error.retryAfter) { pending.first { it?.lastOrNull() !== newest } }
        }
    }

    private fun complete(writes: List<Write>, error: RollcallException?) {
        pending.update { it?.minus(writes.toSet()) }
        writes.forEach { it.result.complete(error) }
    }

    /** Fails the waiting calls with [cause]. Without one, sends the newest over HTTP, which opens no session. */
    fun close(cause: RollcallException?) {
        val writes = pending.getAndUpdate { null }.orEmpty()
        if (cause != null || writes.isEmpty()) return complete(writes, cause)
        val request = writes.last().request
        // An older status may be in flight on the socket, and must not take effect last.
        failureOf { connection.link.value?.socket?.send(request) }
        (connection.scope + Job()).launch {
            val error = failureOf { withTimeoutOrNull(FLUSH_TIMEOUT) { flushNewestValid(writes) } ?: notFlushed() }
            complete(writes, error?.also(::logFailure))
        }
    }

    /** Falls back to an earlier `invisible` if the newest is rejected. */
    private suspend fun flushNewestValid(writes: List<Write>) {
        val error = failureOf { flush(JsonObject(writes.last().request - "type")) } ?: return
        val earlier = writes.dropLast(1).dropLastWhile { !it.hides }.ifEmpty { throw error }
        complete(writes.drop(earlier.size), error.also(::logFailure))
        flushNewestValid(earlier)
    }

    private fun logFailure(error: RollcallException) =
        Logger.getLogger("rollcall").warning("Cannot set the last status. ${error.code}: ${error.message}")

    private suspend fun flush(body: JsonObject) {
        // The app's callback may already return the next user's token.
        val token = connection.tokens.held ?: notFlushed()
        while (true) {
            val error = failureOf { write(token, body) } ?: return
            if (error.code !in setOf("unreachable", "unavailable", "rate_limited")) throw error
            connection.failOver()
            delay(FLUSH_RETRY_DELAY)
        }
    }

    private suspend fun write(token: String, body: JsonObject) {
        suspend fun put(path: String, content: JsonObject) = withTimeoutOrNull(FLUSH_ATTEMPT_TIMEOUT) {
            connection.call("PUT", content, token) {
                addPathSegments("v1/users").addPathSegment(connection.tokens.user ?: "me").addPathSegments(path)
            }
        } ?: throw RollcallException("unreachable", "The server did not respond in time.")
        // The heartbeat of an unknown session changes nothing, and fails with `revoked` if the user was deleted.
        failureOf { put("sessions/deletion-check", EMPTY) }?.let { if (it.code != "unknown_session") throw it }
        put("status", body)
    }

    private fun notFlushed(): Nothing =
        throw RollcallException("closed", "The client was closed before the server confirmed the status. Set it again.")
}
