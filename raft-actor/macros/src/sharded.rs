//! `#[sharded]`: turns the list of an application's entity types into `entities!`, and a method for each type.

use std::collections::BTreeSet;

use proc_macro2::{Span, TokenStream};
use quote::{format_ident, quote, quote_spanned};
use syn::parse::Parser;
use syn::{Field, ItemStruct, Type};

use crate::checks::Checks;
use crate::handler::Handler;
use crate::message::{Message, declare_module, module_name};
use crate::syntax::{Mistakes, at, in_own_scope, is_one_of, stored_name, take_attributes, text_of};

/// The methods that `Entities` has anyway. Such a method would hide the one for a field of its name.
const TAKEN: &str =
    "at_leaders clone entity into mirror mirror_in_parts scan shards wait_for_version with_timeout work";

pub(crate) fn expand(options: TokenStream, tokens: TokenStream) -> syn::Result<TokenStream> {
    let usage = || {
        syn::Error::new(
            Span::call_site(),
            "write `#[sharded] struct Shop { cart: Cart }`, with a field for each entity type",
        )
    };
    let ItemStruct { attrs, vis, ident: types, fields, generics, .. } = syn::parse2(tokens).map_err(|_| usage())?;
    let mut mistakes = Mistakes::default();
    let mut checks = Checks::new(&types, None);
    let [mut entities, mut jobs, mut changes, mut declared, mut implemented] = [(); 5].map(|()| TokenStream::new());
    let mut module = module_name(&types);
    let mut new_jobs = Vec::new();
    let mut impls = TokenStream::new();
    let mut listed = BTreeSet::new();
    let read_option = syn::meta::parser(|option| {
        module = if option.path.is_ident("module") {
            option.value()?.parse()?
        } else {
            return Err(option.error("write `module = NAME`"));
        };
        Ok(())
    });
    mistakes.note(read_option.parse2(options));
    // An entity may contain the result of a job, so the checks of that must not wait for those of the entity.
    let mut fields = Vec::from_iter(fields);
    fields.sort_by_key(|field| !matches!(field.ty, Type::BareFn(_)));
    for Field { mut attrs, ident, ty, .. } in fields {
        let method = ident.ok_or_else(usage)?;
        let docs = take_attributes(&mut attrs, "doc");
        let mut name = method.clone();
        let mut kind = if matches!(ty, Type::BareFn(_)) { "job" } else { "entity" }.to_owned();
        for attribute in attrs {
            match attribute.path().get_ident().filter(|kind| is_one_of(kind, "entity job change")) {
                Some(named) => {
                    kind = named.to_string();
                    name = mistakes.note(pinned_name(&attribute)).flatten().unwrap_or(name);
                }
                None => mistakes.add(attribute, "write `#[job]`, `#[change]` or `#[entity(name = \"..\")]`"),
            }
        }
        let is_new_type = matches!(ty, Type::BareFn(_)) || listed.insert(format!("{kind}: {}", text_of(&ty)));
        if !is_new_type || !listed.insert(format!("{kind} {name}")) {
            mistakes.add(&method, "another field has this type or stored name. List each once");
        } else if let Type::BareFn(job) = &ty {
            if kind != "job" {
                mistakes.add(job, "only a job is declared as a function. Name a type");
            }
            let job = Handler::of_job(&method, job, &types, &mut mistakes);
            let message = Message::of(&types, &module, &job);
            let path = message.path();
            impls.extend(message.implement_new(&mut checks));
            jobs.extend(quote!(#name: #path => #path,));
            new_jobs.push(job);
        } else if kind == "entity" {
            let plain = &ty;
            let ty = checks.require(plain, quote!(::raft_actor_entities::support::CanBeEntity));
            entities.extend(quote!(#name: #ty => #plain,));
            impls.extend(quote_spanned! {at(&method)=>
                const _: () = ::core::assert!(
                    <#ty as ::raft_actor_entities::support::StateMachine>::HOOKS.needed_version.is_none(),
                    "an entity can have no field with `#[actor]`, and no handler with `#[since]`. List each actor as \
                     an entity type of its own, and let callers wait for the version"
                );
                const _: () = ::core::assert!(
                    <#ty as ::raft_actor_entities::support::StateMachine>::HOOKS.schema.number() == 0,
                    "an entity can have no schema. Remove it, and migrate each entity with a command"
                );
            });
            if is_one_of(&method, TAKEN) {
                mistakes.add(
                    &method,
                    format!(
                        "`Entities` has a method `{method}` of its own. Give this field another name. \
                    If it was stored as `{method}` before, add `#[entity(name = \"{method}\")]`"
                    ),
                );
            }
            // A declaration binds nothing, so its parameter can have a name for the documentation.
            let address = quote!(::raft_actor_entities::EntityRef<#ty>);
            let [documented, signature] = [quote!(key), quote!(__key)]
                .map(|key| quote!(fn #method(&self, #key: impl ::core::convert::AsRef<str>) -> #address));
            declared.extend(quote!(#(#docs)* #documented;));
            implemented.extend(quote!(#signature { self.entity::<#ty>(__key) }));
        } else if kind == "job" {
            let checked = checks.require(&ty, quote!(::raft_actor_entities::support::CanBeJob));
            jobs.extend(quote!(#name: #checked => #ty,));
        } else {
            let checked = checks.require_stored(&ty);
            changes.extend(quote!(#name: #checked => #ty,));
        }
    }
    if entities.is_empty() || !generics.params.is_empty() {
        return Err(usage());
    }
    let (docs, others): (Vec<_>, Vec<_>) = attrs.into_iter().partition(|attribute| attribute.path().is_ident("doc"));
    others.iter().for_each(|other| mistakes.add(other, "this struct only lists types. Remove this attribute"));
    let name = format_ident!("{}Methods", types, span = at(&types));
    let doc = format!("Returns the addresses of the entities of `{types}`, by their keys.");
    let messages: Vec<_> = new_jobs.iter().map(|job| Message::of(&types, &module, job)).collect();
    let module = (!messages.is_empty()).then(|| declare_module(&types, &vis, &module, &messages, &[]));
    let impls = in_own_scope(impls);
    // The compiler takes an impl for a checked type as public, and would not let it name a private struct.
    let hidden = (!matches!(vis, syn::Visibility::Public(_))).then(|| quote!(#[doc(hidden)] #[allow(unreachable_pub)]));
    Ok(quote! {
        #mistakes #checks #module #impls
        ::raft_actor_entities::entities!(
            @checked #(#docs)* #hidden pub #types { #entities } jobs { #jobs } changes { #changes }
        );

        #[doc = #doc]
        #[allow(dead_code, missing_docs, unreachable_pub)]
        #vis trait #name { #declared }

        impl #name for ::raft_actor_entities::Entities<#types> { #implemented }
    })
}

fn pinned_name(attribute: &syn::Attribute) -> syn::Result<Option<syn::Ident>> {
    let mut name = None;
    if !matches!(attribute.meta, syn::Meta::Path(_)) {
        attribute.parse_nested_meta(|option| {
            if !option.path.is_ident("name") {
                return Err(option.error("write `name = \"..\"`"));
            }
            stored_name(&option).map(|pinned| name = Some(pinned))
        })?;
    }
    Ok(name)
}
