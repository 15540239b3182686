package rollcall

import kotlinx.coroutines.Job
import kotlinx.coroutines.currentCoroutineContext
import kotlinx.coroutines.flow.MutableStateFlow
import kotlinx.coroutines.flow.first
import kotlinx.coroutines.job

/** Lets handles that were rejected with `limit_exceeded` wait until the client has left a room. */
internal class Vacancies {
    val count = MutableStateFlow(0L)

    private val waitingJoins = mutableMapOf<Job, String>()

    fun add() {
        count.value++
    }

    suspend fun await(room: String, role: Role, since: Long) {
        val job = currentCoroutineContext().job
        if (role.isMember) waitingJoins[job] = room
        try {
            count.first { it != since }
        } finally {
            waitingJoins -= job
        }
    }

    /** An app that joins again by itself may never release the rejected handles, which would keep the user in the room. */
    fun cancelJoins(room: String) = waitingJoins.filterValues { it == room }.keys.forEach { it.cancel() }
}
