//! The fields with `#[actor]`: their checks, the messages that wrap those of their actors, and the methods that return their clients.

use heck::ToUpperCamelCase;
use proc_macro2::TokenStream;
use quote::{format_ident, quote, quote_spanned};
use syn::ext::IdentExt;
use syn::spanned::Spanned;
use syn::{Expr, Field, Ident, Type, parse_quote, parse_quote_spanned};

use crate::checks::Checks;
use crate::syntax::{at, has_option, text_of};

/// A field with `#[actor]`.
pub(crate) struct NestedActor {
    pub(crate) field: Ident,
    pub(crate) ty: Type,
    /// The same type, which is unknown unless it is an actor.
    pub(crate) checked: Type,
    pub(crate) since: Option<Expr>,
    /// The name of the message that wraps those of the actor.
    pub(crate) wrapper: Ident,
    /// Whether clients get a method with the name of the field. They do not if that name is taken.
    pub(crate) has_method: bool,
    if_missing: MissingField,
}

/// What the actor gets from a stored state that lacks the field's name.
#[derive(Clone, Copy)]
enum MissingField {
    OwnDefault,
    RootsDefault,
    Unknown,
}

impl MissingField {
    /// Reads the attributes of a struct or a field.
    fn of(attributes: &[syn::Attribute], plain_default: Self) -> Option<Self> {
        let names_function = attributes
            .iter()
            .any(|it| it.path().is_ident("serde") && text_of(it).replace(' ', "").contains("default="));
        has_option(attributes, "serde", "default").then_some(if names_function { Self::Unknown } else { plain_default })
    }
}

impl NestedActor {
    /// Leaves the field as the compiler should see it. `derives_serde`: whether the struct may have attributes of serde.
    pub(crate) fn read(
        name: Ident,
        field: &mut Field,
        since: Option<Expr>,
        derives_serde: bool,
        derives_deserialize: bool,
        root_attributes: &[syn::Attribute],
    ) -> Self {
        let ty = field.ty.clone();
        // The derives of the struct need the actor's traits, so the check has to stand in the type of its field.
        field.ty = parse_quote_spanned! {ty.span()=>
            raft_actor::attributes::support::Checked<(), #ty, { <#ty as raft_actor::nested::support::CanBeNested>::OK }>
        };
        let of_root = MissingField::of(root_attributes, MissingField::RootsDefault);
        let has_root_default = of_root.is_some();
        let is_read_by_field = derives_deserialize && !has_option(root_attributes, "serde", "from try_from");
        let if_missing = if !is_read_by_field || has_option(&field.attrs, "serde", "flatten rename alias") {
            MissingField::Unknown
        } else {
            MissingField::of(&field.attrs, MissingField::OwnDefault).or(of_root).unwrap_or(MissingField::OwnDefault)
        };
        if derives_serde && !has_root_default && !has_option(&field.attrs, "serde", "default flatten") {
            field.attrs.push(parse_quote!(#[serde(default)]));
        }
        if derives_serde && !has_option(&field.attrs, "serde", "with serialize_with flatten") {
            field.attrs.push(parse_quote!(#[serde(serialize_with = "raft_actor::nested::support::save")]));
        }
        let wrapper = format_ident!("To{}", name.unraw().to_string().to_upper_camel_case(), span = at(&name));
        Self { field: name, ty, checked: field.ty.clone(), since, wrapper, has_method: true, if_missing }
    }

    fn name(&self) -> String {
        self.field.unraw().to_string()
    }

    /// Returns the variant for this actor in the root's commands, responses, queries and answers.
    fn variant(&self) -> Ident {
        format_ident!("__actor_{}", self.field)
    }

    /// Returns the checks of what a nested actor must not have, because only the root's would count.
    pub(crate) fn assertions(&self, root_version: &TokenStream, checks: &Checks) -> TokenStream {
        let ty = checks.checked(&self.ty);
        let actor = quote!(<#ty as raft_actor::nested::support::Declared>);
        quote_spanned! {at(&self.ty)=>
            const _: () = {
                ::core::assert!(
                    !#actor::HAS_ACTORS,
                    "only the root can have fields with `#[actor]`. Move those of this actor here"
                );
                ::core::assert!(
                    #actor::IS_SUPERVISED,
                    "all actors of a node are supervised together. Move `supervised = false` from this actor to the root"
                );
                ::core::assert!(
                    !#actor::HAS_OWN_METHODS,
                    "a node calls only the root's methods with `#[state_machine]`. Move those of this actor to the root"
                );
                ::core::assert!(
                    !#actor::HAS_OWN_SCHEMA,
                    "the root's schema counts for all actors. Move `schema` to the root, and let its migration convert this actor too"
                );
                ::core::assert!(
                    ::core::primitive::u32::saturating_sub(#actor::COMMANDS_VERSION_OF_ACTOR, #root_version) == 0,
                    "the root's version counts for all actors, and this actor has a higher one. Write one constant in the \
                    `#[replicated(version = ..)]` of both"
                );
            };
        }
    }

    /// Returns the wrapper for the module of messages.
    pub(crate) fn declare(&self, root: &Ident, visibility: &TokenStream) -> TokenStream {
        let wrapper = &self.wrapper;
        let doc =
            format!("Wraps a message for the actor in `{root}::{}`. Without one, it names that field.", self.field);
        quote! {
            #[doc = #doc]
            #[derive(::core::fmt::Debug, ::core::clone::Clone, ::core::cmp::PartialEq, ::core::cmp::Eq)]
            #visibility struct #wrapper<M = ()>(#[doc = "The message."] pub M);
        }
    }

    /// Returns the declaration and the impl of the method that gives a client of the root one of this actor.
    pub(crate) fn client_method(&self, module: &Ident) -> (TokenStream, TokenStream) {
        let Self { field, wrapper, .. } = self;
        let doc = format!("Returns a client of the actor in the field `{field}`.");
        let signature = quote!(fn #field(&self) -> raft_actor::nested::ActorRef<#module::#wrapper, Self>);
        (
            quote!(#[doc = #doc] #signature;),
            quote!(#signature { raft_actor::nested::ActorRef::new(::core::clone::Clone::clone(self)) }),
        )
    }

    /// Returns the item for the list `@actors` of `replicated_actor!`. That macro puts the impls beside its enums.
    pub(crate) fn list(&self, root: &Ident, module: &Ident, checks: &Checks) -> TokenStream {
        let Self { field, wrapper, .. } = self;
        let if_missing = match self.if_missing {
            MissingField::OwnDefault => quote!(Some(::core::default::Default::default())),
            MissingField::RootsDefault => {
                quote!(Some(::core::mem::take(&mut <#root as ::core::default::Default>::default().#field)))
            }
            MissingField::Unknown => quote!(None),
        };
        let wrapper = quote!(#module::#wrapper);
        let variant = self.variant();
        let name = self.name();
        let stored_name = format!("@{name}");
        let actor = checks.checked(&self.ty);
        let since = self.since.as_ref().map_or(quote!(0), |since| quote!(#since));
        let messages = quote!(raft_actor::messages);
        let as_field = quote!(<#wrapper as __nested::ActorField>);
        let impls = quote! {
            impl __nested::ActorField for #wrapper {
                type Root = #root;
                type Actor = #actor;
                const NAME: &'static str = #name;
                const SINCE: u32 = #since;
                const IF_MISSING: fn() -> Option<#actor> = || #if_missing;
                const OUTBOXES: &'static str = {
                    const __OWN: &[&str] = <#actor as __nested::Declared>::OUTBOXES;
                    const __FULL: &[u8] =
                        &__nested::full_names::<{ __nested::size_of_full_names(#name, __OWN) }>(#name, __OWN);
                    __nested::as_text(__FULL)
                };

                fn wrap_command(__command: __nested::Command<#actor>) -> __Command {
                    __Command::#variant(__command)
                }

                fn unwrap_response(__response: __nested::Response<#root>) -> Option<__nested::Response<#actor>> {
                    match __response.value { __Response::#variant(__own) => Some(__own), _ => None }
                }

                fn wrap_query(__query: __nested::Query<#actor>) -> __Query {
                    __Query::#variant(__query)
                }

                fn unwrap_answer(__answer: __Answer) -> Option<__nested::Answer<#actor>> {
                    match __answer { __Answer::#variant(__own) => Some(__own), _ => None }
                }
            }

            impl<__M: __support::Message> __support::Message for #wrapper<__M> {
                type Result = __M::Result;
            }

            impl<__M: __support::Message> #messages::HandlesCommand<#wrapper<__M>> for #root
            where
                #actor: #messages::HandlesCommand<__M>,
            {
                fn wrap_command(__message: #wrapper<__M>) -> __Command {
                    __Command::#variant(<#actor as #messages::HandlesCommand<__M>>::wrap_command(__message.0))
                }

                fn unwrap_command(__command: __Command) -> Option<#wrapper<__M>> {
                    let __own = match __command { __Command::#variant(__own) => __own, _ => return None };
                    <#actor as #messages::HandlesCommand<__M>>::unwrap_command(__own).map(#wrapper)
                }

                fn unwrap_response(__response: Self::Response) -> Option<__M::Result> {
                    <#actor as #messages::HandlesCommand<__M>>::unwrap_response(#as_field::unwrap_response(__response)?)
                }
            }

            impl<__M: __support::Message> #messages::HandlesQuery<#wrapper<__M>> for #root
            where
                #actor: #messages::HandlesQuery<__M>,
            {
                fn wrap_query(__query: #wrapper<__M>) -> __Query {
                    __Query::#variant(<#actor as #messages::HandlesQuery<__M>>::wrap_query(__query.0))
                }

                fn unwrap_answer(__answer: __Answer) -> Option<__M::Result> {
                    <#actor as #messages::HandlesQuery<__M>>::unwrap_answer(#as_field::unwrap_answer(__answer)?)
                }
            }
        };
        quote!((#field: #actor, #wrapper, #variant, #stored_name, { #impls }))
    }
}
