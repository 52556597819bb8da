//! `raftctl entities`: lists the keys of entities.

use serde_json::json;

use super::node_client::NodeClient;
use super::{Failure, Printer, shards};

/// Lists the entities, one on each line. --timeout holds for each page of keys
#[derive(Debug, Default, clap::Args)]
#[command(after_help = "Example:\n  raftctl entities --type cart --prefix eu- | sort -u")]
pub(super) struct EntitiesOptions {
    /// Only the keys of this type, as entities! names it
    #[arg(long = "type", value_name = "NAME")]
    entity_type: Option<String>,
    /// The same as --type
    #[arg(value_name = "TYPE", conflicts_with = "entity_type")]
    plain_type: Option<String>,
    /// Only the keys that begin with this text
    #[arg(long, value_name = "TEXT")]
    prefix: Option<String>,
}

pub(super) fn list(
    node: &NodeClient,
    out: Printer,
    EntitiesOptions { entity_type, plain_type, prefix }: &EntitiesOptions,
) -> Result<(), Failure> {
    let (timeout, entity_type) = (node.time_left(), entity_type.as_deref().or(plain_type.as_deref()));
    shards::require(node)?;
    let known = node.get("/raft/entities")?;
    let known = Vec::from_iter(known["types"].as_array().into_iter().flatten().filter_map(|name| name.as_str()));
    if entity_type.is_some_and(|wanted| !known.contains(&wanted)) {
        let detail = format!("there is no such entity type; the types are {}", known.join(", "));
        return Err(Failure::Refused { error: "bad_parameter".to_owned(), detail });
    }
    for name in known.into_iter().filter(|name| entity_type.is_none_or(|wanted| wanted == *name)) {
        let label = if entity_type.is_some() { String::new() } else { format!("{name} ") };
        let encoded = String::from_iter(name.bytes().map(|byte| format!("%{byte:02X}")));
        let mut next = Some(0);
        while let Some(cursor) = next {
            let node = node.with_time_left(timeout);
            let page =
                node.get(&format!("/raft/entities?type={encoded}&cursor={cursor}&{}", node.leader_timeout_ms()))?;
            let keys = page["keys"].as_array().into_iter().flatten().filter_map(|key| key.as_str());
            let keys = Vec::from_iter(keys.filter(|key| key.starts_with(prefix.as_deref().unwrap_or_default())));
            if !keys.is_empty() {
                let text = || Vec::from_iter(keys.iter().map(|key| format!("{label}{}", printable(key)))).join("\n");
                out.print(text, keys.iter().map(|key| json!({ "type": name, "key": key })))?;
            }
            next = page["next"].as_u64();
        }
    }
    Ok(())
}

/// Quotes a key that would otherwise not be one visible line.
fn printable(key: &str) -> String {
    let is_plain = !key.is_empty() && key == key.trim() && !key.starts_with('"') && !key.contains(char::is_control);
    if is_plain { key.to_owned() } else { format!("{key:?}") }
}
