//! The five properties of Raft (Figure 3). No rule assumes them: they have to follow from the rules.

use crate::rules::{BrokenRule, Cluster, Log, require};

/// Checks the properties for one action, which has changed the cluster from `before` to `after`.
///
/// # Errors
/// Returns the property that does not hold.
pub fn check(before: &Cluster, after: &Cluster) -> Result<(), BrokenRule> {
    for (term, then) in before.terms.iter().filter(|(_, then)| then.leader.is_some()) {
        let now = &after.terms[term];
        require(now.leader == then.leader, "election_safety", "a term has at most one leader")?;
        let has_only_grown = agree_through(&now.log, &then.log, then.log.end().1);
        require(has_only_grown, "leader_append_only", "a leader never overwrites or deletes its entries")?;
    }
    let logs = || after.servers.values().map(|server| &server.log).chain(after.terms.values().map(|term| &term.log));
    for (one, other) in logs().enumerate().flat_map(|(at, one)| logs().take(at).map(move |other| (one, other))) {
        let last_common = one.terms.iter().zip(&other.terms).rposition(|(ours, theirs)| ours == theirs);
        let do_match = last_common.is_none_or(|last| agree_through(one, other, last + 1));
        require(do_match, "log_matching", "logs with a common entry are equal up to it")?;
    }
    for (term, then) in &after.terms {
        for later in after.terms.range(term + 1..).map(|(_, later)| later).filter(|later| later.leader.is_some()) {
            let are_same = agree_through(&then.log, &later.log, then.commit.min(later.commit));
            require(are_same, "state_machine_safety", "only one entry is committed at an index")?;
            let is_complete = agree_through(&then.log, &later.log, then.commit);
            require(is_complete, "leader_completeness", "a leader has all entries that earlier leaders commit")?;
        }
    }
    Ok(())
}

/// Returns whether both logs have the same entries through this index.
fn agree_through(one: &Log, other: &Log, index: usize) -> bool {
    one.terms.get(..index).is_some_and(|terms| other.terms.starts_with(terms))
        && one.configurations.range(..=index).eq(other.configurations.range(..=index))
}
