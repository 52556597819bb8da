//! The attributes that `raft-actor` and `raft-actor-entities` export and document.
//!
//! They expand to `replicated_actor!` and `entities!`, so both spellings have one behaviour and one stored form. An attribute sees only
//! its own item. So `#[replicated]` leaves its struct in a macro, through which `#[handlers]` passes its methods to `expand_actor!`.
//!
//! **A mistake gives one error.** The expansion goes on after it, so that the rest of the program still finds all names.
//!
//! **Each name that an expansion binds for itself begins with two underscores**, here and in those two macros. Hygiene is not enough: a
//! variable cannot have the name of a unit struct, a constant or a static in scope, and each route of actix-web is a unit struct.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod actor;
mod atomic;
mod checks;
mod handler;
mod indexes;
mod message;
mod nested;
mod sharded;
mod state;
mod syntax;

use proc_macro::TokenStream;

/// The guide *Replicated actors* shows this attribute in use.
#[proc_macro_attribute]
pub fn replicated(options: TokenStream, item: TokenStream) -> TokenStream {
    expand_or_keep(options, item, state::expand)
}

/// The guide *Replicated actors* shows this attribute in use.
#[proc_macro_attribute]
pub fn handlers(options: TokenStream, item: TokenStream) -> TokenStream {
    expand_or_keep(options, item, handler::expand)
}

/// The guide *Tables* shows this attribute in use.
#[proc_macro_attribute]
pub fn indexes(options: TokenStream, item: TokenStream) -> TokenStream {
    expand_or_keep(options, item, indexes::expand)
}

/// The guide *Entities* shows this attribute in use.
#[proc_macro_attribute]
pub fn sharded(options: TokenStream, item: TokenStream) -> TokenStream {
    expand_or_keep(options, item, sharded::expand)
}

#[doc(hidden)]
#[proc_macro]
pub fn expand_actor(input: TokenStream) -> TokenStream {
    syn::parse_macro_input!(input with actor::expand).into()
}

type Expansion = fn(proc_macro2::TokenStream, proc_macro2::TokenStream) -> syn::Result<proc_macro2::TokenStream>;

/// An item that cannot be expanded stays, so that an editor still completes its code.
fn expand_or_keep(options: TokenStream, item: TokenStream, expand: Expansion) -> TokenStream {
    match expand(options.into(), item.clone().into()) {
        Ok(expanded) => expanded.into(),
        Err(error) => TokenStream::from_iter([error.into_compile_error().into(), item]),
    }
}
