//! Makes the message of a handler, and the impl that passes it to the method.

use heck::{ToSnakeCase, ToUpperCamelCase};
use proc_macro2::TokenStream;
use quote::{ToTokens, format_ident, quote, quote_spanned};
use syn::ext::IdentExt;
use syn::{Ident, Member, Type, Visibility, parse_quote};

use crate::checks::Checks;
use crate::handler::{Handler, Parameter, Shape, is_job_result};
use crate::nested::NestedActor;
use crate::syntax::{at, identifier, is_plain, text_of};

pub(crate) struct Message<'a> {
    /// The state, or for a job the list of entity types.
    owner: &'a Ident,
    module: &'a Ident,
    pub(crate) handler: &'a Handler,
    pub(crate) name: Ident,
    /// The field for each parameter.
    members: Vec<Member>,
}

impl<'a> Message<'a> {
    pub(crate) fn of(owner: &'a Ident, module: &'a Ident, handler: &'a Handler) -> Self {
        let name = handler.method.unraw().to_string().to_upper_camel_case();
        let name = identifier(&name, at(&handler.method)).unwrap_or_else(|| format_ident!("Message{name}"));
        let member = |(position, parameter): (usize, &Parameter)| match handler.shape {
            Shape::Tuple => position.into(),
            Shape::Default | Shape::Fields | Shape::Message => parameter.name.clone().into(),
        };
        Self { owner, module, handler, name, members: handler.parameters.iter().enumerate().map(member).collect() }
    }

    /// Returns the parameter that is a message of the user.
    pub(crate) fn existing(&self) -> Option<&'a Parameter> {
        if self.handler.shape == Shape::Message { self.handler.parameters.first() } else { None }
    }

    pub(crate) fn path(&self) -> TokenStream {
        let module = self.module;
        let name = &self.name;
        self.existing().map_or_else(|| quote!(#module::#name), |message| message.ty.to_token_stream())
    }

    /// Returns a variable for each parameter. The stored name will not do: that of `_query` may be the name of a route.
    pub(crate) fn variables(&self) -> Vec<Ident> {
        (0..self.members.len()).map(|position| format_ident!("__parameter_{position}")).collect()
    }

    /// Returns the message with its [variables](Self::variables). It serves as an expression and as a pattern.
    pub(crate) fn literal(&self) -> TokenStream {
        let path = self.path();
        let members = &self.members;
        let variables = self.variables();
        match self.handler.shape {
            Shape::Message => quote!(#(#variables)*),
            Shape::Tuple => quote!(#path(#(#variables),*)),
            Shape::Default | Shape::Fields => quote!(#path { #(#members: #variables),* }),
        }
    }

    /// Returns a struct of this shape. `field` gives the beginning and the type of each field.
    fn declare_with(&self, field: impl Fn(usize, &Parameter) -> (TokenStream, TokenStream)) -> TokenStream {
        let name = &self.name;
        let members = &self.members;
        let (heads, types): (Vec<_>, Vec<_>) =
            self.handler.parameters.iter().enumerate().map(|(position, parameter)| field(position, parameter)).unzip();
        match self.handler.shape {
            Shape::Tuple => quote!(struct #name(#(#heads #types),*);),
            Shape::Default if members.is_empty() => quote!(struct #name;),
            Shape::Default | Shape::Fields | Shape::Message => quote!(struct #name { #(#heads #members: #types),* }),
        }
    }

    /// Returns the struct for the module of messages. A trait brings the types of its fields there, because their paths may not resolve.
    fn declare(&self, visibility: &TokenStream) -> TokenStream {
        let declaration = self.declare_with(|position, Parameter { name, ty, .. }| {
            let doc = format!("The parameter `{name}: {}`.", text_of(ty));
            (quote!(#[doc = #doc] pub), quote!(<Self as __Parameter<#position>>::Type))
        });
        let doc = format!("The message for `{}::{}`.", self.owner, self.handler.method);
        quote!(#[doc = #doc] #visibility #declaration)
    }

    /// Returns the type of the message for `replicated_actor!`, and its impls.
    pub(crate) fn implement(&self, checks: &mut Checks) -> (Type, TokenStream) {
        let Handler { method, result, .. } = self.handler;
        let (ty, mut impls) = match self.existing() {
            Some(Parameter { ty, .. }) => {
                checks.require_stored(result);
                checks.require(ty, quote!(__support::IsMessage<#result>));
                checks.require_stored(ty);
                (checks.checked(ty), quote!())
            }
            None => (Type::Verbatim(self.path()), self.implement_new(checks)),
        };
        let mut arguments = self.variables();
        if let Some(position) = self.handler.context {
            arguments.insert(position, format_ident!("__ctx"));
        }
        let call = if self.handler.has_mistake {
            quote!(::core::unreachable!())
        } else {
            quote!(Self::#method(self, #(#arguments),*))
        };
        let state = self.owner;
        let pattern = self.literal();
        impls.extend(if self.handler.is_command {
            quote! {
                impl raft_actor::messages::Update<#ty> for #state {
                    fn update(&mut self, #pattern: #ty, __ctx: &mut raft_actor::ApplyContext<'_>) -> #result { #call }
                }
            }
        } else {
            quote! {
                impl raft_actor::messages::Answer<#ty> for #state {
                    fn answer(&self, #pattern: #ty, __ctx: &raft_actor::QueryContext) -> #result { #call }
                }
            }
        });
        (ty, impls)
    }

    pub(crate) fn implement_new(&self, checks: &mut Checks) -> TokenStream {
        let path = self.path();
        let module = self.module;
        let copy = self.declare_with(|_, Parameter { ty, serde, .. }| (quote!(#(#serde)*), quote!(#ty)));
        let serde = checks.implement_serde(&path, parse_quote!(#copy), self.handler.shape != Shape::Tuple);
        let result = checks.require_stored(&self.handler.result);
        let fields = self.handler.parameters.iter().enumerate().map(|(position, Parameter { ty, .. })| {
            quote_spanned!(at(ty)=> impl #module::__Parameter<#position> for #path { type Type = #ty; })
        });
        let message =
            quote_spanned!(at(&self.handler.result)=> impl __support::Message for #path { type Result = #result; });
        let standard = self.implement_standard_traits();
        let assertion = self.refuse_wrapped_message();
        quote!(#(#fields)* #message #serde #standard #assertion)
    }

    /// Each impl applies only if all parameters have its trait. With `for<'a>`, a bound that does not hold is no error.
    fn implement_standard_traits(&self) -> TokenStream {
        let path = self.path();
        let name = self.name.to_string();
        let members = &self.members;
        let debug = if self.handler.shape == Shape::Tuple {
            quote!(debug_tuple(#name) #(.field(&self.#members))*)
        } else {
            quote!(debug_struct(#name) #(.field(::core::stringify!(#members), &self.#members))*)
        };
        let implement = |name: TokenStream, bound: Option<TokenStream>, method: TokenStream| {
            let bound = bound.unwrap_or(name.clone());
            let types = self.handler.parameters.iter().map(|it| &it.ty);
            let inline = (!method.is_empty()).then(|| quote!(#[inline]));
            quote!(
                #[automatically_derived]
                impl ::core::#name for #path where #(for<'__a> #types: ::core::#bound),* { #inline #method }
            )
        };
        TokenStream::from_iter([
            implement(
                quote!(clone::Clone),
                None,
                quote! {
                    fn clone(&self) -> Self { Self { #(#members: ::core::clone::Clone::clone(&self.#members)),* } }
                },
            ),
            implement(
                quote!(fmt::Debug),
                None,
                quote! {
                    fn fmt(&self, __f: &mut ::core::fmt::Formatter<'_>) -> ::core::fmt::Result { __f.#debug.finish() }
                },
            ),
            implement(
                quote!(cmp::PartialEq),
                None,
                quote! {
                    fn eq(&self, __other: &Self) -> bool { true #(&& self.#members == __other.#members)* }
                },
            ),
            implement(quote!(cmp::Eq), None, quote!()),
            implement(
                quote!(cmp::PartialOrd),
                Some(quote!(cmp::Ord)),
                quote! {
                    fn partial_cmp(&self, __other: &Self) -> ::core::option::Option<::core::cmp::Ordering> {
                        ::core::option::Option::Some(::core::cmp::Ord::cmp(self, __other))
                    }
                },
            ),
            implement(
                quote!(cmp::Ord),
                None,
                quote! {
                    fn cmp(&self, __other: &Self) -> ::core::cmp::Ordering {
                        ::core::cmp::Ordering::Equal
                            #(.then_with(|| ::core::cmp::Ord::cmp(&self.#members, &__other.#members)))*
                    }
                },
            ),
        ])
    }

    /// A message within a new one has another stored form, and the result of a job would never reach its handler.
    fn refuse_wrapped_message(&self) -> Option<TokenStream> {
        let Handler { shape, parameters, has_mistake, .. } = self.handler;
        let (ty, advice) = match (parameters.iter().find(|it| is_job_result(&it.ty)), &parameters[..]) {
            (Some(done), _) => (&done.ty, "the result of a job would never arrive here. Remove `tuple` or `fields`"),
            (None, [only]) if *shape == Shape::Default && !is_plain(&only.ty) => (
                &only.ty,
                "this type is a message. Write `#[handler(message)]` to handle it as it is, or `#[handler(fields)]` to wrap it",
            ),
            (None, _) => return None,
        };
        (!has_mistake).then(
            || quote_spanned!(at(ty)=> const _: () = ::core::assert!(!__support::Probe::<#ty>::IS_MESSAGE, #advice);),
        )
    }
}

/// Returns the default name of the module of messages.
pub(crate) fn module_name(owner: &Ident) -> Ident {
    let name = owner.unraw().to_string().to_snake_case();
    identifier(&name, at(owner)).unwrap_or_else(|| format_ident!("{name}_messages"))
}

pub(crate) fn declare_module(
    owner: &Ident,
    outer: &Visibility,
    module: &Ident,
    messages: &[Message<'_>],
    actors: &[NestedActor],
) -> TokenStream {
    let doc = format!("The messages of `{owner}`.");
    // A message that is more visible than its state could not contain the state's private types.
    let inner = match outer {
        Visibility::Inherited => quote!(pub(super)),
        Visibility::Restricted(to) if to.path.is_ident("self") => quote!(pub(super)),
        Visibility::Restricted(syn::VisRestricted { path, .. }) if path.segments[0].ident == "super" => {
            quote!(pub(in super::#path))
        }
        Visibility::Restricted(_) | Visibility::Public(_) => quote!(#outer),
    };
    let structs = messages.iter().filter(|message| message.existing().is_none()).map(|message| message.declare(&inner));
    let wrappers = actors.iter().map(|actor| actor.declare(owner, &inner));
    quote! {
        #[doc = #doc]
        #[allow(dead_code, unreachable_pub, clippy::module_inception)]
        #outer mod #module {
            #[doc(hidden)]
            #inner trait __Parameter<const N: usize> { type Type; }
            #(#structs)*
            #(#wrappers)*
        }
    }
}
