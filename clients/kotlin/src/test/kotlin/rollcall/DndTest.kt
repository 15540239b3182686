package rollcall

import kotlin.test.Test
import kotlin.test.assertEquals
import kotlin.test.assertTrue
import kotlin.time.Duration.Companion.minutes

class DndTest {
    @Test
    fun `quiet hours start and end without a frame`() = scripted(pingInterval = 600.minutes) {
        // The server's clock says 09:00 in Tokyo.
        push("welcome", "'user':'alice','resumed':false,'resume':'r','ping_ms':36000000,'protocol':8,'now':0")
        take("track_contacts").forEach { it.accept() }
        push("snapshot", "'more':false,'presences':[]")
        push("dnd", "'dnd':{'schedule':{'time_zone':'Asia/Tokyo','periods':[{'days':['thu'],'from':'09:20','to':'09:50'}]}}")
        httpResponse = "'active':true,'until':3000000"
        for ((wait, active) in listOf(10 to false, 11 to true, 50 to false)) {
            advance(wait.minutes)
            assertEquals(active, client.dnd.value?.active, "after another $wait minutes")
        }
    }

    @Test
    fun `a start is noticed although the clocks have jumped over it`() = scripted(pingInterval = 600.minutes) {
        // It is 03:10 in Berlin on 29 March 2026, where 02:45 becomes 03:45.
        push("welcome", "'user':'alice','resumed':false,'resume':'r','ping_ms':36000000,'protocol':8,'now':1774746600000")
        take("track_contacts").forEach { it.accept() }
        push("snapshot", "'more':false,'presences':[]")
        push("dnd", "'dnd':{'schedule':{'time_zone':'Europe/Berlin','periods':[{'days':['sun'],'from':'02:45','to':'09:00'}]}}")
        httpResponse = "'active':true"
        for ((wait, active) in listOf(25 to false, 11 to true)) {
            advance(wait.minutes)
            assertEquals(active, client.dnd.value?.active, "after another $wait minutes")
        }
    }

    @Test
    fun `a manual status keeps the signatures that compiled apps use`() {
        val type = ManualStatus::class.java
        assertTrue(type.constructors.map { it.parameterCount }.containsAll(listOf(0, 4, 6)))
        assertTrue(type.methods.any { it.name == "copy\$default" && it.parameterCount == 7 })
        assertTrue(ManualStatus(showOffline = true).copy(text = "On leave").showOffline)
    }
}
