package rollcall

import kotlinx.coroutines.delay
import kotlin.math.pow
import kotlin.random.Random
import kotlin.time.Duration
import kotlin.time.Duration.Companion.seconds

internal val FIRST_BACKOFF = 5.seconds
private val MAX_BACKOFF = 60.seconds

/** A random wait whose upper limit doubles with each failure, as the protocol requires. */
internal fun backoff(failures: Int, first: Duration = FIRST_BACKOFF) =
    minOf(first * 2.0.pow(failures), MAX_BACKOFF) * Random.nextDouble()

/** Runs [block] and returns its failure. Unlike `runCatching`, it does not swallow cancellation. */
internal inline fun failureOf(block: () -> Unit): RollcallException? = try {
    block()
    null
} catch (e: RollcallException) {
    e
}

/** Repeats [block] for as long as the server asks for a retry. */
internal suspend fun retryTransient(onRetry: (RollcallException) -> Unit = {}, block: suspend () -> Unit) {
    while (true) {
        val error = failureOf { block() } ?: return
        val wait = error.retryAfter ?: throw error
        onRetry(error)
        delay(wait)
    }
}

/** Repeats [block] until it succeeds. */
internal suspend fun retryWithBackoff(onRetry: (RollcallException) -> Unit, block: suspend () -> Unit) {
    var failures = 0
    while (true) {
        val error = failureOf { block() } ?: return
        onRetry(error)
        delay(error.retryAfter ?: backoff(failures++))
    }
}

/** Sends [users] in batches. One invalid ID fails its whole batch, which is then bisected to isolate it. */
internal suspend fun inBatches(
    users: Collection<String>,
    onInvalid: (String, RollcallException) -> Unit,
    size: Int = BATCH_MAX_USERS,
    send: suspend (List<String>) -> Unit,
) {
    for (batch in users.chunked(size)) {
        val error = failureOf { send(batch) } ?: continue
        if (error.code != "invalid_request") throw error
        if (batch.size == 1) onInvalid(batch.single(), error) else inBatches(batch, onInvalid, (batch.size + 1) / 2, send)
    }
}
