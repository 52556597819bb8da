//! `#[indexes]`: makes an index of each method of a table's row.

use proc_macro2::{Span, TokenStream};
use quote::{format_ident, quote, quote_spanned};
use syn::ext::IdentExt;
use syn::parse::Parser;
use syn::{ImplItem, ImplItemFn, ReturnType, Type};

use crate::syntax::{Mistakes, at, has_option, head_of, mentions, take_attributes};

const MISPLACED: &str =
    "write `#[indexes(key = KEY)]` on `impl YourRow`, without a trait. KEY is the type of the table's key";

#[derive(Default)]
struct Options {
    is_unique: bool,
    /// Whether the method returns any number of keys.
    is_each: bool,
}

pub(crate) fn expand(options: TokenStream, tokens: TokenStream) -> syn::Result<TokenStream> {
    let misplaced = || syn::Error::new(Span::call_site(), MISPLACED);
    let syn::Item::Impl(mut block) = syn::parse2(tokens)? else { return Err(misplaced()) };
    if block.trait_.is_some() {
        return Err(misplaced());
    }
    let mut mistakes = Mistakes::default();
    let mut key = mistakes.note(read_key(options));
    if !block.generics.params.is_empty() {
        key = None;
        mistakes.add(&block.generics, "the row of a table cannot be generic. Name its types");
    }
    let mut names = Vec::new();
    let mut constants = TokenStream::new();
    for item in &mut block.items {
        let ImplItem::Fn(method) = item else { continue };
        let options = read_options(method, &mut mistakes);
        if let (Some(key), true) = (&key, check_signature(method, &options, &mut mistakes)) {
            let name =
                format_ident!("{}", method.sig.ident.unraw().to_string().to_uppercase(), span = at(&method.sig.ident));
            constants.extend(declare(method, &options, (&name, names.len()), key));
            names.push(name);
        }
    }
    let row = &block.self_ty;
    let impls = key.map(|key| {
        let list = quote!(raft_actor::collections::table::IndexList<#key, Self>);
        quote_spanned! {at(row)=>
            #[allow(dead_code, clippy::all, clippy::pedantic)]
            impl #row { #constants }

            impl raft_actor::collections::table::Indexed<#key> for #row {
                fn declare_indexes(__list: #list) -> #list {
                    __list #(.with(Self::#names))*
                }
            }
        }
    });
    Ok(quote!(#mistakes #block #impls))
}

fn read_key(options: TokenStream) -> syn::Result<Type> {
    let mut key = None;
    let parser = syn::meta::parser(|option| {
        if !option.path.is_ident("key") {
            return Err(option.error(MISPLACED));
        }
        key = Some(option.value()?.parse()?);
        Ok(())
    });
    parser.parse2(options)?;
    key.ok_or_else(|| syn::Error::new(Span::call_site(), MISPLACED))
}

fn read_options(method: &mut ImplItemFn, mistakes: &mut Mistakes) -> Options {
    let mut options = Options::default();
    for attribute in take_attributes(&mut method.attrs, "index") {
        if matches!(attribute.meta, syn::Meta::Path(_)) {
            continue;
        }
        mistakes.note(attribute.parse_nested_meta(|option| {
            match option.path.require_ident()?.to_string().as_str() {
                "unique" => options.is_unique = true,
                "each" => options.is_each = true,
                _ => return Err(option.error("write `unique`, `each` or both")),
            }
            Ok(())
        }));
    }
    options
}

/// Returns whether the method can be an index.
fn check_signature(method: &ImplItemFn, options: &Options, mistakes: &mut Mistakes) -> bool {
    let signature = &method.sig;
    let borrows_row = signature.receiver().is_some_and(|it| it.reference.is_some() && it.mutability.is_none());
    let is_plain = signature.asyncness.is_none() && signature.generics.type_params().next().is_none();
    let advice = match &signature.output {
        _ if !borrows_row || !is_plain || signature.inputs.len() > 2 => {
            "an index takes `&self`, and may take the row's key by reference. Move a helper to another `impl`"
        }
        _ if has_option(&method.attrs, "cfg", "cfg") => "all members need the same indexes. Remove the `cfg`",
        ReturnType::Default => "an index returns the row's key in that index. Move a helper to another `impl`",
        ReturnType::Type(_, result) if mentions(result, "& impl") => {
            "an index owns its keys. Return a type such as `String`, or `Vec<String>` with `#[index(each)]`"
        }
        ReturnType::Type(_, result) if options.is_unique && !options.is_each && is_option(result) => {
            "only one row could have `None`. Write `#[index(unique, each)]`, so that such rows have no entry"
        }
        ReturnType::Type(..) => return true,
    };
    mistakes.add(&signature.ident, advice);
    false
}

fn is_option(ty: &Type) -> bool {
    head_of(ty).is_some_and(|(name, _)| name == "Option")
}

/// Returns the constant with this name for the index at this position.
fn declare(method: &ImplItemFn, options: &Options, (name, position): (&syn::Ident, usize), key: &Type) -> TokenStream {
    let ImplItemFn { vis, sig, .. } = method;
    let ReturnType::Type(_, result) = &sig.output else { unreachable!("the signature was checked") };
    let function = &sig.ident;
    let text = function.unraw().to_string();
    let doc = format!("The index of the method `{text}`.");
    let is_unique = options.is_unique;
    let argument = (sig.inputs.len() == 2).then(|| quote_spanned!(at(&sig.inputs[1])=> , __key));
    let call = quote!(Self::#function(__row #argument));
    let (item, add) = if options.is_each {
        (quote_spanned!(at(result)=> <#result as ::core::iter::IntoIterator>::Item), quote!(__keys.extend(#call)))
    } else {
        (quote!(#result), quote!(__keys.push(#call)))
    };
    quote! {
        #[doc = #doc]
        #vis const #name: raft_actor::collections::table::Index<#key, Self, #item, #is_unique> =
            raft_actor::collections::table::Index::declare(#text, #position, |__row, __key, __keys| #add);
    }
}
