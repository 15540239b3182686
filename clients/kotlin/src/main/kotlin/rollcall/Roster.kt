package rollcall

/** The members of a group who are not offline. */
public data class Roster(
    val status: RosterStatus = RosterStatus.LOADING,
    /** Sorted by ID, and including the user. */
    val members: List<Presence> = emptyList(),
    val online: Int = 0,
    /** False while too many members are online for the server to send them. Use [Rollcall.groupMembers] then. */
    val complete: Boolean = true,
    /** Why the roster is rejected or removed, or why the request is being retried. */
    val error: RollcallException? = null,
)

/** After [REJECTED] and [REMOVED], the client tries again with each new token, connection or call of [Rollcall.roster]. */
public enum class RosterStatus {
    LOADING,
    FOLLOWING,

    /** The members are the last known ones, marked as stale. */
    RECONNECTING,
    REJECTED,

    /** The user is no longer a member. */
    REMOVED,

    /** The scope has ended, or the client is closed. This is final. */
    UNFOLLOWED,
}
