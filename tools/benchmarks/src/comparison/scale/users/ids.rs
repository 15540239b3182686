//! Opaque 25-byte user IDs that are the same in every run.

/// The finalizer of `SplitMix64`. Different inputs yield different outputs.
pub(crate) fn mix(number: u64) -> u64 {
    let mixed = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

pub(crate) fn id(user: usize) -> String {
    let first = mix(user as u64 + 1);
    format!("{first:016x}{:09x}", mix(first) >> 28)
}

/// The inverse of [`id`].
pub(crate) fn user_of(id: &str) -> usize {
    let mixed = id.get(..16).and_then(|first| u64::from_str_radix(first, 16).ok()).expect("a generated ID");
    let mixed = (mixed ^ (mixed >> 31) ^ (mixed >> 62)).wrapping_mul(0x3196_42b2_d24d_8ec3);
    let mixed = (mixed ^ (mixed >> 27) ^ (mixed >> 54)).wrapping_mul(0x96de_1b17_3f11_9089);
    (mixed ^ (mixed >> 30) ^ (mixed >> 60)) as usize - 1
}

/// The users from 0 to `count - 1`, sorted by ID. Writes in this order touch few pages of the store at a time.
pub(crate) fn in_key_order(count: usize) -> Vec<usize> {
    let mut users: Vec<usize> = (0..count).collect();
    users.sort_by_cached_key(|user| mix(*user as u64 + 1));
    users
}
