//! `#[handlers]`: reads the methods of an actor, and finds the mistakes in their signatures.

use proc_macro2::{Span, TokenStream};
use quote::{format_ident, quote};
use syn::ext::IdentExt;
use syn::{
    Attribute, Expr, FnArg, Ident, ImplItem, ImplItemFn, ItemImpl, Pat, PatType, ReturnType, Type, parse_quote,
    parse_quote_spanned,
};

use crate::state::{macro_name, single_use_macro_name};
use crate::syntax::{
    Mistakes, at, has_option, head_of, identifier, is_one_of, mentions, stored_name, take_attributes, tokens_in,
    without_self,
};

/// The methods that clients have anyway. With a handler `shutdown`, `raft.shutdown()` would still stop the node.
const CLIENT_METHODS: &str = "addr admin apply_once ask ask_lease ask_local ask_stamped ask_until call call_as_leader call_stamped \
    change_membership clone connected_to deliver deliver_to deliver_with delivery_host events follow follow_batches follow_from group \
    if_exists into key observe observe_feed once read read_lease read_local read_stamped session shutdown sleep snapshot \
    status stopped subscribe transfer_leadership version wait_for wait_for_version watch with_timeout without_session write \
    write_as_leader write_many write_once write_sequenced";

/// How the parameters of a handler are stored.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shape {
    /// By their names, or as a unit struct if there are none.
    Default,
    Fields,
    Tuple,
    /// The only parameter is a message of the user.
    Message,
}

pub(crate) struct Handler {
    pub(crate) method: Ident,
    pub(crate) stored_name: Ident,
    pub(crate) docs: Vec<Attribute>,
    pub(crate) is_command: bool,
    pub(crate) frees_space: bool,
    /// `None` if its block decides.
    pub(crate) is_atomic: Option<bool>,
    pub(crate) since: Option<Expr>,
    pub(crate) shape: Shape,
    pub(crate) parameters: Vec<Parameter>,
    /// The position of the context among the arguments.
    pub(crate) context: Option<usize>,
    /// The place of its first call of `ctx.now()` or `ctx.random()`.
    pub(crate) reads_date: Option<Span>,
    /// Whether this is a query that may call `ctx.time()`.
    pub(crate) reads_time: bool,
    pub(crate) result: Type,
    /// Generated code does not call such a method, because that would give further errors.
    pub(crate) has_mistake: bool,
}

pub(crate) struct Parameter {
    pub(crate) name: Ident,
    pub(crate) ty: Type,
    pub(crate) serde: Vec<Attribute>,
}

#[derive(Default)]
pub(crate) struct Methods {
    pub(crate) handlers: Vec<Handler>,
    pub(crate) of_state_machine: Vec<ImplItemFn>,
}

pub(crate) fn expand(options: TokenStream, tokens: TokenStream) -> syn::Result<TokenStream> {
    let misplaced = || syn::Error::new(Span::call_site(), "write `#[handlers]` on `impl YourState`, without a trait");
    let syn::Item::Impl(mut block) = syn::parse2(tokens.clone())? else { return Err(misplaced()) };
    if block.trait_.is_some() {
        return Err(misplaced());
    }
    let state = head_of(&block.self_ty).ok_or_else(misplaced)?.0.clone();
    let mut mistakes = Mistakes::default();
    let is_atomic = is_one_of(&options, "atomic");
    if !options.is_empty() && !is_atomic {
        mistakes.add(options, "write only `atomic` here, and the options of an actor in `#[replicated(..)]`");
    }
    let methods = Methods::read(&mut block, &state, &mut mistakes);
    crate::atomic::rewrite(&mut block, &methods.handlers, is_atomic);
    let holder = macro_name(&state);
    let once = single_use_macro_name(&state);
    // The struct has reported its generic parameters.
    let actor = block.generics.params.is_empty().then(|| quote!(#holder! { #once #tokens }));
    Ok(quote!(#mistakes #block #actor))
}

impl Methods {
    /// Leaves the block as the compiler should see it.
    pub(crate) fn read(block: &mut ItemImpl, state: &Ident, mistakes: &mut Mistakes) -> Self {
        let mut methods = Self::default();
        block.items.retain_mut(|item| {
            let ImplItem::Fn(method) = item else {
                if matches!(item, ImplItem::Macro(_)) {
                    mistakes.add(
                        item,
                        "`#[handlers]` cannot see into a macro. Write its methods out, or move it to another `impl`",
                    );
                }
                return true;
            };
            if !take_attributes(&mut method.attrs, "state_machine").is_empty() {
                methods.of_state_machine.push(ImplItemFn { vis: syn::Visibility::Inherited, ..method.clone() });
                return false;
            }
            if method.sig.receiver().is_some() {
                methods.handlers.push(Handler::read(method, state, mistakes));
            } else if !take_attributes(&mut method.attrs, "handler").is_empty() {
                mistakes.add(&method.sig.ident, "write `&mut self` for a command, or `&self` for a query");
            } else if is_one_of(&method.sig.ident, "checks_snapshots frees_space") {
                mistakes.add(&method.sig.ident, "write `#[state_machine]` on a method of the trait `StateMachine`");
            }
            true
        });
        methods
    }
}

impl Handler {
    /// Reads a job, which is declared like a method: `charge: fn(cents: u64) -> bool`.
    pub(crate) fn of_job(name: &Ident, job: &syn::TypeBareFn, owner: &Ident, mistakes: &mut Mistakes) -> Self {
        let parameters = job.inputs.iter().map(|syn::BareFnArg { attrs, name, ty }| {
            let name = name.as_ref().map_or_else(|| Ident::new("_", at(ty)), |(name, _)| name.clone());
            quote!(#(#attrs)* #name: #ty)
        });
        let result = &job.output;
        let shape = (!job.inputs.is_empty()).then(|| quote!(#[handler(fields)]));
        let mut method = parse_quote!(#shape fn job(&mut self, #(#parameters),*) #result {});
        Self { method: name.clone(), ..Self::read(&mut method, owner, mistakes) }
    }

    fn read(method: &mut ImplItemFn, state: &Ident, mistakes: &mut Mistakes) -> Self {
        let before = mistakes.count();
        let name = &method.sig.ident;
        let mut handler = Self {
            method: name.clone(),
            stored_name: name.clone(),
            docs: take_attributes(&mut method.attrs.clone(), "doc"),
            is_command: method.sig.receiver().is_some_and(|receiver| receiver.mutability.is_some()),
            frees_space: false,
            is_atomic: None,
            since: None,
            shape: Shape::Default,
            parameters: Vec::new(),
            context: None,
            reads_date: None,
            reads_time: false,
            result: parse_quote_spanned!(at(name)=> ()),
            has_mistake: false,
        };
        for attribute in take_attributes(&mut method.attrs, "handler") {
            if !matches!(attribute.meta, syn::Meta::Path(_)) {
                mistakes.note(attribute.parse_nested_meta(|option| handler.read_option(&option)));
            }
        }
        for since in take_attributes(&mut method.attrs, "since") {
            if handler.is_command {
                handler.since = mistakes.note(since.parse_args());
            } else {
                mistakes.add(since, "a query does not reach the log, so it needs no version. Remove this");
            }
        }
        check_signature(method, mistakes);
        let generics = Vec::from_iter(method.sig.generics.type_params().map(|it| it.ident.to_string())).join(" ");
        let own = |ty: &mut Type, mistakes: &mut Mistakes| {
            if mentions(ty, &generics) || mentions(ty, "impl") {
                mistakes
                    .replace_type(ty, "a handler cannot be generic. Name the type, or move a helper to another `impl`");
            } else if mentions(ty, "&") || (mentions(ty, "'") && !mentions(ty, "static")) {
                mistakes.replace_type(
                    ty,
                    "this value travels between nodes. Write a type that owns it, such as `String` for `&str`, \
                    or move a helper to another `impl`",
                );
            }
            without_self(ty, state)
        };
        for argument in &mut method.sig.inputs {
            let FnArg::Typed(argument) = argument else { continue };
            if handler.read_context(argument, mistakes) {
                handler.reads_date = find_call(&argument.pat, &method.block, "now random");
                handler.reads_time = !handler.is_command && may_read_time(&argument.pat, &method.block);
                require_entity(argument, &mut method.block, state);
            } else {
                let ty = own(&mut argument.ty, mistakes);
                handler.read_parameter(argument, ty, mistakes);
            }
        }
        if let ReturnType::Type(_, result) = &mut method.sig.output {
            handler.result = own(result, mistakes);
        }
        if handler.shape == Shape::Message && handler.parameters.len() != 1 {
            mistakes.add(&handler.method, "write the message as the only parameter beside the context");
            handler.shape = Shape::Fields;
        }
        Self { has_mistake: mistakes.count() > before, ..handler }
    }

    fn read_option(&mut self, option: &syn::meta::ParseNestedMeta<'_>) -> syn::Result<()> {
        match option.path.require_ident()?.to_string().as_str() {
            "name" => self.stored_name = stored_name(option)?,
            "frees_space" if self.is_command => self.frees_space = true,
            "frees_space" => return Err(option.error("a query needs no space. Remove this, or write `&mut self`")),
            "atomic" if !self.is_command => return Err(option.error("a query changes nothing. Remove this")),
            "atomic" if option.input.peek(syn::Token![=]) => {
                self.is_atomic = Some(option.value()?.parse::<syn::LitBool>()?.value);
            }
            "atomic" => self.is_atomic = Some(true),
            "fields" | "tuple" | "message" if self.shape != Shape::Default => {
                return Err(option.error("write only one of `message`, `tuple` and `fields`"));
            }
            "fields" => self.shape = Shape::Fields,
            "tuple" => self.shape = Shape::Tuple,
            "message" => self.shape = Shape::Message,
            _ => {
                return Err(
                    option.error("write `name = \"..\"`, `atomic`, `frees_space`, `message`, `tuple` or `fields`")
                );
            }
        }
        Ok(())
    }

    /// Returns whether the argument is the context.
    fn read_context(&mut self, argument: &mut PatType, mistakes: &mut Mistakes) -> bool {
        let ty = &mut *argument.ty;
        let is_borrowed = mentions(ty, "&");
        if !(mentions(ty, "ApplyContext QueryContext") || is_borrowed && mentions(ty, "Context")) {
            return false;
        }
        if self.is_command && !(is_borrowed && mentions(ty, "ApplyContext")) {
            mistakes.replace_type(ty, "a method with `&mut self` is a command. Write `&mut ApplyContext<'_>`");
        } else if !self.is_command && (!is_borrowed || mentions(ty, "mut") || !mentions(ty, "QueryContext")) {
            mistakes.replace_type(
                ty,
                "a method with `&self` is a query. Write `&QueryContext`, or `&mut self` for a command",
            );
        }
        self.context = Some(self.parameters.len());
        true
    }

    fn read_parameter(&mut self, argument: &mut PatType, ty: Type, mistakes: &mut Mistakes) {
        let serde = take_attributes(&mut argument.attrs, "serde");
        if self.shape == Shape::Default && is_job_result(&ty) {
            self.shape = Shape::Message;
        }
        if !self.is_command && self.shape == Shape::Message && is_job_result(&ty) {
            mistakes.add(&ty, "the result of a job is a command. Write `&mut self`");
        }
        // The underscore of an unused parameter is not stored, because the compiler suggests that edit.
        let name = if let Pat::Ident(name) = &*argument.pat { name.ident.unraw().to_string() } else { String::new() };
        let name = identifier(name.strip_prefix('_').unwrap_or(&name), at(&argument.pat));
        if matches!(self.shape, Shape::Default | Shape::Fields) {
            let has = |names| has_option(&serde, "serde", names);
            match &name {
                None => mistakes.add(
                    &argument.pat,
                    "the log stores the name of this parameter. Give it one, or write `#[handler(message)]` if it is \
                     a message",
                ),
                Some(name) if has("default skip_serializing_if") && !(has("default") && has("rename")) => mistakes.add(
                    &argument.pat,
                    format!(
                        "a parameter that may be missing would hide a later rename. \
                         Write `#[serde(default, rename = \"{}\")]`",
                        name.unraw()
                    ),
                ),
                Some(_) => {}
            }
        }
        let name = name.unwrap_or_else(|| format_ident!("value_{}", self.parameters.len()));
        self.parameters.push(Parameter { name, ty, serde });
    }

    pub(crate) fn has_taken_name(&self) -> bool {
        is_method_of_clients(&self.method)
    }
}

pub(crate) fn is_method_of_clients(name: &Ident) -> bool {
    is_one_of(name, CLIENT_METHODS)
}

pub(crate) fn is_job_result(ty: &Type) -> bool {
    head_of(ty).is_some_and(|(name, job)| name == "Done" && job.is_some())
}

fn check_signature(method: &ImplItemFn, mistakes: &mut Mistakes) {
    let signature = &method.sig;
    let name = &method.sig.ident;
    if let Some(keyword) = signature.asyncness {
        mistakes.add(
            keyword,
            "a handler cannot wait, because every member runs it. Remove `async`, and leave the waiting to a worker: \
            push to an `Outbox`, or call `ctx.start` in an entity",
        );
    } else if let Some(receiver) = signature.receiver().filter(|receiver| receiver.reference.is_none()) {
        mistakes.add(receiver, "write `&mut self` for a command, or `&self` for a query");
    } else if has_option(&method.attrs, "cfg", "cfg") {
        mistakes.add(name, "all members need the same handlers. Remove the `cfg`, or move a helper to another `impl`");
    } else if name == "version" {
        mistakes.add(
            name,
            "write the version of commands as `#[replicated(version = N)]`, or give this handler another name",
        );
    } else if is_one_of(name, CLIENT_METHODS) {
        mistakes.add(
            name,
            format!(
                "clients have a method `{name}` of their own. Give this handler another name. \
            If it was stored as `{name}` before, add `#[handler(name = \"{name}\")]`"
            ),
        );
    }
}

/// If the body uses a method that only the context of an entity has, begins it with the [check](crate::checks) that the state is one.
fn require_entity(PatType { pat, ty, .. }: &PatType, body: &mut syn::Block, state: &Ident) {
    let Pat::Ident(syn::PatIdent { ident: context, mutability, .. }) = &**pat else { return };
    let Some(call) = find_call(pat, body, "key send start publish delete") else { return };
    let mut state = state.clone();
    state.set_span(call);
    body.stmts.insert(
        0,
        parse_quote! {
            let #mutability #context: raft_actor::attributes::support::Checked<
                Self, #ty, { <#state as raft_actor::attributes::IsEntity>::OK }
            > = #context;
        },
    );
}

/// Returns whether the body uses the parameter `context` for anything but a method that does not give the time. Another function that gets
/// the context may read the time.
fn may_read_time(context: &Pat, body: &syn::Block) -> bool {
    let Pat::Ident(syn::PatIdent { ident: context, .. }) = context else { return !matches!(context, Pat::Wild(_)) };
    // The last tokens let a body end with the context.
    let tokens = tokens_in(&quote!(#body ; ;));
    tokens.windows(3).filter(|usage| is_one_of(&usage[0], &context.to_string())).any(|usage| {
        let is_timeless = is_one_of(&usage[1], ".") && is_one_of(&usage[2], "key index history version revision");
        !is_timeless
    })
}

/// Returns the place at which the body first calls one of these methods on the parameter `context`.
fn find_call(context: &Pat, body: &syn::Block, methods: &str) -> Option<Span> {
    let Pat::Ident(syn::PatIdent { ident: context, .. }) = context else { return None };
    // The first token lets a body begin with the call.
    let tokens = tokens_in(&quote!(; #body));
    let is_call = |call: &&[_]| {
        !is_one_of(&call[0], ".")
            && is_one_of(&call[1], &context.to_string())
            && is_one_of(&call[2], ".")
            && is_one_of(&call[3], methods)
    };
    tokens.windows(4).find(is_call).map(|call| call[3].span())
}
