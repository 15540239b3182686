package rollcall

import kotlinx.coroutines.Job
import kotlinx.coroutines.delay
import kotlinx.coroutines.flow.MutableStateFlow
import kotlinx.coroutines.launch
import kotlinx.serialization.json.JsonObject
import java.util.TimeZone
import kotlin.random.Random

private const val FIRST_PROTOCOL = 8
private const val DAY_MS = 86_400_000L

/** A longer wait is computed again halfway through this time, because clocks change. */
private const val WAIT_MAX_MS = 3_600_000L

/** A new connection gets no frame if the snooze and the schedule are gone. The client asks after this time. */
private const val FRAME_WAIT_MS = 2_000L

/** Spreads the requests of users whose quiet hours start together. It is also the delay of a retry. */
private const val SPREAD_MS = 30_000L

/** Keeps the snooze and the quiet hours current. Frames report only edits, so it follows the passing of time itself. */
internal class DndState(private val connection: Connection) {
    val current = MutableStateFlow<Dnd?>(null)

    /** Counts the frames, each of which makes a pending response obsolete. */
    private var epoch = 0
    private var timer: Job? = null
    private var clockOffset = 0L

    suspend fun call(method: String, path: String = "", body: JsonObject? = null): Dnd {
        val before = epoch
        val known = current.value
        val dnd = decode<Dnd>(connection.call(method, body) { addPathSegments("v1/users/me/dnd$path") })
        // Another response makes only a read obsolete: without a connection, nothing else reports a write.
        if (before == epoch && (method != "GET" || known == current.value)) update(dnd)
        return dnd
    }

    fun onWelcome(welcome: Frame.Welcome) {
        if (welcome.protocol < FIRST_PROTOCOL) return
        welcome.now?.let { clockOffset = it - System.currentTimeMillis() }
        if ((current.value ?: Dnd()) == Dnd()) receive(Dnd()) else restartTimer { refreshIn(FRAME_WAIT_MS) }
    }

    fun receive(dnd: Dnd) {
        epoch++
        update(dnd)
    }

    private fun update(dnd: Dnd) {
        current.value = dnd
        restartTimer { followTime(dnd) }
    }

    private fun restartTimer(block: suspend () -> Unit) {
        timer?.cancel()
        timer = connection.scope.launch { block() }
    }

    private tailrec suspend fun followTime(dnd: Dnd) {
        val now = System.currentTimeMillis() + clockOffset
        // A period may have started while this state was in transit.
        val sent = now - FRAME_WAIT_MS
        val wait = (if (dnd.active) dnd.until?.minus(now) else dnd.schedule?.untilNextStart(sent)) ?: return
        if (wait > WAIT_MAX_MS) {
            delay(WAIT_MAX_MS / 2)
            return followTime(dnd)
        }
        delay(wait)
        if (dnd.active) update(Dnd(schedule = dnd.schedule)) else refreshIn(Random.nextLong(SPREAD_MS))
    }

    /** Without a connection it does nothing: the next one brings the state. */
    private suspend fun refreshIn(ms: Long) {
        delay(ms)
        while (connection.link.value != null && failureOf { call("GET") } != null) delay(SPREAD_MS)
    }
}

/** The time until the next `from` on any day. The server decides whether a period starts then. */
private fun DndSchedule.untilNextStart(now: Long): Long? {
    val zone = TimeZone.getTimeZone(timeZone)
    // An unknown name yields GMT.
    if (zone.id != timeZone) return WAIT_MAX_MS
    // The clocks may just have jumped over a `from`, so the offset of an hour ago counts too.
    val offsets = listOf(zone.getOffset(now), zone.getOffset(now - WAIT_MAX_MS))
    return periods.minOfOrNull { period ->
        val minutes = period.from.split(':').fold(0L) { sum, part -> sum * 60 + (part.toLongOrNull() ?: 0) }
        offsets.minOf { (minutes * 60_000 - now - it).mod(DAY_MS) }
    }
}
