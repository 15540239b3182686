package rollcall

import kotlinx.coroutines.flow.MutableStateFlow
import kotlinx.coroutines.flow.update
import kotlinx.serialization.json.JsonObject

/** The writable side of one [Room] handle. [state] is the last one that the handle has set. */
internal class RoomFlows(@Volatile var state: JsonObject?) {
    val snapshot = MutableStateFlow(RoomSnapshot())
    val users = MutableStateFlow(emptyList<RoomUser>())
    val others = MutableStateFlow(emptyList<RoomUser>())
    val typing = MutableStateFlow(emptyList<String>())

    val isAtLimit get() = snapshot.value.isAtLimit

    fun end(last: RoomSnapshot = RoomSnapshot(RoomStatus.LEFT)) {
        users.value = emptyList()
        others.value = emptyList()
        typing.value = emptyList()
        snapshot.update { if (it.status.isFinal) it else last }
    }
}

/** Whether the join is repeated when the client leaves another room. */
internal val RoomSnapshot.isAtLimit get() = status == RoomStatus.REJECTED && error?.code == "limit_exceeded"
