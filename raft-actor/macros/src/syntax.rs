//! Reads names from the user's types and attributes, and collects the user's mistakes.

use std::fmt::Display;

use proc_macro2::{Group, Span, TokenStream, TokenTree};
use quote::{ToTokens, quote};
use syn::spanned::Spanned;
use syn::{Attribute, Data, Field, GenericArgument, Ident, LitStr, PathArguments, Type};

/// Returns the span for generated code whose errors belong to this part of the user's code.
pub(crate) fn at(part: &impl Spanned) -> Span {
    Span::call_site().located_at(part.span())
}

/// Returns all tokens, also those within brackets.
pub(crate) fn tokens_in(part: &impl ToTokens) -> Vec<TokenTree> {
    let flatten = |token| match token {
        TokenTree::Group(group) => tokens_in(&group.stream()),
        other => vec![other],
    };
    part.to_token_stream().into_iter().flat_map(flatten).collect()
}

pub(crate) fn text_of(part: &impl ToTokens) -> String {
    part.to_token_stream().to_string()
}

pub(crate) fn is_one_of(name: &impl ToString, names: &str) -> bool {
    let name = name.to_string();
    names.split_whitespace().any(|listed| listed == name)
}

pub(crate) fn mentions(part: &impl ToTokens, names: &str) -> bool {
    tokens_in(part).iter().any(|token| is_one_of(token, names))
}

/// Returns whether an attribute such as `#[serde(..)]` contains one of these names.
pub(crate) fn has_option(attributes: &[Attribute], attribute: &str, names: &str) -> bool {
    attributes.iter().any(|it| it.path().is_ident(attribute) && mentions(it, names))
}

/// Removes the attributes with this name, and returns them.
pub(crate) fn take_attributes(attributes: &mut Vec<Attribute>, name: &str) -> Vec<Attribute> {
    attributes.extract_if(.., |attribute| attribute.path().is_ident(name)).collect()
}

/// Returns the `#[cfg(..)]` of a field.
pub(crate) fn conditions(field: &Field) -> TokenStream {
    field.attrs.iter().filter(|it| it.path().is_ident("cfg")).map(ToTokens::to_token_stream).collect()
}

pub(crate) fn fields_mut(data: &mut Data) -> Vec<&mut Field> {
    match data {
        Data::Struct(data) => data.fields.iter_mut().collect(),
        Data::Enum(data) => data.variants.iter_mut().flat_map(|variant| &mut variant.fields).collect(),
        Data::Union(_) => Vec::new(),
    }
}

/// Returns the last name in the path of a type, and its first type argument: `Feed` and `E` for `a::Feed<E>`.
pub(crate) fn head_of(ty: &Type) -> Option<(&Ident, Option<&Type>)> {
    match ty {
        Type::Group(group) => head_of(&group.elem),
        Type::Path(path) => {
            let last = path.path.segments.last()?;
            let PathArguments::AngleBracketed(list) = &last.arguments else { return Some((&last.ident, None)) };
            let first =
                list.args.iter().find_map(|it| if let GenericArgument::Type(ty) = it { Some(ty) } else { None });
            Some((&last.ident, first))
        }
        _ => None,
    }
}

/// Returns whether a type consists of standard types alone. It needs no check, which saves compile time.
pub(crate) fn is_plain(ty: &Type) -> bool {
    const PLAIN: &str = "bool char f32 f64 i8 i16 i32 i64 i128 isize u8 u16 u32 u64 u128 usize \
        BTreeMap BTreeSet Option String Vec VecDeque < > ,";
    tokens_in(ty).iter().all(|token| is_one_of(token, PLAIN))
}

/// Returns the type as code outside the state's own items has to write it.
pub(crate) fn without_self(ty: &Type, state: &Ident) -> Type {
    fn replace(tokens: TokenStream, state: &Ident) -> TokenStream {
        let replace_one = |mut token: TokenTree| {
            let span = token.span();
            match &token {
                TokenTree::Ident(name) if name == "Self" => token = state.clone().into(),
                TokenTree::Group(group) => token = Group::new(group.delimiter(), replace(group.stream(), state)).into(),
                _ => {}
            }
            token.set_span(span);
            token
        };
        tokens.into_iter().map(replace_one).collect()
    }
    syn::parse2(replace(ty.to_token_stream(), state)).unwrap_or_else(|_| ty.clone())
}

/// Returns the name as an identifier, which is raw if it is a keyword.
pub(crate) fn identifier(name: &str, span: Span) -> Option<Ident> {
    let mut parsed: Ident = syn::parse_str(name).or_else(|_| syn::parse_str(&format!("r#{name}"))).ok()?;
    parsed.set_span(span);
    Some(parsed)
}

/// Parses the value of an option `name = ".."`.
pub(crate) fn stored_name(option: &syn::meta::ParseNestedMeta<'_>) -> syn::Result<Ident> {
    let text: LitStr = option.value()?.parse()?;
    identifier(&text.value(), text.span())
        .ok_or_else(|| syn::Error::new(text.span(), "write a name that a method could have, such as \"check_out\""))
}

/// The user's mistakes. They expand to their errors.
#[derive(Default)]
pub(crate) struct Mistakes(Vec<syn::Error>);

impl Mistakes {
    pub(crate) fn add(&mut self, part: impl ToTokens, advice: impl Display) {
        self.0.push(syn::Error::new_spanned(part, advice));
    }

    pub(crate) fn note<T>(&mut self, result: syn::Result<T>) -> Option<T> {
        result.map_err(|error| self.0.push(error)).ok()
    }

    pub(crate) fn count(&self) -> usize {
        self.0.len()
    }

    /// Replaces a wrong type by a [check](crate::checks) that fails with this error. The compiler prints equal errors once.
    pub(crate) fn replace_type(&mut self, ty: &mut Type, advice: &str) {
        let error = syn::Error::new_spanned(&*ty, advice);
        let failed = error.to_compile_error();
        *ty = Type::Verbatim(quote!(raft_actor::attributes::support::Checked<(), (), { #failed }>));
        self.0.push(error);
    }
}

impl ToTokens for Mistakes {
    fn to_tokens(&self, tokens: &mut TokenStream) {
        tokens.extend(self.0.iter().map(syn::Error::to_compile_error));
    }
}

/// Puts items into a scope of their own, in which they find the library as `__support`.
///
/// The path is relative, because a program may know `raft_actor` only through the prelude of the entities.
pub(crate) fn in_own_scope(items: TokenStream) -> TokenStream {
    quote! {
        #[allow(dead_code, deprecated, private_bounds, unused_imports, unused_variables, clippy::all, clippy::pedantic)]
        const _: () = {
            use raft_actor::attributes::support::{self as __support, Otherwise as _};
            #items
        };
    }
}
