package rollcall

import kotlinx.coroutines.Job
import kotlinx.coroutines.flow.FlowCollector
import kotlinx.coroutines.flow.MutableStateFlow
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.launch
import kotlinx.serialization.Serializable
import kotlinx.serialization.json.put

/** The client's subscription to the roster of one group. */
internal class Group(private val id: String, private val connection: Connection) {
    private val roster = MutableStateFlow(Roster())
    private val members = sortedMapOf<String, Presence>()
    private var isPartial = false
    private var wasMember = false

    /** Whether the server has accepted the current request. Frames before that belong to an earlier subscription. */
    private var isFollowing = false
    private val isDenied get() = roster.value.status in setOf(RosterStatus.REJECTED, RosterStatus.REMOVED)
    private var job: Job? = null

    suspend fun hold(output: FlowCollector<Roster>) {
        if (isDenied) {
            cancel()
            roster.value = Roster()
        }
        if (job?.isActive != true) job = connection.scope.launch { connection.onEachLink { serve(it.socket) } }
        roster.collect(output)
    }

    fun cancel() {
        job?.cancel()
    }

    fun receive(frame: Frame) {
        if (!isFollowing) return
        when (frame) {
            is Frame.Roster -> {
                if (!isPartial) members.clear()
                isPartial = frame.more
                update(frame.presences, frame.online, frame.complete)
            }

            is Frame.GroupChanges -> {
                members -= frame.gone
                update(frame.presences, frame.online, roster.value.complete)
            }

            is Frame.Unfollowed -> deny(RollcallException("forbidden", "The user is no longer a member of group $id."))

            else -> Unit
        }
    }

    private suspend fun serve(socket: Socket) {
        val tokens = connection.tokens
        try {
            while (true) {
                failureOf {
                    // The last known members must not stay visible while a new token is fetched.
                    if (isDenied) {
                        follow(socket)
                    } else {
                        tokens.retryForbidden(socket, {
                            roster.value = Roster()
                        }) { follow(socket) }
                    }
                }?.let(::deny)
                roster.first { isDenied }
                // The groups claim of a new token can make the user a member.
                tokens.awaitNext()
            }
        } finally {
            isFollowing = false
            val last = roster.value
            if (last.status == RosterStatus.FOLLOWING) {
                roster.value = last.copy(status = RosterStatus.RECONNECTING, members = last.members.map { it.copy(stale = true) })
            }
        }
    }

    private suspend fun follow(socket: Socket) = retryTransient({ if (!isDenied) roster.value = roster.value.copy(error = it) }) {
        isPartial = false
        socket.request(frame("follow") { put("group", id) }) {
            isFollowing = true
            wasMember = true
            receive(it)
        }
    }

    private fun update(presences: List<Presence>, online: Int, complete: Boolean) {
        presences.associateByTo(members) { it.user }
        if (!isPartial) roster.value = Roster(RosterStatus.FOLLOWING, members.values.toList(), online, complete)
    }

    private fun deny(error: RollcallException) {
        isFollowing = false
        if (isDenied) return
        val status = if (wasMember && error.code == "forbidden") RosterStatus.REMOVED else RosterStatus.REJECTED
        roster.value = Roster(status, error = error)
        connection.report(error)
    }
}

@Serializable
internal class MemberPage(val presences: List<Presence>, val next: String?)

internal suspend fun Connection.fetchMembers(group: String, statuses: Set<Status>, cursor: String?): MemberPage {
    val response = call("GET") {
        addPathSegments("v1/groups").addPathSegment(group).addPathSegment("members")
        if (statuses.isNotEmpty()) addQueryParameter("status", statuses.joinToString(",").lowercase())
        if (cursor != null) addQueryParameter("cursor", cursor)
    }
    return decode(response)
}
