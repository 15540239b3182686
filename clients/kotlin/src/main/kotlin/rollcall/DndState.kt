package rollcall

import kotlinx.coroutines.Job
import kotlinx.coroutines.delay
import kotlinx.coroutines.flow.MutableStateFlow
import kotlinx.coroutines.launch
import kotlinx.serialization.json.JsonObject
import kotlin.random.Random

private const val FIRST_PROTOCOL = 8

/** From this version, a frame follows each start and end. */
private const val TRANSITIONS_PROTOCOL = 9

/** Every named time zone is a multiple of this from UTC. */
private const val ZONE_STEP_MS = 900_000L

/** A longer wait is computed again halfway through this time, because clocks change. */
private const val WAIT_MAX_MS = 3_600_000L

/** A new connection gets no frame if the snooze and the schedule are gone. The client asks after this time. */
private const val FRAME_WAIT_MS = 2_000L

/** Spreads the requests of users whose quiet hours start together. It is also the delay of a retry. */
private const val SPREAD_MS = 30_000L

/** Keeps the snooze and the quiet hours current. They end on time even without a connection. */
internal class DndState(private val connection: Connection) {
    val current = MutableStateFlow<Dnd?>(null)

    /** Counts the frames, each of which makes a pending response obsolete. */
    private var epoch = 0
    private var timer: Job? = null
    private var pollsForStarts = false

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
        pollsForStarts = welcome.protocol < TRANSITIONS_PROTOCOL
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
        val now = connection.serverTime
        // A period may have started while this state was in transit.
        val sent = now - FRAME_WAIT_MS
        val polled = dnd.schedule?.takeIf { pollsForStarts }
        val wait = (if (dnd.active) dnd.until?.minus(now) else polled?.untilPossibleStart(sent)) ?: return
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

/** The time until it is a period's `from` in any time zone. A device's own zone data may be old. */
private fun DndSchedule.untilPossibleStart(now: Long): Long? = periods.minOfOrNull { period ->
    val minute = period.from.substringAfter(':').toLongOrNull() ?: 0
    (minute * 60_000 - now).mod(ZONE_STEP_MS)
}
