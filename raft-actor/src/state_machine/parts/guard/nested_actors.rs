//! Warns of two edits of nested actors that compile and pass all tests, but have no effect in a cluster that runs already.
//!
//! Only the earlier build knows what was there before, so each member keeps an outline of its actors in its record.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::state_machine::api::hooks::NestedOutline;

/// The versions of the actors of a build. It is stored, so its names never change.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ActorVersions {
    root: u32,
    schema: u32,
    /// By the name of the field.
    nested: BTreeMap<String, u32>,
}

/// The actors of this build, as its constructor has made them.
#[derive(Debug, Clone)]
pub(crate) struct OwnActors {
    pub(crate) root_name: &'static str,
    pub(crate) root_version: u32,
    pub(crate) schema: u32,
    pub(crate) nested: Vec<NestedOutline>,
}

impl OwnActors {
    pub(super) fn versions(&self) -> ActorVersions {
        let nested = self.nested.iter().map(|actor| (actor.field.to_owned(), actor.version)).collect();
        ActorVersions { root: self.root_version, schema: self.schema, nested }
    }

    /// `earlier`: the actors of the build that has run on this member before.
    pub(super) fn warnings(&self, earlier: &ActorVersions) -> Vec<String> {
        let root = self.root_name;
        let warn = |&NestedOutline { field, version, differs_from_default }| match earlier.nested.get(field) {
            Some(before) if *before < version && version <= earlier.root => Some(format!(
                "the version of the actor in the field `{field}` has risen to {version}, but that guards nothing: ctx.version() is the \
                 version of the root {root}, which was {} already. Members with the old and the new rule would get different results, unless \
                 one build at a time is in charge. Stop this rollout, give both actors the version {}, and test for that; see \
                 docs/guide/SEVERAL_ACTORS.md",
                earlier.root,
                earlier.root.saturating_add(1)
            )),
            // A migration gives the actor its value.
            None if differs_from_default && earlier.schema == self.schema => Some(format!(
                "the actor in the field `{field}` of {root} is new, so this cluster gives it its Default, and not the value from the \
                 program's constructor. Set its values with a command. In a cluster that has not run this release yet, \
                 #[serde(default = \"FUNCTION\")] on the field does that too"
            )),
            Some(_) | None => None,
        };
        self.nested.iter().filter_map(warn).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn actors(root_version: u32, till: Option<(u32, bool)>) -> OwnActors {
        let outline = |(version, differs_from_default)| NestedOutline { field: "till", version, differs_from_default };
        OwnActors { root_name: "Shop", root_version, schema: 0, nested: till.map(outline).into_iter().collect() }
    }

    #[test]
    fn only_an_edit_without_effect_gets_a_warning() {
        let first = actors(1, Some((0, true)));
        for (earlier, own, expected) in [
            (&first, actors(1, Some((1, true))), Some("the root Shop, which was 1 already")),
            (&first, actors(2, Some((1, true))), Some("both actors the version 2")),
            (&first, actors(2, Some((2, true))), None),
            (&first, first.clone(), None),
            (&actors(1, Some((1, false))), first.clone(), None),
            (&actors(0, None), first.clone(), Some("gives it its Default")),
            (&actors(0, None), actors(1, Some((1, false))), None),
            (&actors(0, None), OwnActors { schema: 1, ..first.clone() }, None),
        ] {
            let warnings = own.warnings(&earlier.versions());
            assert_eq!(warnings.len(), usize::from(expected.is_some()), "{own:?}: {warnings:?}");
            assert!(warnings.iter().zip(expected).all(|(warning, part)| warning.contains(part)), "{warnings:?}");
        }
    }
}
