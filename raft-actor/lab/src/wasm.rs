//! The functions that JavaScript calls.
//!
//! `alloc(len)` returns the address of a buffer, into which JavaScript writes a request. `call(ptr, len)` returns the
//! address and the length of the answer as `ptr << 32 | len`. The answer is valid until the next call or `free(ptr,
//! len)`.
//!
//! There is no unsafe block: Rust reads and writes only its own vectors. `no_mangle` is an unsafe attribute because two
//! functions of one name in a program are undefined behaviour. No other library with such functions is linked into this
//! program.
#![allow(unreachable_pub, reason = "JavaScript reaches them")]
#![allow(unsafe_code, reason = "a function is exported by an unsafe attribute only")]

use std::cell::RefCell;

use crate::Lab;

#[derive(Default)]
struct WasmState {
    lab: Lab,
    request: Vec<u8>,
    answer: String,
}

thread_local! {
    static STATE: RefCell<WasmState> = RefCell::default();
}

/// Allocates a buffer for a request. Returns its address.
#[unsafe(no_mangle)]
pub extern "C" fn alloc(len: usize) -> usize {
    STATE.with_borrow_mut(|state| {
        state.request = vec![0; len];
        state.request.as_mut_ptr().expose_provenance()
    })
}

/// Answers the request in the buffer. Returns the address of the answer in the upper half and its length in the lower
/// one.
#[unsafe(no_mangle)]
pub extern "C" fn call(_ptr: usize, len: usize) -> u64 {
    STATE.with_borrow_mut(|state| {
        let request = std::mem::take(&mut state.request);
        let text = String::from_utf8_lossy(request.get(..len).unwrap_or_default());
        state.answer = state.lab.call(&text);
        let wide = |number: usize| u64::try_from(number).unwrap_or(0);
        wide(state.answer.as_ptr().expose_provenance()) << 32 | wide(state.answer.len())
    })
}

/// Frees the last answer.
#[unsafe(no_mangle)]
pub extern "C" fn free(_ptr: usize, _len: usize) {
    STATE.with_borrow_mut(|state| state.answer = String::new());
}
