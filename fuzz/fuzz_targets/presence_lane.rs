#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| rollcall_node::process::lane_fuzzing::read_any(bytes));
