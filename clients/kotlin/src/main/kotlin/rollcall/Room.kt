package rollcall

import kotlinx.coroutines.Job
import kotlinx.coroutines.flow.StateFlow
import kotlinx.coroutines.flow.asStateFlow
import kotlinx.serialization.SerialName
import kotlinx.serialization.Serializable
import kotlinx.serialization.json.JsonObject

/** One caller's handle on a room. The client stays in the room until all handles from [Rollcall.join] have left. */
public class Room internal constructor(
    public val id: String,
    private val flows: RoomFlows,
    private val job: Job,
    private val post: (Membership.() -> Unit) -> Unit,
) {
    public val snapshot: StateFlow<RoomSnapshot> = flows.snapshot.asStateFlow()

    /** The listed members, grouped by user, in the order of each user's first member. */
    public val users: StateFlow<List<RoomUser>> = flows.users.asStateFlow()

    /** [users] without this client's user, on any device. */
    public val others: StateFlow<List<RoomUser>> = flows.others.asStateFlow()

    /** The IDs of the [others] who are typing. One that sends no update for 10 s is dropped. */
    public val typing: StateFlow<List<String>> = flows.typing.asStateFlow()

    /** Replaces this member's state, of up to 1,024 bytes. Call it as often as you like: only the latest is sent. */
    public fun setState(state: JsonObject) {
        flows.state = state
        ifHeld { this.state.wanted.value = state }
    }

    /** Call it at every edit. Others see the user [typing] until 5 s after the last one. The rest of the state is unchanged. */
    public fun keystroke(): Unit = ifHeld { typingSender.keystroke(flows) }

    /** Call it when the message is sent or discarded. */
    public fun stopTyping(): Unit = ifHeld { typingSender.stop() }

    /** Releases this handle before its scope ends. */
    public fun leave(): Unit = job.cancel()

    private fun ifHeld(action: Membership.() -> Unit) {
        if (job.isActive) post(action)
    }
}

/** A user in a room, with one member for each tab or device. */
public data class RoomUser(val user: String, val members: List<Member>)

public data class RoomSnapshot(
    val status: RoomStatus = RoomStatus.JOINING,
    /** The listed members, in the order in which they joined. */
    val members: List<Member> = emptyList(),
    /** The number of listed and counted members. */
    val total: Int = 0,
    /** This session's member ID, if it is listed. */
    val me: String? = null,
    /** Why the membership has ended, or why the join is being retried. */
    val error: RollcallException? = null,
)

/**
 * [REJECTED], [REMOVED] and [LEFT] are final. Call [Rollcall.join] to try again.
 *
 * The exception is a rejection with `limit_exceeded`: the handle joins again when the client leaves another room.
 */
public enum class RoomStatus(internal val isFinal: Boolean = false) {
    JOINING,

    /** The members are current, also in an observed room. */
    JOINED,

    /** The members are the last known ones. The client rejoins automatically. */
    RECONNECTING,
    REJECTED(isFinal = true),
    REMOVED(isFinal = true),
    LEFT(isFinal = true),
}

/** One session in a room. A user with two devices is two members. */
@Serializable
public data class Member(
    @SerialName("member") val id: String,
    val user: String,
    val device: String,
    val state: JsonObject,
    /** When the member joined, in Unix milliseconds. */
    val since: Long,
)
