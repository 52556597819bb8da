//! `raftctl entities`: lists the keys of entities.

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use raft_actor::internal::ErrorCode;
use raft_actor_server::http::bodies::{KeysAnswer, TypesAnswer};
use serde_json::json;

use super::errors::{Failure, refused};
use super::node_client::NodeClient;
use super::printer::Printer;
use super::shards;
use super::user_text::{format_key, printable};

/// Lists the entities, one on each line. --timeout holds for each page of keys
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  raftctl entities --type cart --prefix eu- | sort -u")]
pub(super) struct EntitiesOptions {
    /// Only the keys of this type, by its name in the program
    #[arg(long = "type", value_name = "NAME")]
    entity_type: Option<String>,
    /// The same as --type
    #[arg(value_name = "TYPE", conflicts_with = "entity_type")]
    plain_type: Option<String>,
    /// Only the keys that begin with this text
    #[arg(long, value_name = "TEXT", allow_negative_numbers = true)]
    prefix: Option<String>,
}

pub(super) fn list(
    node: &NodeClient,
    out: Printer,
    EntitiesOptions { entity_type, plain_type, prefix }: &EntitiesOptions,
) -> Result<(), Failure> {
    let timeout = node.time_left();
    let entity_type = entity_type.as_deref().or(plain_type.as_deref());
    shards::require(node)?;
    let known = node.get::<TypesAnswer>("/raft/entities")?;
    let known = Vec::from_iter(known.types.iter().map(String::as_str));
    if entity_type.is_some_and(|wanted| !known.contains(&wanted)) {
        let detail = format!("there is no such entity type; the types are {}", known.join(", "));
        return Err(refused(ErrorCode::BadParameter, detail));
    }
    for name in known.into_iter().filter(|name| entity_type.is_none_or(|wanted| wanted == *name)) {
        let label = if entity_type.is_some() { String::new() } else { format!("{} ", printable(name)) };
        let encoded = utf8_percent_encode(name, NON_ALPHANUMERIC);
        let mut next = Some(0);
        while let Some(cursor) = next {
            let node = node.with_time_left(timeout);
            let path = format!("/raft/entities?type={encoded}&cursor={cursor}&{}", node.leader_timeout_ms());
            let page = node.get::<KeysAnswer>(&path)?;
            let keys =
                Vec::from_iter(page.keys.iter().filter(|key| key.starts_with(prefix.as_deref().unwrap_or_default())));
            if !keys.is_empty() {
                let text = || Vec::from_iter(keys.iter().map(|key| format!("{label}{}", format_key(key)))).join("\n");
                out.print(text, keys.iter().map(|key| json!({ "type": name, "key": key })))?;
            }
            next = page.next;
        }
    }
    Ok(())
}
