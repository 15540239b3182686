package rollcall

/** Subscriptions by ID. Each exists while somebody uses it. */
internal class Shared<T>(private val create: (String) -> T, private val release: (String, T) -> Unit) {
    private class Entry<T>(val value: T, var users: Int = 0)

    private val entries = mutableMapOf<String, Entry<T>>()

    val ids: Set<String> get() = entries.keys

    operator fun get(id: String): T? = entries[id]?.value

    suspend fun use(id: String, block: suspend (T) -> Unit) {
        val entry = entries.getOrPut(id) { Entry(create(id)) }
        entry.users++
        try {
            block(entry.value)
        } finally {
            if (--entry.users == 0) {
                entries -= id
                release(id, entry.value)
            }
        }
    }
}
