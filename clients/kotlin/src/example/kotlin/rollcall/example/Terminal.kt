package rollcall.example

import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.cancelChildren
import kotlinx.coroutines.flow.Flow
import kotlinx.coroutines.flow.filterNotNull
import kotlinx.coroutines.flow.launchIn
import kotlinx.coroutines.flow.onEach
import kotlinx.coroutines.launch
import kotlinx.coroutines.runBlocking
import kotlinx.coroutines.withContext
import kotlinx.serialization.json.buildJsonObject
import kotlinx.serialization.json.put
import rollcall.Rollcall
import rollcall.RollcallException
import rollcall.Room
import rollcall.Status

private const val HELP = "Commands: online, away, dnd TEXT, invisible, play GAME, join ROOM, leave ROOM, " +
    "follow GROUP, suspend, resume, quit"

/** Goes online, prints what changes, and reads commands from standard input. */
fun main() = runBlocking {
    val url = System.getenv("ROLLCALL_URL") ?: "http://127.0.0.1:7700"
    val token = System.getenv("ROLLCALL_TOKEN") ?: error("Set ROLLCALL_TOKEN to the output of `rollcall token alice`.")
    println(HELP)
    Rollcall(url, device = "terminal") { token }.use { Terminal(it, this).run() }
    coroutineContext.cancelChildren()
}

private class Terminal(private val rollcall: Rollcall, private val scope: CoroutineScope) {
    private val rooms = mutableMapOf<String, Room>()

    suspend fun run() {
        show(rollcall.connectionState) { "connection: $it" }
        show(rollcall.errors) { "error: ${it.message}" }
        show(rollcall.myStatus.filterNotNull()) { "me: ${it.status} ${it.text.orEmpty()}" }
        show(rollcall.friends) { friends -> "friends: ${friends.map { "${it.user} ${it.status}${if (it.stale) "?" else ""}" }}" }
        rollcall.connect()
        while (true) {
            val line = withContext(Dispatchers.IO) { readlnOrNull() }?.trim()
            if (line == null || line == "quit") return
            scope.launch {
                try {
                    execute(line.substringBefore(' '), line.substringAfter(' ', ""))
                } catch (e: RollcallException) {
                    println("error: ${e.message}")
                }
            }
        }
    }

    private suspend fun execute(command: String, argument: String) {
        when (command) {
            "online", "away", "dnd", "invisible" -> rollcall.setStatus(Status.valueOf(command.uppercase()), argument)

            "play" -> rollcall.setSessionMeta(buildJsonObject { put("game", argument) })

            "join" -> {
                val room = rollcall.join(argument, scope)
                rooms.put(argument, room)?.leave()
                show(room.snapshot) { (status, members) -> "$argument: $status ${members.map { it.user }}" }
            }

            "leave" -> rooms.remove(argument)?.leave()

            "follow" -> show(rollcall.roster(argument, scope)) { "$argument: ${it.status}, ${it.online} online" }

            "suspend" -> rollcall.suspend()

            "resume" -> rollcall.resume()

            else -> println(HELP)
        }
    }

    private fun <T> show(values: Flow<T>, describe: (T) -> String) = values.onEach { println(describe(it)) }.launchIn(scope)
}
