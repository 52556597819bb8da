//! `#[replicated]`: finds the collections of a state, and implements the traits that its snapshots need.

use proc_macro2::{Span, TokenStream};
use quote::{format_ident, quote, quote_spanned};
use syn::parse::Parser;
use syn::punctuated::Punctuated;
use syn::{Data, DeriveInput, Expr, Field, Ident, LitBool, LitInt, Type};

use crate::checks::{Checks, has_own_decoding};
use crate::message::module_name;
use crate::nested::NestedActor;
use crate::syntax::{
    Mistakes, at, conditions, fields_mut, has_option, head_of, in_own_scope, is_one_of, is_plain, mentions,
    take_attributes, text_of, tokens_in, without_self,
};

const COLLECTIONS: &str = "Timers Outbox Feed";
const TIMERS: &str = "Timers DateTimers";
const IMPLEMENTED: &str = "Clone Serialize Deserialize";

/// The state of an actor, as its struct declares it.
pub(crate) struct State {
    /// The item without the attributes of this package.
    pub(crate) item: DeriveInput,
    /// The module of the messages.
    pub(crate) module: Ident,
    pub(crate) version: Option<Expr>,
    pub(crate) schema: Option<Expr>,
    /// The function for each earlier schema.
    pub(crate) migrations: Vec<(LitInt, Expr)>,
    pub(crate) is_supervised: bool,
    pub(crate) needs_date_and_random: bool,
    /// Whether the option `date_timers` is given, without which `DateTimers` are no collection.
    has_date_timers: bool,
    handwritten: Vec<Ident>,
    pub(crate) collections: Vec<Collection>,
    pub(crate) actors: Vec<NestedActor>,
    /// The fields whose types may hide a collection.
    pub(crate) searched: Vec<Field>,
}

pub(crate) struct Collection {
    pub(crate) field: Ident,
    /// One of [`COLLECTIONS`], or `DateTimers`.
    pub(crate) kind: Ident,
    pub(crate) item: Type,
    pub(crate) since: Option<Expr>,
}

impl Collection {
    pub(crate) fn has_timers(&self) -> bool {
        is_one_of(&self.kind, TIMERS)
    }
}

/// Returns the macro that holds the struct. If it is missing, the compiler's error has only this name to give advice.
pub(crate) fn macro_name(state: &Ident) -> Ident {
    format_ident!("{}_needs_the_attribute_replicated_in_this_module", state, span = at(state))
}

/// Returns the macro that joins the struct and its methods. Its expansion defines it again, so the compiler calls its name ambiguous in
/// a second `#[handlers]`, and reports nothing else.
pub(crate) fn single_use_macro_name(state: &Ident) -> Ident {
    format_ident!("{}_needs_all_its_handlers_in_one_block", state, span = at(state))
}

pub(crate) fn expand(options: TokenStream, tokens: TokenStream) -> syn::Result<TokenStream> {
    let item: DeriveInput = syn::parse2(tokens.clone()).map_err(|_| {
        syn::Error::new(Span::call_site(), "write `#[replicated]` on the struct, and `#[handlers]` on its `impl`")
    })?;
    if !item.generics.params.is_empty() {
        return Err(syn::Error::new_spanned(item.generics, "a replicated actor cannot be generic. Name its types"));
    }
    let mut mistakes = Mistakes::default();
    let mut checks = Checks::new(&item.ident, None);
    let mut state = State::read(options.clone(), item, &mut mistakes);
    for Collection { item, .. } in state.collections.iter().filter(|collection| collection.has_timers()) {
        checks.require(item, quote!(__support::TimerKey));
    }
    for actor in &state.actors {
        checks.require_stored(&actor.checked);
    }
    let imports = take_over_derives(&mut state.item.attrs);
    let (derives, impls) = state.implement_traits(&mut checks);
    let assertions = state.assertions(&checks);
    let outcome = checks.outcome();
    let item = &state.item;
    let name = &state.item.ident;
    let holder = macro_name(&state.item.ident);
    let once = single_use_macro_name(name);
    let scope = in_own_scope(quote! {
        #(use #imports as _;)*
        #checks #impls #assertions
        impl #name {
            const __FIELDS_CHECKED: usize = #outcome;
        }
    });
    Ok(quote! {
        #mistakes #derives #item #scope

        #[allow(unused_macros)]
        macro_rules! #holder {
            ($once:ident $($methods:tt)*) => { $once! { $($methods)* } };
        }
        #[allow(unused_macros)]
        macro_rules! #once {
            ($($methods:tt)*) => {
                raft_actor::attributes::support::expand_actor! { (#options) #tokens $($methods)* }
            };
        }
        #[allow(unused_imports, clippy::single_component_path_imports)]
        use {#holder, #once};
    })
}

impl State {
    pub(crate) fn read(options: TokenStream, item: DeriveInput, mistakes: &mut Mistakes) -> Self {
        let mut data = item.data.clone();
        let mut state = Self {
            module: module_name(&item.ident),
            item,
            version: None,
            schema: None,
            migrations: Vec::new(),
            is_supervised: true,
            needs_date_and_random: false,
            has_date_timers: false,
            handwritten: Vec::new(),
            collections: Vec::new(),
            actors: Vec::new(),
            searched: Vec::new(),
        };
        mistakes.note(syn::meta::parser(|option| state.read_option(&option)).parse2(options));
        if let (None, Some((from, _))) = (&state.schema, state.migrations.first()) {
            mistakes.add(from, "a migration leads to a higher schema. Write its number too, as in `schema = 1`");
        }
        for field in fields_mut(&mut data) {
            field.ty = without_self(&field.ty, &state.item.ident);
            state.read_field(field, mistakes);
        }
        state.item.data = data;
        // Among equal deadlines, the first actor has its turn first. The order of the fields should not matter.
        state.actors.sort_by_key(|actor| actor.field.to_string());
        state
    }

    fn read_option(&mut self, option: &syn::meta::ParseNestedMeta<'_>) -> syn::Result<()> {
        match option.path.require_ident()?.to_string().as_str() {
            "version" => self.version = Some(option.value()?.parse()?),
            "schema" => self.schema = Some(option.value()?.parse()?),
            "migrate" => {
                let list;
                syn::parenthesized!(list in option.input);
                self.migrations.extend(list.parse_terminated(read_migration, syn::Token![,])?);
            }
            "module" => self.module = option.value()?.parse()?,
            "supervised" => self.is_supervised = option.value()?.parse::<LitBool>()?.value,
            "date_and_random" => self.needs_date_and_random = true,
            "date_timers" => {
                self.has_date_timers = true;
                self.needs_date_and_random = true;
            }
            "handwritten" => option.parse_nested_meta(|inner| {
                let name = inner.path.get_ident().filter(|name| is_one_of(name, IMPLEMENTED));
                self.handwritten.push(name.ok_or(inner.error("write `Clone`, `Serialize` or `Deserialize`"))?.clone());
                Ok(())
            })?,
            _ => {
                return Err(option.error(
                    "write `version = N`, `schema = N`, `migrate(N = FUNCTION)`, `date_and_random`, `date_timers`, \
                     `module = NAME`, `supervised = false` or `handwritten(TRAIT)`",
                ));
            }
        }
        Ok(())
    }

    fn read_field(&mut self, field: &mut Field, mistakes: &mut Mistakes) {
        let since = take_attributes(&mut field.attrs, "since").pop();
        // An attribute with this name and with arguments belongs to another macro.
        let is_actor = |it: &mut syn::Attribute| matches!(&it.meta, syn::Meta::Path(path) if path.is_ident("actor"));
        if field.attrs.extract_if(.., is_actor).count() > 0 {
            return self.read_actor(field, since, mistakes);
        }
        let is_unmanaged = !take_attributes(&mut field.attrs, "unmanaged").is_empty();
        let is_conditional = has_option(&field.attrs, "cfg", "cfg");
        let found = head_of(&field.ty).and_then(|(kind, item)| Some((kind, item?)));
        let is_collection =
            |kind: &Ident| is_one_of(kind, COLLECTIONS) || (self.has_date_timers && kind == "DateTimers");
        let found = found.filter(|(kind, _)| !is_unmanaged && is_collection(kind));
        if let Some(since) = &since
            && found.is_none_or(|(kind, _)| kind == "Outbox")
        {
            mistakes.add(
                since,
                "only `Timers`, a `Feed` and an `#[actor]` act by themselves. Remove this, and test `ctx.version()` \
                 in the handlers",
            );
        }
        let Some((kind, item)) = found else {
            if !is_unmanaged && !is_plain(&field.ty) {
                self.searched.push(field.clone());
            }
            return;
        };
        let (Some(name), Data::Struct(_)) = (field.ident.clone(), &self.item.data) else {
            return mistakes
                .add(&field.ty, "the log stores the name of this field. Make the state a struct with named fields");
        };
        if is_conditional || has_option(&field.attrs, "serde", "skip skip_serializing skip_deserializing") {
            return mistakes.add(name, "all members and snapshots need this field. Remove its `cfg` or `skip`");
        }
        let is_twin = |other: &Collection| other.kind == *kind && text_of(&other.item) == text_of(item);
        if kind == "Outbox" && self.collections.iter().any(is_twin) {
            return mistakes.add(item, "a worker finds its outbox by this type. Give each outbox a type of its own");
        }
        let since = since.and_then(|since| mistakes.note(since.parse_args()));
        self.collections.push(Collection { field: name, kind: kind.clone(), item: item.clone(), since });
        if !is_one_of(kind, TIMERS) && !is_plain(item) {
            // The struct itself needs this trait, so the check has to stand in the type of its field.
            let checked = syn::parse_quote_spanned! {syn::spanned::Spanned::span(item)=>
                <raft_actor::attributes::support::Checked<
                    (), #item, { <#item as raft_actor::attributes::support::Item>::OK }
                >>
            };
            if let Type::Path(ty) = &mut field.ty
                && let Some(last) = ty.path.segments.last_mut()
            {
                last.arguments = syn::PathArguments::AngleBracketed(checked);
            }
        }
    }

    fn read_actor(&mut self, field: &mut Field, since: Option<syn::Attribute>, mistakes: &mut Mistakes) {
        let (Some(name), Data::Struct(_)) = (field.ident.clone(), &self.item.data) else {
            return mistakes
                .add(&field.ty, "the log stores the name of this field. Make the state a struct with named fields");
        };
        if let Some(unmanaged) = take_attributes(&mut field.attrs, "unmanaged").pop() {
            return mistakes.add(unmanaged, "write either `#[actor]`, or `#[unmanaged]` for plain data");
        }
        let is_skipped = has_option(&field.attrs, "serde", "skip skip_serializing skip_deserializing");
        if is_skipped || has_option(&field.attrs, "cfg", "cfg") {
            return mistakes.add(name, "all members and snapshots need this field. Remove its `cfg` or `skip`");
        }
        let since = since.and_then(|since| mistakes.note(since.parse_args()));
        let is_derived = |wanted: &str| !self.handwritten.iter().any(|own| own == wanted);
        let derives_deserialize = is_derived("Deserialize");
        let derives_serde = is_derived("Serialize") || derives_deserialize;
        self.actors.push(NestedActor::read(name, field, since, derives_serde, derives_deserialize, &self.item.attrs));
    }

    /// Returns the attributes and the impls for the traits that the user has not provided.
    fn implement_traits(&mut self, checks: &mut Checks) -> (TokenStream, TokenStream) {
        let name = self.item.ident.clone();
        let attributes = self.item.attrs.clone();
        let lacks = |wanted: &str| {
            !self.handwritten.iter().any(|own| own == wanted) && !has_option(&attributes, "derive", wanted)
        };
        let serde: Vec<_> =
            ["Serialize", "Deserialize"].into_iter().filter(|it| lacks(it)).map(|it| format_ident!("{it}")).collect();
        let is_custom = has_option(&attributes, "serde", "from try_from into crate default")
            || fields_mut(&mut self.item.data)
                .iter()
                .flat_map(|field| &field.attrs)
                .chain(&attributes)
                .any(needs_own_struct);
        // Another macro may read the attributes of serde, so they stay on such a struct.
        let is_shared = mentions(&self.item, "serde serde_as") && attributes.iter().any(is_of_other_macro);
        let is_simple = serde.len() == 2 && !is_custom && !is_shared;
        let copy = self.item.clone();
        let (Data::Struct(data), true) = (&mut self.item.data, is_simple) else {
            let clone = lacks("Clone").then(|| quote!(::core::clone::Clone,));
            let path = (serde.len() == 2 && !has_option(&attributes, "serde", "crate"))
                .then(|| quote!(#[serde(crate = "raft_actor::attributes::support::serde")]));
            // A macro such as `serde_as` has to run before the derives, and the attributes of serde come after them.
            let options = take_attributes(&mut self.item.attrs, "serde");
            let others = std::mem::replace(&mut self.item.attrs, options);
            return (
                quote!(#(#others)* #[derive(#clone #(raft_actor::attributes::support::serde::#serde),*)] #path),
                quote!(),
            );
        };
        let mut impls = checks.implement_serde(&quote!(#name), copy, false);
        take_attributes(&mut self.item.attrs, "serde");
        data.fields.iter_mut().for_each(|field| drop(take_attributes(&mut field.attrs, "serde")));
        if lacks("Clone") {
            let members = data.fields.members();
            let types = data.fields.iter().map(|field| checks.checked(&field.ty));
            impls.extend(quote! {
                #[automatically_derived]
                impl ::core::clone::Clone for #name {
                    #[inline]
                    fn clone(&self) -> Self {
                        Self { #(#members: <#types as ::core::clone::Clone>::clone(&self.#members)),* }
                    }
                }
            });
        }
        (quote!(), impls)
    }

    /// Returns whether the type of a field is known to implement `Deserialize`.
    pub(crate) fn is_deserialized(&self, field: &Field) -> bool {
        !has_own_decoding(&field.attrs)
            && !self.handwritten.iter().any(|own| own == "Deserialize")
            && !has_option(&self.item.attrs, "serde", "from try_from")
            && !has_option(&field.attrs, "serde_as", "serde_as")
    }

    /// Returns the checks that need the compiler's knowledge of types and constants.
    fn assertions(&self, checks: &Checks) -> TokenStream {
        let aliases = self.searched.iter().map(|field| {
            let ty = &field.ty;
            let conditions = conditions(field);
            quote_spanned! {at(ty)=>
                #conditions
                const _: () = ::core::assert!(
                    !__support::Probe::<#ty>::IS_COLLECTION,
                    "an alias hides this collection. Write its type as `Timers<..>`, `Outbox<..>` or `Feed<..>`"
                );
                #conditions
                const _: () = ::core::assert!(
                    !__support::Probe::<#ty>::IS_DATE_TIMERS,
                    "these timers would never fire. Write `#[replicated(date_timers)]`, and their type as `DateTimers<..>`"
                );
            }
        });
        let of_collections = self.collections.iter().map(|collection| &collection.since);
        let versions = of_collections.chain(self.actors.iter().map(|actor| &actor.since)).flatten();
        let versions = versions.map(|since| self.assert_reaches(since));
        let actors = self.actors.iter().map(|actor| actor.assertions(&self.constant_version(), checks));
        quote!(#(#aliases)* #(#versions)* #(#actors)*)
    }

    /// Returns the check of the number in a `#[since]`.
    pub(crate) fn assert_reaches(&self, since: &Expr) -> TokenStream {
        let version = self.version.as_ref().map_or(quote!(0), |version| quote!(#version));
        quote_spanned! {at(since)=>
            const _: () = ::core::assert!(
                ::core::primitive::u32::saturating_sub(#since, #version) == 0,
                "the actor never reaches this version. Write it in `#[replicated(version = ..)]` too"
            );
        }
    }

    /// Returns the version, or the highest number if the compiler may not be able to compute it.
    pub(crate) fn constant_version(&self) -> TokenStream {
        let is_call = |token: proc_macro2::TokenTree| matches!(token, proc_macro2::TokenTree::Group(_));
        match &self.version {
            None => quote!(0),
            Some(version) if quote!(#version).into_iter().any(is_call) || mentions(version, ". * self Self") => {
                quote!(::core::primitive::u32::MAX)
            }
            Some(version) => quote!(#version),
        }
    }
}

fn read_migration(input: syn::parse::ParseStream<'_>) -> syn::Result<(LitInt, Expr)> {
    let advise = |error: syn::Error| {
        syn::Error::new(error.span(), "write the stored schema and its function, as in `migrate(0 = to_cents)`")
    };
    let from = input.parse().map_err(advise)?;
    input.parse::<syn::Token![=]>().map_err(advise)?;
    Ok((from, input.parse()?))
}

/// Removes the user's derives of the traits that the attribute implements with fewer errors. Returns them, so that their imports stay in use.
fn take_over_derives(attributes: &mut [syn::Attribute]) -> Vec<syn::Path> {
    let mut taken = Vec::new();
    let is_shared = attributes.iter().any(is_of_other_macro);
    for derive in attributes.iter_mut().filter(|it| !is_shared && it.path().is_ident("derive")) {
        let Ok(listed) = derive.parse_args_with(Punctuated::<syn::Path, syn::Token![,]>::parse_terminated) else {
            continue;
        };
        let (ours, others): (Vec<_>, Vec<_>) = listed.into_iter().partition(|path| mentions(path, IMPLEMENTED));
        *derive = syn::parse_quote!(#[derive(#(#others),*)]);
        taken.extend(ours);
    }
    taken
}

/// Returns whether the attribute would not work on a copy of the struct.
fn needs_own_struct(attribute: &syn::Attribute) -> bool {
    mentions(attribute.path(), "cfg cfg_attr")
        || (attribute.path().is_ident("serde") && text_of(attribute).contains("Self"))
}

fn is_of_other_macro(attribute: &syn::Attribute) -> bool {
    const STANDARD: &str =
        "derive , : serde Serialize Deserialize Clone Copy Debug Default Eq Hash Ord PartialEq PartialOrd";
    !attribute.path().get_ident().is_some_and(|name| is_one_of(name, "doc serde allow expect"))
        && !tokens_in(&attribute.meta).iter().all(|token| is_one_of(token, STANDARD))
}
