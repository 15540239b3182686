package rollcall

import kotlinx.coroutines.CoroutineStart
import kotlinx.coroutines.Job
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.launch
import kotlinx.coroutines.withTimeoutOrNull
import kotlinx.serialization.json.put
import kotlin.time.Duration.Companion.seconds

/** An app has little time before the system freezes it. */
private val SUSPEND_TIMEOUT = 1.seconds

/** What the user reports about themselves: activity and rich presence. */
internal class Session(private val connection: Connection, private val status: StatusWriter) {
    val meta = Synced(EMPTY, status)

    private val activity = Synced(SessionActivity.ACTIVE, status)
    private var foregroundActivity = SessionActivity.ACTIVE
    private var suspension: Job? = null

    val isIdle get() = activity.wanted.value == SessionActivity.IDLE
    val isInUse get() = !isIdle || status.isPending

    suspend fun run() = connection.onEachLink { link ->
        if (!link.resumed) {
            activity.stored.value = if (link.requestedIdle) SessionActivity.IDLE else SessionActivity.ACTIVE
            meta.stored.value = EMPTY
        }
        launch { meta.keepInSync(connection::report) { link.socket.request(frame("activity") { put("meta", it) }) } }
        activity.keepInSync(connection::report) { link.socket.request(frame("activity") { put("state", it.name.lowercase()) }) }
    }

    fun setActivity(state: SessionActivity) {
        foregroundActivity = state
        if (suspension == null) activity.wanted.value = state
        if (state == SessionActivity.ACTIVE) onUsed()
    }

    /** An unused client stays disconnected: it would only compete for the user's sessions. */
    fun onDisplaced() {
        if (!isInUse) connection.suspended.value = true
    }

    /** Reconnects after a displacement, unless the app has suspended the client. */
    fun onUsed() {
        if (suspension == null) connection.suspended.value = false
    }

    fun suspend() {
        if (suspension != null) return
        activity.wanted.value = SessionActivity.IDLE
        suspension = connection.scope.launch(start = CoroutineStart.UNDISPATCHED) {
            if (connection.link.value != null) {
                withTimeoutOrNull(SUSPEND_TIMEOUT) { activity.stored.first { it == SessionActivity.IDLE } }
            }
            connection.suspended.value = true
        }
    }

    fun resume() {
        suspension?.cancel()
        suspension = null
        activity.wanted.value = foregroundActivity
        connection.suspended.value = false
    }
}
