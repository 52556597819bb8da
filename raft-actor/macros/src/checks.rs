//! Lets the compiler report a type that lacks a trait once, at the user's line.
//!
//! A check is a constant that compiles only if the type has the trait. All other generated code names the type as
//! `Checked<_, T, CONSTANT>`, which is `T`. If the constant has failed, that type is unknown, and the compiler says nothing more about it.

use proc_macro2::TokenStream;
use quote::{ToTokens, format_ident, quote, quote_spanned};
use syn::{Attribute, DeriveInput, Field, Fields, Type};

use crate::syntax::{at, fields_mut, has_option, is_plain, mentions};

/// A chain of checks, of which only the first that fails is reported. It expands to their constants.
pub(crate) struct Checks {
    /// The user's item, whose name keeps the constants apart from others.
    owner: syn::Ident,
    constants: Vec<TokenStream>,
    last: Option<TokenStream>,
}

impl Checks {
    /// `last`: the end of an earlier chain that this one continues.
    pub(crate) fn new(owner: &syn::Ident, last: Option<TokenStream>) -> Self {
        Self { owner: owner.clone(), constants: Vec::new(), last }
    }

    /// Returns the constant that fails if any check so far has failed.
    pub(crate) fn outcome(&self) -> TokenStream {
        self.last.clone().unwrap_or_else(|| quote!(0))
    }

    /// Returns the type in the form that is unknown if any check so far has failed.
    pub(crate) fn checked(&self, ty: &impl ToTokens) -> Type {
        let owner = &self.owner;
        let outcome = self.outcome();
        Type::Verbatim(quote_spanned!(at(ty)=> raft_actor::attributes::support::Checked<#owner, #ty, { #outcome }>))
    }

    /// Checks that a type has a trait with the constant `OK`.
    pub(crate) fn require(&mut self, ty: &impl ToTokens, bound: TokenStream) -> Type {
        let name = format_ident!("__CHECK_{}_{}", self.owner, self.constants.len(), span = at(ty));
        let checked = self.checked(ty);
        self.constants.push(
            quote_spanned!(at(ty)=> #[allow(non_upper_case_globals)] const #name: usize = <#checked as #bound>::OK;),
        );
        self.last = Some(name.into_token_stream());
        self.checked(ty)
    }

    pub(crate) fn require_stored(&mut self, ty: &Type) -> Type {
        if is_plain(ty) { ty.clone() } else { self.require(ty, quote!(raft_actor::attributes::support::Stored)) }
    }

    /// Implements `Serialize` and `Deserialize` for `target`, by deriving them for a copy of the struct with checked types.
    pub(crate) fn implement_serde(
        &mut self,
        target: &TokenStream,
        mut copy: DeriveInput,
        needs_all_fields: bool,
    ) -> TokenStream {
        let syn::Data::Struct(data) = &mut copy.data else { unreachable!("an enum derives the traits itself") };
        // Serde reads a missing `Option` as `None`, which drops the stored values after a rename. So such fields become required.
        let is_required = |field: &Field| {
            let may_be_option = !is_plain(&field.ty) || mentions(&field.ty, "Option");
            needs_all_fields
                && may_be_option
                && !has_own_decoding(&field.attrs)
                && !has_option(&field.attrs, "serde", "default flatten")
        };
        let required: Vec<_> = data.fields.iter().map(is_required).collect();
        let has_options = data.fields.iter().any(|field| is_required(field) && mentions(&field.ty, "Option"));
        for field in &mut data.fields {
            field.attrs.retain(|attribute| attribute.path().is_ident("serde"));
            if !has_own_decoding(&field.attrs) && !has_option(&field.attrs, "serde", "skip_serializing serialize_with")
            {
                field.ty = self.require_stored(&field.ty);
            }
        }
        // The compiler would infer the types of named fields from the target. But an alias cannot construct a tuple struct.
        let remote = if matches!(data.fields, Fields::Named(_)) { "__Target".to_owned() } else { target.to_string() };
        let name = std::mem::replace(&mut copy.ident, format_ident!("__Copy")).to_string();
        let rename = (!has_option(&copy.attrs, "serde", "rename")).then(|| quote!(rename = #name));
        copy.attrs.retain(|attribute| attribute.path().is_ident("serde"));
        copy.vis = syn::Visibility::Inherited;
        let checked = self.checked(target);
        let options = quote!(#[serde(crate = "__serde", remote = #remote, #rename)]);
        // The JSON of a request may still leave them out.
        let from_text = has_options.then(|| {
            quote! {
                if __serde::Deserializer::is_human_readable(&__from) {
                    #[derive(__serde::Deserialize)]
                    #options #copy
                    return __Copy::deserialize(__from);
                }
            }
        });
        for (field, _) in fields_mut(&mut copy.data).into_iter().zip(required).filter(|(_, is_required)| *is_required) {
            field.attrs.push(syn::parse_quote!(#[serde(deserialize_with = "__serde::Deserialize::deserialize")]));
        }
        quote! {
            const _: () = {
                use __support::serde as __serde;
                type __Target = #checked;

                #[derive(__serde::Serialize, __serde::Deserialize)]
                #options #copy

                impl __serde::Serialize for #target {
                    fn serialize<__S: __serde::Serializer>(
                        &self, __to: __S
                    ) -> ::core::result::Result<__S::Ok, __S::Error> {
                        __Copy::serialize(self, __to)
                    }
                }

                impl<'de> __serde::Deserialize<'de> for #target {
                    fn deserialize<__D: __serde::Deserializer<'de>>(
                        __from: __D
                    ) -> ::core::result::Result<Self, __D::Error> {
                        #from_text
                        __Copy::deserialize(__from)
                    }
                }
            };
        }
    }
}

impl ToTokens for Checks {
    fn to_tokens(&self, tokens: &mut TokenStream) {
        tokens.extend(self.constants.iter().cloned());
    }
}

/// Returns whether the type of a field may lack `Deserialize`.
pub(crate) fn has_own_decoding(attributes: &[Attribute]) -> bool {
    has_option(attributes, "serde", "skip skip_deserializing with deserialize_with")
}
