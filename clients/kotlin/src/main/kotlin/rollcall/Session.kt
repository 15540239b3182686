package rollcall

import kotlinx.coroutines.CoroutineStart
import kotlinx.coroutines.Job
import kotlinx.coroutines.flow.MutableStateFlow
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.launch
import kotlinx.coroutines.sync.Mutex
import kotlinx.coroutines.sync.withLock
import kotlinx.coroutines.withTimeoutOrNull
import kotlinx.serialization.json.JsonObject
import kotlinx.serialization.json.put
import kotlin.math.ceil
import kotlin.time.Duration
import kotlin.time.Duration.Companion.seconds

/** An app has little time before the system freezes it. */
private val SUSPEND_TIMEOUT = 1.seconds

/** What the user reports about themselves: activity, rich presence and the manual status. */
internal class Session(private val connection: Connection) {
    val meta = Synced(EMPTY)
    val manualStatus = MutableStateFlow<ManualStatus?>(null)

    private val activity = Synced(SessionActivity.ACTIVE)
    private var foregroundActivity = SessionActivity.ACTIVE
    private var suspension: Job? = null

    /** The retry of an earlier status must not overwrite a later one. */
    private val settingStatus = Mutex()

    suspend fun run() = connection.onEachLink { link ->
        if (!link.resumed) {
            activity.stored.value = SessionActivity.ACTIVE
            meta.stored.value = EMPTY
        }
        launch { meta.keepInSync(connection::report) { link.socket.request(frame("activity") { put("meta", it) }) } }
        activity.keepInSync(connection::report) { link.socket.request(frame("activity") { put("state", it.name.lowercase()) }) }
    }

    fun setActivity(state: SessionActivity) {
        foregroundActivity = state
        if (suspension == null) activity.wanted.value = state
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

    suspend fun setStatus(status: Status, text: String?, meta: JsonObject, expiresIn: Duration?) = settingStatus.withLock {
        val request = frame("status") {
            put("status", status.name.lowercase())
            put("text", text)
            put("meta", meta)
            // The server accepts only whole seconds.
            expiresIn?.let { put("expires_in_s", ceil(it / 1.seconds).toLong()) }
        }
        connection.withLink { link ->
            val before = manualStatus.value
            retryTransient { link.socket.request(request) }
            // The `setting` frame may come later.
            val expiresAt = expiresIn?.let { System.currentTimeMillis() + it.inWholeMilliseconds }
            manualStatus.compareAndSet(before, ManualStatus(status, text?.ifEmpty { null }, meta, expiresAt))
        }
    }
}
