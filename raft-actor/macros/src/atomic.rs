//! Makes a handler undo its changes when it returns `Err`.
//!
//! The method itself is rewritten, and not its dispatch. So a nested actor, an entity and a unit test that calls the method all get the same.
//! The body moves to a private method, in which `return`, `?` and patterns mean what they did.

use quote::{format_ident, quote, quote_spanned};
use syn::ext::IdentExt;
use syn::{Attribute, FnArg, ImplItem, ImplItemFn, ItemImpl, Pat, ReturnType, parse_quote};

use crate::handler::Handler;
use crate::syntax::{at, is_one_of, is_plain, mentions};

/// Rewrites the atomic handlers of a block. `is_default`: whether the block asks for that.
pub(crate) fn rewrite(block: &mut ItemImpl, handlers: &[Handler], is_default: bool) {
    let mut bodies = Vec::new();
    for item in &mut block.items {
        let ImplItem::Fn(method) = item else { continue };
        let Some(handler) = handlers.iter().find(|handler| handler.method == method.sig.ident) else { continue };
        let may_fail = matches!(method.sig.output, ReturnType::Type(..)) && !is_plain(&handler.result);
        let is_wanted = handler.is_atomic.unwrap_or(is_default && may_fail);
        if handler.is_command && is_wanted && !handler.has_mistake {
            bodies.push(ImplItem::Fn(wrap(method, handler)));
        }
    }
    block.items.extend(bodies);
}

fn is_for_callers(attribute: &Attribute) -> bool {
    attribute.path().get_ident().is_some_and(|name| is_one_of(name, "doc must_use deprecated"))
}

/// Gives a method the body that undoes an error, and returns the method with its former body.
fn wrap(method: &mut ImplItemFn, handler: &Handler) -> ImplItemFn {
    let mut body = ImplItemFn { vis: syn::Visibility::Inherited, ..method.clone() };
    body.sig.ident = format_ident!("__body_of_{}", method.sig.ident.unraw(), span = at(&method.sig.ident));
    body.attrs.retain(|attribute| !is_for_callers(attribute));
    method.attrs.retain(|attribute| is_for_callers(attribute) || attribute.path().is_ident("allow"));
    method.attrs.push(parse_quote!(#[allow(clippy::all, clippy::pedantic)]));

    let mut names = Vec::new();
    let mut context = None;
    for argument in &mut method.sig.inputs {
        let FnArg::Typed(argument) = argument else { continue };
        let name = match &*argument.pat {
            Pat::Ident(pattern) => pattern.ident.clone(),
            _ => format_ident!("__argument_{}", names.len()),
        };
        *argument.pat = parse_quote!(#name);
        argument.attrs.clear();
        if handler.context == Some(names.len()) {
            context = Some((name.clone(), argument.ty.clone()));
        }
        names.push(name);
    }

    let support = quote!(raft_actor::attributes::support);
    let result = &handler.result;
    let is_result = quote!(<#support::Probe<#result>>::IS_RESULT);
    let mut assertions = quote!();
    if handler.is_atomic == Some(true) {
        let advice = "only a handler that returns a `Result` can be atomic, because it is undone if that is an `Err`";
        assertions.extend(quote_spanned!(at(result)=> const _: () = ::core::assert!(#is_result, #advice);));
    }
    let (mark, rewind) = match context {
        Some((ctx, ty)) if mentions(&ty, "mut") => {
            (quote!(let __mark = #ctx.nesting.mark();), quote!(#ctx.nesting.rewind(__mark);))
        }
        Some((_, ty)) => {
            let advice =
                "an atomic handler also undoes what it has asked of its context. Write `&mut ApplyContext<'_>`";
            assertions.extend(quote_spanned!(at(&ty)=> const _: () = ::core::assert!(!#is_result, #advice);));
            Default::default()
        }
        None => Default::default(),
    };
    let inner = &body.sig.ident;
    method.block = parse_quote!({
        #[allow(unused_imports)]
        use {#support::Otherwise as _, raft_actor::messages::support::kinds_of_results::*};
        #assertions
        let __before = if #is_result { ::core::option::Option::Some(#support::clone_for_undo(&*self)) } else { ::core::option::Option::None };
        #mark
        let __returned = raft_actor::messages::support::Returned(Self::#inner(self, #(#names),*));
        if let (true, ::core::option::Option::Some(__before)) = ((&__returned).is_error(), __before) {
            *self = __before;
            #rewind
        }
        __returned.0
    });
    body
}
