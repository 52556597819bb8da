//! Lets an operator call a query by its name, with JSON. The names come from the `Deserialize` of the state machine's queries.

use std::marker::PhantomData;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::attributes::type_search::{NamedParts, Search, named_parts};
use crate::encoding::skipped::Unread;
use crate::encoding::writer::Writable;
use crate::encoding::{decode, encode_readable, encode_request, split_variant, to_json, write_to_exact_buffer};
use crate::state_machine::StateMachine;

/// The queries of one state machine.
#[derive(Debug, Clone, Copy)]
pub struct NamedQueries {
    enter: fn(&mut Search),
    /// Decodes a query, and encodes it as a client would.
    check: fn(&[u8]) -> Result<Bytes, String>,
    /// Encodes an answer again, so that a value such as a UUID is a text.
    make_readable: fn(&[u8]) -> Option<Vec<u8>>,
}

/// One query.
struct Handler {
    /// The variants that lead to it. That of a nested actor's field begins with `@`.
    variants: Vec<&'static str>,
    parameters: &'static [&'static str],
}

impl Handler {
    fn name(&self) -> String {
        Vec::from_iter(self.variants.iter().map(|variant| variant.trim_start_matches('@'))).join(".")
    }

    fn describe(&self) -> String {
        if self.parameters.is_empty() {
            self.name()
        } else {
            format!("{} {{{}}}", self.name(), self.parameters.join(", "))
        }
    }
}

/// The arguments of a query within its variants.
struct Call<'a, A>(&'a [&'static str], &'a A);

impl<A: Serialize> Serialize for Call<'_, A> {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0.split_first() {
            Some((variant, inner)) => serializer.collect_map([(variant, Call(inner, self.1))]),
            None => self.1.serialize(serializer),
        }
    }
}

fn check<Q: Serialize + DeserializeOwned + Send>(encoded: &[u8]) -> Result<Bytes, String> {
    let (query, unread) = Unread::during(|| decode::<Q>(encoded));
    let query = query.map_err(|error| error.to_string())?;
    if let Some(unknown) = unread.skipped.first() {
        return Err(format!("it has no argument `{unknown}`"));
    }
    write_to_exact_buffer(|out| encode_request(query, out)).map_err(|error| error.to_string())
}

fn make_readable<A: Serialize + DeserializeOwned + Send>(encoded: &[u8]) -> Option<Vec<u8>> {
    encode_readable(&decode::<A>(encoded).ok()?).ok()
}

impl NamedQueries {
    /// Returns the queries of `S`.
    pub const fn of<S: StateMachine>() -> Self {
        Self {
            enter: |search| drop(search.enter(PhantomData::<S::Query>)),
            check: check::<S::Query>,
            make_readable: make_readable::<S::Answer>,
        }
    }

    /// Lists the variants at this path of the query's type, and those of the actors in fields.
    fn list(&self, path: &[usize], outer: &[&'static str]) -> Vec<Handler> {
        let NamedParts::Variants(names) = named_parts(path, self.enter) else { return Vec::new() };
        let handlers_of = |(number, name): (usize, &&'static str)| {
            let path = [path, &[number]].concat();
            let variants = [outer, &[*name]].concat();
            match named_parts(&path, self.enter) {
                _ if name.starts_with('@') => self.list(&path, &variants),
                NamedParts::Fields(parameters) => vec![Handler { variants, parameters }],
                NamedParts::Variants(_) | NamedParts::None => vec![Handler { variants, parameters: &[] }],
            }
        };
        names.iter().enumerate().flat_map(handlers_of).collect()
    }

    /// Returns the encoded query with this name and these arguments.
    ///
    /// # Errors
    /// If there is no such query, or the arguments do not fit it. The text lists what exists.
    pub fn encode(&self, name: &str, arguments: Option<&impl Serialize>) -> Result<Bytes, String> {
        let all = self.list(&[], &[]);
        if all.is_empty() {
            return Err("this program has no queries with names".to_owned());
        }
        let Some(handler) = all.iter().find(|handler| handler.name() == name) else {
            let known = Vec::from_iter(all.iter().map(Handler::describe)).join(", ");
            return Err(format!("there is no query `{name:.200}`. The queries are: {known}"));
        };
        let check = |call: &dyn Writable| (self.check)(&encode_readable(call).map_err(|error| error.to_string())?);
        let variants = &handler.variants;
        let no_fields = std::collections::BTreeMap::<(), ()>::new();
        // No arguments and `{}` are the same, although a query without parameters is stored as a unit.
        let empty = encode_readable(&no_fields).ok();
        let checked = match arguments.filter(|arguments| encode_readable(arguments).ok() != empty) {
            Some(arguments) => check(&Call(variants, arguments)),
            None => check(&Call(variants, &())).or_else(|_| check(&Call(variants, &no_fields))),
        };
        checked.map_err(|why| format!("the arguments do not fit the query {}: {why:.500}", handler.describe()))
    }

    /// Returns the encoded answer to the query with this name as JSON.
    pub fn answer_to_json(&self, name: &str, answer: &[u8]) -> String {
        let readable = (self.make_readable)(answer);
        let mut result = readable.as_deref().unwrap_or(answer);
        // The answer of an actor lies in the same variants as its query.
        for part in name.split('.') {
            match split_variant(result) {
                Some((variant, inner)) if variant.trim_start_matches('@') == part => result = inner,
                Some(_) | None => break,
            }
        }
        to_json(result, &|_, _| None)
    }
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use serde_json::{Value, json};

    use super::*;
    use crate as raft_actor;
    use crate::attributes::{handlers, replicated};
    use crate::encoding::encode_answer;

    #[replicated]
    #[derive(Default)]
    struct Limiter {
        uses: u64,
    }

    #[handlers]
    impl Limiter {
        fn uses(&self) -> u64 {
            self.uses
        }
    }

    #[replicated]
    #[derive(Default)]
    struct Router {
        #[actor]
        limiter: Limiter,
    }

    #[handlers]
    impl Router {
        fn route(&self, to: IpAddr, hops: Option<u8>) -> (IpAddr, u8) {
            (to, hops.unwrap_or(1))
        }
    }

    fn ask(name: &str, arguments: Option<Value>) -> Result<String, String> {
        let queries = NamedQueries::of::<Router>();
        let query = decode(&queries.encode(name, arguments.as_ref())?).unwrap();
        Ok(queries.answer_to_json(name, &encode_answer(&mut Router::default().query(query)).unwrap()))
    }

    #[test]
    fn query_takes_and_gives_readable_values() {
        assert_eq!(ask("route", Some(json!({"to": "10.0.0.1"}))).unwrap(), r#"["10.0.0.1",1]"#);
        assert_eq!([None, Some(json!({}))].map(|none| ask("limiter.uses", none).unwrap()), ["0", "0"]);
    }

    #[test]
    fn error_lists_what_exists() {
        assert_eq!(
            ask("rout", None).unwrap_err(),
            "there is no query `rout`. The queries are: route {to, hops}, limiter.uses"
        );
        let unfit = "the arguments do not fit the query route {to, hops}: ";
        let misspelt = ask("route", Some(json!({"to": "10.0.0.1", "hop": 3})));
        assert_eq!(misspelt.unwrap_err(), format!("{unfit}it has no argument `hop`"));
        for arguments in [None, Some(json!({"to": 5})), Some(json!("10.0.0.1"))] {
            assert!(ask("route", arguments).unwrap_err().starts_with(unfit));
        }
    }
}
