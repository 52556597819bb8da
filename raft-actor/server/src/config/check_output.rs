//! What `--check` prints: each option, its value, and where that comes from.

use raft_actor::internal::log::OneLine;
use serde_json::json;

use super::origin::Setting;
use super::validated::ValidatedConfig;
use crate::options::Command;

impl ValidatedConfig {
    /// Describes the configuration: a table for people, or with `--json` one object per line.
    pub fn overview(&self) -> String {
        let json = match &self.command {
            Command::Dev(dev) => dev.json,
            Command::Node(node) => node.json,
        };
        if json { self.to_json_lines() } else { self.to_table() }
    }

    fn to_json_lines(&self) -> String {
        let object = |Setting { name, values, origin }: &Setting| {
            json!({ "option": name, "values": values, "origin": origin.to_string() }).to_string()
        };
        self.settings.iter().map(object).collect::<Vec<_>>().join("\n")
    }

    fn to_table(&self) -> String {
        let mut lines = vec!["This configuration is valid:".to_owned()];
        let values = |setting: &Setting| match setting.values.is_empty() {
            true => "-".to_owned(),
            false => OneLine(setting.values.join(", ")).to_string(),
        };
        let longest = |lengths: &mut dyn Iterator<Item = usize>| lengths.max().unwrap_or_default();
        let name = longest(&mut self.settings.iter().map(|setting| setting.name.len()));
        // Ignore long values when choosing the column's width, so that the other rows remain readable.
        let value =
            longest(&mut self.settings.iter().map(|setting| values(setting).len()).filter(|length| *length <= 40));
        lines.extend(
            self.settings
                .iter()
                .map(|setting| format!("  {:name$}  {:value$}  {}", setting.name, values(setting), setting.origin)),
        );
        if !self.unknown_variables.is_empty() {
            lines.push(format!("These variables are no options: {}", self.unknown_variables.join(", ")));
        }
        lines.join("\n")
    }
}
