package rollcall

import kotlin.time.Duration

/** Allows for latency, and for the difference between the clocks of two nodes. */
private const val EXPIRY_TOLERANCE_MS = 1_000L

/** Limits the unconfirmed writes that are remembered during an outage. */
private const val SENT_MAX = 16

/** Detects that the user has chosen a status elsewhere since a write was made. It is thread-safe. */
internal class StatusConflicts(private val serverTime: () -> Long) {
    /** Counts the changes that were neither an expiry nor this client's write. */
    @Volatile var choices = 0L
        private set

    @Volatile private var last: ManualStatus? = null

    /** Writes that may have taken effect, and that the server has not reported back. Oldest first. */
    private var sent = emptyList<StatusWrite>()

    /** Whether [write] must wait for the server's current status. */
    fun appliesTo(write: StatusWrite) = !write.isAlwaysSent && last != null

    /** Whether [value] sets the expiry or the text of a user who is invisible, and whom no own write is about to show. */
    @Synchronized
    fun isEdit(value: ManualStatus, expiresIn: Duration?, waiting: List<StatusWrite>) = last?.status == Status.INVISIBLE &&
        (expiresIn != null || (value.text != null && value.text != last?.text)) &&
        (waiting + sent).all { it.hides || it.result.isCompleted }

    @Synchronized
    fun check(write: StatusWrite) {
        if (!write.isAlwaysSent && write.choicesSeen != choices) {
            throw RollcallException("conflict", "The status was changed elsewhere while this one waited. Set it again.")
        }
    }

    @Synchronized
    fun onSent(write: StatusWrite) {
        sent = (sent - write + write).takeLast(SENT_MAX)
    }

    @Synchronized
    fun onRejected(write: StatusWrite) {
        sent = sent - write
    }

    /** [assumed] stands in for a `setting` frame that has not arrived yet. */
    @Synchronized
    fun onConfirmed(write: StatusWrite, assumed: ManualStatus?) {
        sent = sent.filter { it === write }
        last = assumed ?: last
    }

    @Synchronized
    fun receive(status: ManualStatus) {
        val before = last
        last = status
        if (before == null || before == status) return
        val own = sent.indexOfLast { it.produces(status) }
        if (own >= 0) {
            sent[own].choicesSeen = choices
            sent = sent.drop(own + 1)
        } else {
            sent = sent.filterNot { it.result.isCompleted }
            if (!isExpiry(before, status)) choices++
        }
    }

    private fun isExpiry(before: ManualStatus, after: ManualStatus) =
        after == ManualStatus(Status.ONLINE) && before.expiresAt != null && before.expiresAt <= serverTime() + EXPIRY_TOLERANCE_MS
}
