#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| rollcall_node::wire::peer::read_any(bytes));
