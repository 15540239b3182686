package rollcall.conformance

import kotlinx.coroutines.CoroutineScope
import kotlinx.coroutines.CoroutineStart
import kotlinx.coroutines.Dispatchers
import kotlinx.coroutines.flow.StateFlow
import kotlinx.coroutines.launch
import kotlinx.coroutines.runBlocking
import kotlinx.coroutines.withContext
import kotlinx.serialization.json.Json
import kotlinx.serialization.json.JsonNull
import kotlinx.serialization.json.JsonObject
import kotlinx.serialization.json.JsonObjectBuilder
import kotlinx.serialization.json.buildJsonObject
import kotlinx.serialization.json.decodeFromJsonElement
import kotlinx.serialization.json.encodeToJsonElement
import kotlinx.serialization.json.jsonObject
import kotlinx.serialization.json.put
import rollcall.DndSchedule
import rollcall.Presence
import rollcall.Rollcall
import rollcall.RollcallException
import rollcall.Room
import rollcall.Roster
import rollcall.SessionActivity
import java.io.File
import kotlin.system.exitProcess
import kotlin.time.Duration.Companion.milliseconds
import kotlin.time.Duration.Companion.seconds

private val json = Json { encodeDefaults = true }

/** Implements the adapter protocol of clients/conformance. */
fun main(): Unit = runBlocking {
    val apps = mutableMapOf<String, App>()
    while (true) {
        val request = json.parseToJsonElement(withContext(Dispatchers.IO) { readlnOrNull() } ?: exitProcess(0)).jsonObject
        launch(start = CoroutineStart.UNDISPATCHED) { println(respond(request, apps, this@runBlocking)) }
    }
}

private suspend fun respond(request: JsonObject, apps: MutableMap<String, App>, scope: CoroutineScope) = buildJsonObject {
    put("id", request.getValue("id"))
    val name = request.field<String>("client")
    try {
        when (request.field<String>("op")) {
            "hello" -> Unit
            "connect" -> apps[name] = App(request, scope)
            "view" -> put("result", apps.getValue(name).view())
            "get_dnd", "snooze", "set_dnd_schedule", "end_dnd" -> encode("result", apps.getValue(name).callDnd(request))
            else -> apps[name]?.execute(request)
        }
    } catch (e: RollcallException) {
        put("error", e.code)
    }
}

private inline fun <reified T> JsonObjectBuilder.encode(name: String, value: T) = put(name, json.encodeToJsonElement(value))

private inline fun <reified T> JsonObject.field(name: String): T = json.decodeFromJsonElement(get(name) ?: JsonNull)

private class App(options: JsonObject, private val scope: CoroutineScope) {
    private val watched = mutableListOf<StateFlow<Presence?>>()
    private val rooms = mutableMapOf<String, Room>()
    private val rosters = mutableMapOf<String, StateFlow<Roster>>()
    private var error: RollcallException? = null
    private val rollcall =
        Rollcall(*options.field<Array<String>>("urls"), pingInterval = options.field<Long?>("ping_ms")?.milliseconds) {
            File(options.field<String>("token_file")).readText()
        }

    init {
        scope.launch(start = CoroutineStart.UNDISPATCHED) { rollcall.errors.collect { error = it } }
        rollcall.connect()
    }

    fun execute(request: JsonObject): Unit = with(request) {
        when (val op = field<String>("op")) {
            "close" -> rollcall.close()
            "suspend" -> rollcall.suspend()
            "resume" -> rollcall.resume()
            "network_changed" -> rollcall.networkChanged()
            "set_activity" -> rollcall.setActivity(SessionActivity.valueOf(field<String>("activity").uppercase()))
            "set_meta" -> rollcall.setSessionMeta(field("meta"))
            "set_status" -> scope.launch(start = CoroutineStart.UNDISPATCHED) { setStatus(request) }
            "watch" -> field<List<String>>("users").mapTo(watched) { rollcall.presence(it, scope) }
            "join" -> rooms.put(field("room"), rollcall.join(field("room"), scope, field<JsonObject?>("state")))?.leave()
            "observe" -> rooms.put(field("room"), rollcall.observe(field("room"), scope))?.leave()
            "set_state" -> rooms.getValue(field("room")).setState(field("state"))
            "leave" -> rooms.remove(field<String>("room"))?.leave()
            "follow" -> rosters[field("group")] = rollcall.roster(field("group"), scope)
            else -> error("Unknown op: $op")
        }
    }

    suspend fun callDnd(request: JsonObject) = when (request.field<String>("op")) {
        "get_dnd" -> rollcall.fetchDnd()
        "snooze" -> rollcall.snooze(request.field<Long>("expires_in_s").seconds)
        "end_dnd" -> rollcall.endDnd()
        else -> request.field<DndSchedule?>("schedule")?.let { rollcall.setDndSchedule(it) } ?: rollcall.deleteDndSchedule()
    }

    fun view() = buildJsonObject {
        put("state", rollcall.connectionState.value.name.lowercase())
        put("error", (rollcall.closeCause ?: error)?.code)
        encode("my_status", rollcall.myStatus.value?.status)
        encode("show_offline", rollcall.myStatus.value?.showOffline)
        encode("dnd", rollcall.dnd.value)
        encode("presences", (watched.mapNotNull { it.value } + rollcall.friends.value).associateBy { it.user })
        encode("rooms", rooms.mapValues { (_, room) -> room.snapshot.value.members.associate { it.user to it.state } })
        encode("rosters", rosters.mapValues { (_, roster) -> roster.value.members.associate { it.user to it.status } })
    }

    private suspend fun setStatus(request: JsonObject) = try {
        val showOffline = request.field<Boolean?>("show_offline") == true
        val clears = request.field<Boolean?>("clear_offline_text") == true
        rollcall.setStatus(request.field("status"), request.field("text"), showOffline = showOffline, clearOfflineText = clears)
    } catch (e: RollcallException) {
        error = e
    }
}
