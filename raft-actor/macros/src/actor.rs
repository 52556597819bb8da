//! Joins a state and its handlers: makes the module of messages, the methods of clients, and the call of `replicated_actor!`.

use std::collections::BTreeSet;

use proc_macro2::TokenStream;
use quote::{format_ident, quote, quote_spanned};
use syn::Type;
use syn::ext::IdentExt;
use syn::parse::ParseStream;
use syn::spanned::Spanned;

use crate::checks::Checks;
use crate::handler::{Handler, Methods, is_job_result, is_method_of_clients};
use crate::message::{Message, declare_module};
use crate::nested::NestedActor;
use crate::state::{Collection, State, single_use_macro_name};
use crate::syntax::{Mistakes, at, conditions, in_own_scope, text_of};

/// Takes the options of `#[replicated]` in parentheses, the struct, and its `impl`.
pub(crate) fn expand(input: ParseStream<'_>) -> syn::Result<TokenStream> {
    let options;
    syn::parenthesized!(options in input);
    // Both attributes have reported their own mistakes.
    let mut state = State::read(options.parse()?, input.parse()?, &mut Mistakes::default());
    let name = &state.item.ident;
    let Methods { mut handlers, of_state_machine } = Methods::read(&mut input.parse()?, name, &mut Mistakes::default());
    let mut mistakes = separate_stored_names(&state, &mut handlers);
    let messages: Vec<_> = handlers.iter().map(|handler| Message::of(name, &state.module, handler)).collect();
    separate_actor_names(&mut state.actors, &messages, &mut mistakes);
    let mut checks = Checks::new(name, Some(quote!(#name::__FIELDS_CHECKED)));
    let (types, impls): (Vec<_>, TokenStream) = messages.iter().map(|message| message.implement(&mut checks)).unzip();
    // The check of a timer looks at all impls of `Update`, and each outbox has one. If that named this check, they would form a cycle.
    let outboxes = list_outboxes(&state, &checks);
    for timers in state.collections.iter().filter(|collection| collection.has_timers()) {
        checks.require(&timers.item, quote!(__support::IsTimerOf<#name>));
    }
    let lists = lists(&state, &handlers, &types, &outboxes, &checks);
    let declaration = declaration(&state, &checks);
    let declared = describe_for_roots(&state, !of_state_machine.is_empty());
    let versions =
        handlers.iter().filter_map(|handler| handler.since.as_ref()).map(|since| state.assert_reaches(since));
    let version = state.version.iter();
    let dates = need_for_dates(&state, &checks);
    let is_by_hand = |name: &str| of_state_machine.iter().any(|method| method.sig.ident == name);
    let time = if is_by_hand("queries_read_time") { None } else { need_for_time(&state, &handlers, &checks) };
    let undeclared =
        if is_by_hand("needs_date_and_random") { None } else { warn_of_undeclared_dates(&state, &handlers) };
    let methods = quote!(#(fn version(&self) -> u32 { #version })* #dates #time #(#of_state_machine)*);
    let module = declare_module(name, &state.item.vis, &state.module, &messages, &state.actors);
    let (client_trait, client_impl) = client_methods(&state, &messages, &types);
    let checked = checks.checked(name);
    let machine = quote_spanned!(at(name)=>
        raft_actor::replicated_actor!(#name { @checked(#checked, #declaration) #lists methods { #methods } });
    );
    let scope = in_own_scope(quote! {
        #checks #impls #client_impl #declared #(#versions)* #machine
    });
    let once = single_use_macro_name(name);
    let used_up = quote!(#[allow(unused_macros)] macro_rules! #once { ($($methods:tt)*) => {}; });
    Ok(quote!(#mistakes #module #client_trait #scope #undeclared #used_up))
}

/// Reports each field with `#[actor]` whose method or wrapper has a name that is taken, and leaves that name to its owner.
fn separate_actor_names(actors: &mut [NestedActor], messages: &[Message<'_>], mistakes: &mut Mistakes) {
    for NestedActor { field, wrapper, has_method, .. } in actors {
        *has_method = !is_method_of_clients(field) && messages.iter().all(|message| message.handler.method != *field);
        if !*has_method {
            mistakes.add(&*field, format!("clients have a method `{field}` already. Give this field another name"));
        } else if messages.iter().any(|message| message.existing().is_none() && message.name == *wrapper) {
            mistakes
                .add(&*field, format!("a handler has the message `{wrapper}` already. Give this field another name"));
            *wrapper = format_ident!("__{}", wrapper);
        }
    }
}

/// Returns the method that asks for the date and random numbers, if this actor or one in its fields may need them.
fn need_for_dates(state: &State, checks: &Checks) -> Option<TokenStream> {
    let own = state.needs_date_and_random;
    let actors = state.actors.iter().map(|actor| checks.checked(&actor.ty));
    let needs = quote!([#own #(, <#actors as raft_actor::StateMachine>::needs_date_and_random())*].contains(&true));
    (own || !state.actors.is_empty()).then(|| quote!(fn needs_date_and_random() -> bool { #needs }))
}

/// Returns the method that asks for a recent time in reads, if a query of this actor or of one in its fields may need that.
fn need_for_time(state: &State, handlers: &[Handler], checks: &Checks) -> Option<TokenStream> {
    let own = handlers.iter().any(|handler| handler.reads_time);
    let actors = state.actors.iter().map(|actor| checks.checked(&actor.ty));
    let needs = quote!([#own #(, <#actors as raft_actor::StateMachine>::queries_read_time())*].contains(&true));
    (own || !state.actors.is_empty()).then(|| quote!(fn queries_read_time() -> bool { #needs }))
}

/// Returns code that warns of the first call of `ctx.now()` or `ctx.random()`, if the actor does not declare them. It warns only where the
/// trait `DateAndRandom` is imported, because a program's own trait may have methods with these names.
fn warn_of_undeclared_dates(state: &State, handlers: &[Handler]) -> Option<TokenStream> {
    // A root has the dates that one of its actors declares.
    if state.needs_date_and_random || !state.actors.is_empty() {
        return None;
    }
    let warning = syn::Ident::new("__declaration_is_missing", handlers.iter().find_map(|handler| handler.reads_date)?);
    Some(quote! {
        const _: fn(&raft_actor::ApplyContext<'_>) = |__ctx| {
            #[allow(unused_imports)]
            use raft_actor::attributes::support::WithoutDates as _;
            __ctx.#warning();
        };
    })
}

/// Returns what a root has to know of this actor if it has it in a field.
fn describe_for_roots(state: &State, has_own_methods: bool) -> TokenStream {
    let name = &state.item.ident;
    let version = state.constant_version();
    let outboxes = state.collections.iter().filter(|collection| collection.kind == "Outbox");
    let outboxes = outboxes.map(|outbox| outbox.field.unraw().to_string());
    let has_actors = !state.actors.is_empty();
    let is_supervised = state.is_supervised;
    let has_schema = state.schema.is_some();
    quote! {
        impl raft_actor::nested::support::Declared for #name {
            const COMMANDS_VERSION_OF_ACTOR: u32 = #version;
            const OUTBOXES: &'static [&'static str] = &[#(#outboxes),*];
            const HAS_ACTORS: bool = #has_actors;
            const IS_SUPERVISED: bool = #is_supervised;
            const HAS_OWN_METHODS: bool = #has_own_methods;
            const HAS_OWN_SCHEMA: bool = #has_schema;
        }
    }
}

/// Reports each handler whose stored name is taken, and gives it another one.
fn separate_stored_names(state: &State, handlers: &mut [Handler]) -> Mistakes {
    let outboxes = state.collections.iter().filter(|collection| collection.kind == "Outbox");
    let mut taken: BTreeSet<_> =
        outboxes.flat_map(|outbox| [true, false].map(|is_command| (is_command, outbox.field.unraw()))).collect();
    let mut mistakes = Mistakes::default();
    for Handler { stored_name, is_command, method, .. } in handlers {
        if !taken.insert((*is_command, stored_name.unraw())) {
            mistakes.add(
                &*stored_name,
                format!(
                    "an outbox or another handler is stored as `{stored_name}`. Choose another name with \
                     `#[handler(name = \"..\")]`"
                ),
            );
            *stored_name = format_ident!("__{}", method);
        }
    }
    mistakes
}

/// Returns the list `outboxes` of `replicated_actor!`.
fn list_outboxes(state: &State, checks: &Checks) -> TokenStream {
    let outboxes = state.collections.iter().filter(|collection| collection.kind == "Outbox");
    let listed = outboxes.map(|Collection { field, item, .. }| {
        let item = checks.checked(item);
        quote!(#field: #item)
    });
    quote!(outboxes { #(#listed),* })
}

/// Returns the lists of `replicated_actor!`.
fn lists(state: &State, handlers: &[Handler], types: &[Type], outboxes: &TokenStream, checks: &Checks) -> TokenStream {
    let [commands, queries] = [true, false].map(|is_command| {
        let listed = handlers.iter().zip(types).filter(move |(handler, _)| handler.is_command == is_command);
        listed.map(|(Handler { stored_name, .. }, ty)| quote!(#stored_name: #ty))
    });
    let of_kind = |kind| state.collections.iter().filter(move |collection| collection.kind == kind);
    let [timers, date_timers, feeds] = ["Timers", "DateTimers", "Feed"].map(|kind| {
        of_kind(kind).map(|Collection { field, since, .. }| {
            let since = since.iter();
            quote!(#(#[since(#since)])* #field)
        })
    });
    let freeing = handlers.iter().filter(|handler| handler.frees_space).map(|handler| &handler.stored_name);
    let versioned = handlers
        .iter()
        .filter_map(|Handler { stored_name, since, .. }| since.as_ref().map(|since| quote!(#stored_name: #since)));
    let actors = state.actors.iter().map(|actor| actor.list(&state.item.ident, &state.module, checks));
    let (earlier, functions): (Vec<_>, Vec<_>) = state.migrations.iter().cloned().unzip();
    let schema = state.schema.as_ref().map(|number| quote!(schema { #number, migrate(#(#earlier = #functions),*) }));
    quote! {
        @since { #(#versioned),* }
        @actors { #(#actors)* }
        commands { #(#commands),* }
        queries { #(#queries),* }
        timers { #(#timers),* }
        date_timers { #(#date_timers),* }
        #outboxes
        feeds { #(#feeds),* }
        frees_space { #(#freeing),* }
        #schema
    }
}

fn declaration(state: &State, checks: &Checks) -> TokenStream {
    let is_supervised = state.is_supervised;
    let searches = state.searched.iter().map(|field| {
        let name = field.ident.as_ref().map_or_else(|| text_of(&field.ty), text_of);
        let ty = checks.checked(&field.ty);
        let search = if state.is_deserialized(field) { quote!(collection_within) } else { quote!(collection_named_by) };
        let conditions = conditions(field);
        let start = field.ty.span().unwrap();
        let place = format!("{}:{}", start.file(), start.line());
        quote!(#conditions (#name, #place, raft_actor::attributes::support::#search::<#ty>()))
    });
    let actors = state.actors.iter().map(|actor| checks.checked(&actor.ty));
    quote! {
        || raft_actor::attributes::support::join_declarations(
            raft_actor::attributes::support::declare(
                ::core::any::type_name::<Self>(),
                #is_supervised,
                &[#(#searches),*]
            ),
            &[#(<#actors as raft_actor::StateMachine>::HOOKS.declaration),*],
        )
    }
}

/// Returns the trait with a method for each handler, and its impl for all clients.
fn client_methods(
    State { item, module, actors, .. }: &State,
    messages: &[Message<'_>],
    types: &[Type],
) -> (TokenStream, TokenStream) {
    let state = &item.ident;
    let visibility = &item.vis;
    let name = format_ident!("{}Methods", state, span = at(state));
    let client = quote!(raft_actor::RaftClient<#state>);
    let is_for_callers = |(message, _): &(&Message<'_>, _)| {
        !message.handler.has_taken_name() && !message.existing().is_some_and(|parameter| is_job_result(&parameter.ty))
    };
    let method = |(message, ty): (&Message<'_>, &Type)| {
        let Handler { method, docs, is_command, parameters, result, .. } = message.handler;
        let (send, error) =
            if *is_command { (quote!(call), quote!(WriteError)) } else { (quote!(ask), quote!(ReadError)) };
        let reply = quote!(raft_actor::attributes::Reply<#result, <Self as #client>::#error>);
        // A declaration binds nothing, so its parameters can have their names for the documentation.
        let names = parameters.iter().map(|it| it.name.clone()).collect();
        let [documented, signature] = [names, message.variables()].map(|names: Vec<_>| {
            let types = parameters.iter().map(|it| &it.ty);
            quote!(fn #method(&self, #(#names: #types),*) -> #reply)
        });
        let literal = message.literal();
        (quote!(#(#docs)* #documented;), quote!(#signature { <Self as #client>::#send::<#ty>(self, #literal) }))
    };
    let of_actors = actors.iter().filter(|actor| actor.has_method).map(|actor| actor.client_method(module));
    let (declared, implemented): (TokenStream, TokenStream) =
        messages.iter().zip(types).filter(is_for_callers).map(method).chain(of_actors).unzip();
    let doc = format!("The handlers of `{state}`, as methods of each of its clients.");
    (
        quote! {
            #[doc = #doc]
            #[allow(dead_code, missing_docs, unreachable_pub, clippy::all)]
            #visibility trait #name: #client { #declared }
        },
        quote!(impl<__Client: #client> #name for __Client { #implemented }),
    )
}
