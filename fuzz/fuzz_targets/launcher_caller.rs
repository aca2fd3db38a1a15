#![no_main]
#![allow(dead_code, reason = "each program calls one target of all")]

#[path = "../../tests/parsers/fuzz/targets/mod.rs"]
mod targets;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| targets::launcher::launcher_caller(bytes));
