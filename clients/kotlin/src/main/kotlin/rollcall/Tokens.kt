package rollcall

import kotlinx.coroutines.CoroutineDispatcher
import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.async
import kotlinx.coroutines.currentCoroutineContext
import kotlinx.coroutines.ensureActive
import kotlinx.coroutines.flow.MutableStateFlow
import kotlinx.coroutines.flow.drop
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.sync.Mutex
import kotlinx.coroutines.sync.withLock
import kotlinx.coroutines.withTimeout
import kotlinx.coroutines.withTimeoutOrNull
import kotlinx.serialization.Serializable
import kotlinx.serialization.json.put
import okio.ByteString.Companion.decodeBase64
import kotlin.time.Duration
import kotlin.time.Duration.Companion.milliseconds
import kotlin.time.Duration.Companion.seconds

/** What the client needs a token for. */
public data class TokenRequest(
    /** The rooms that the client is in or wants to join. Your backend decides which of them the token permits. */
    val rooms: Set<String>,
    /** A cached token will not do: the last one was rejected or may be revoked, or the app has called [Rollcall.refreshToken]. */
    val fresh: Boolean,
)

/** A call of `getToken` that hangs must not block all later ones. */
private val FETCH_TIMEOUT = 20.seconds

/** Limits consecutive fetches when rooms keep being added during a fetch. */
private const val FETCHES_MAX = 3

/** A token is renewed this long before it expires, or after four fifths of its remaining time if that is later. */
private val RENEWAL_MARGIN = 60.seconds

/** A token that is valid for this long will do for a handshake, because it can be renewed on the socket. */
private val HANDSHAKE_MARGIN = 5.seconds

private val JWT = Regex("[A-Za-z0-9_.-]+")

@Serializable
private class Claims(val iss: String? = null, val sub: String? = null, val exp: Double? = null)

private class Token(val jwt: String, val request: TokenRequest, val serial: Long) {
    /** Unverified, and empty if they cannot be read. */
    val claims = runCatching { decode<Claims>(jwt.split('.')[1].decodeBase64()?.utf8().orEmpty()) }.getOrDefault(Claims())
    val timeLeft get() = (claims.exp ?: 0.0).seconds - System.currentTimeMillis().milliseconds
}

/** Fetches tokens from the app, renews them on an open socket, and checks that they are all for one user. */
internal class Tokens(
    private val getToken: suspend (TokenRequest) -> String,
    private val dispatcher: CoroutineDispatcher,
    private val rooms: () -> Set<String>,
    private val closeClient: (RollcallException) -> Unit,
) {
    /** The number of fetches that have started. Pass it to [refresh] later to demand a token from after this moment. */
    var serial = 0L
        private set
    var user: String? = null
        private set

    private val current = MutableStateFlow<Token?>(null)
    private var userClaims = Claims()
    private var wasRejected = false

    /** Refreshes run one at a time, so that an older token never replaces a newer one. */
    private val refreshing = Mutex()

    val held get() = current.value?.jwt

    suspend fun forHandshake(fresh: Boolean) =
        (if (fresh) fetch(true) else reuseOrFetch(HANDSHAKE_MARGIN)).also { current.value = it }.jwt

    suspend fun forHttp() = reuseOrFetch(RENEWAL_MARGIN / 2).jwt

    fun onRejected() {
        wasRejected = true
    }

    fun onWelcome(welcomed: String) {
        if (user != null && user != welcomed) userChanged()
        user = welcomed
        current.value?.let { userClaims = it.claims }
        wasRejected = false
    }

    suspend fun awaitNext() {
        current.drop(1).first()
    }

    /** Makes [socket] use a token that was fetched after [since]. Concurrent callers share one. */
    suspend fun refresh(socket: Socket, fresh: Boolean, since: Long = serial): Unit = refreshing.withLock {
        if (current.value?.let { it.serial > since && (it.request.fresh || !fresh) } == true) return
        var token = fetch(fresh)
        // The server would remove the client from a room that was joined meanwhile, if this token lacks it.
        repeat(FETCHES_MAX - 1) { if (!token.request.rooms.containsAll(rooms())) token = fetch(fresh) }
        val error = failureOf { retryTransient { socket.request(frame("token") { put("token", token.jwt) }) } }
        wasRejected = error != null
        if (error?.code == "forbidden" && token.claims.run { iss != userClaims.iss || sub != userClaims.sub }) userChanged()
        if (error != null) throw error
        current.value = token
    }

    /** Runs [block], and after `forbidden` once more with a new token: the claims may be older than the permission. */
    suspend fun retryForbidden(socket: Socket, onForbidden: () -> Unit = {}, block: suspend () -> Unit) {
        val since = serial
        val error = failureOf { block() } ?: return
        if (error.code != "forbidden") throw error
        onForbidden()
        failureOf { refresh(socket, fresh = true, since) }?.let { throw error.apply { addSuppressed(it) } }
        block()
    }

    suspend fun keepRenewing(socket: Socket, report: (RollcallException) -> Unit) {
        while (true) {
            // An accepted token that looks expired means a wrong clock. The server announces the real expiry.
            val left = current.value?.timeLeft?.takeIf { it.isPositive() } ?: Duration.INFINITE
            val wait = maxOf(1.seconds, left - minOf(RENEWAL_MARGIN, left / 5))
            if (withTimeoutOrNull(wait) { awaitNext() } == null) failureOf { refresh(socket, fresh = false) }?.let(report)
        }
    }

    private suspend fun reuseOrFetch(margin: Duration) =
        current.value?.takeIf { !wasRejected && it.timeLeft > margin } ?: fetch(false)

    private suspend fun fetch(fresh: Boolean): Token {
        val request = TokenRequest(rooms(), fresh || wasRejected)
        val serial = ++serial
        // Not a child: a callback that blocks its thread must not delay the timeout, `suspend()` or `close()`.
        val result = CoroutineScope(dispatcher).async { getToken(request) }
        val jwt = try {
            withTimeout(FETCH_TIMEOUT) { result.await() }.trim()
        } catch (e: Exception) {
            result.cancel()
            currentCoroutineContext().ensureActive()
            throw RollcallException("token_unavailable", "getToken failed: $e", cause = e)
        }
        if (!JWT.matches(jwt)) throw RollcallException("token_unavailable", "getToken did not return a JWT. Check your backend.")
        return Token(jwt, request, serial).also { checkUser(it.claims) }
    }

    private fun checkUser(claims: Claims) {
        // What the app has set before the first connection belongs to the user of the first token.
        if (user == null && userClaims.sub == null) userClaims = claims
        val sub = userClaims.sub ?: return
        // The server can add a prefix that depends on the issuer, or take the ID from another claim. Then only it can tell.
        val isComparable = user?.let { claims.iss == userClaims.iss && it.endsWith(sub) } ?: true
        if (isComparable && claims.sub != null && claims.sub != sub) userChanged()
    }

    private fun userChanged(): Nothing {
        val message = "getToken returned another user's token, so the client has closed. Create one client per user."
        throw RollcallException("user_changed", message).also(closeClient)
    }
}
