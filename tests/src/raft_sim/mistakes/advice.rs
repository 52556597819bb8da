//! Reads a printed advice as an operator does who knows nothing else.

use raft_actor::consensus::NodeId;
use raft_simulator::Violation;

/// One thing that an advice tells the operator to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::raft_sim) enum Instruction {
    /// Start the members that are down, and read the advice again.
    StartAllMembers,
    RunOneBuild,
    CheckAgain,
    /// Without a source, the operator has to look which member is right.
    Repair {
        source: Option<NodeId>,
        is_forced: bool,
    },
    RepairIfRight(NodeId),
    /// Repair from another member, if this source of a repair is lost.
    RepairIfLost(NodeId),
    StartEarlierBuild(Whom),
    /// Start the earlier build on all members, if this source of a repair is lost and no other member serves.
    GoBackIfLost(NodeId),
    StartCorrectedBuild,
    /// Start the earlier build, and let the new one keep the stored name of a field.
    GoBackAndCorrect,
    /// Skip the earlier build if another member or shard serves with the present one.
    CorrectIfBuildServes,
    AcceptReplay(String),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::raft_sim) enum Whom {
    Adviser,
    These(Vec<NodeId>),
    All,
}

/// Returns the instructions of an advice in their order. Fails if there is none, or if one has an unknown form or condition.
pub(in crate::raft_sim) fn read(advice: &str) -> Result<Vec<Instruction>, Violation> {
    let clauses = advice.split(". ").flat_map(|sentence| sentence.split(", and then "));
    let instructions: Option<Vec<_>> =
        clauses.filter(|clause| instructs(clause)).map(|clause| parse(clause, advice)).collect();
    let unknown =
        || Violation { invariant: "advice_is_known", node: None, what: format!("the operator reads: {advice}") };
    let mut instructions = instructions.filter(|all| !all.is_empty()).ok_or_else(unknown)?;
    // That is an exception to the sentence before it.
    instructions.sort_by_key(|instruction| *instruction != Instruction::CorrectIfBuildServes);
    // So is this one.
    if let [
        ..,
        repair @ Instruction::Repair { .. },
        if_lost @ (Instruction::RepairIfLost(_) | Instruction::GoBackIfLost(_)),
    ] = &mut instructions[..]
    {
        std::mem::swap(repair, if_lost);
    }
    Ok(instructions)
}

fn instructs(clause: &str) -> bool {
    let words =
        ["raftctl", "accept_replay", "start all", "one build", "check again", "earlier build", "corrected build"];
    let clause = clause.to_lowercase();
    // The second kind only repeats a repair for one outcome of the operator's look.
    let adds_nothing = clause.starts_with("do not ") || clause.starts_with("only if the majority is right");
    !adds_nothing && words.iter().any(|word| clause.contains(word))
}

fn parse(clause: &str, advice: &str) -> Option<Instruction> {
    let begins = |words| clause.starts_with(words);
    if begins("If that node is lost, choose another one with raftctl repair --from ID --force") {
        source_of_repair(advice).or_else(|| node_after(advice, "raftctl repair --from ")).map(Instruction::RepairIfLost)
    } else if begins("Only if that node is lost, all other members run, and none of them serves, return all members") {
        node_after(advice, "raftctl repair --from ").map(Instruction::GoBackIfLost)
    } else if begins("If they are right, take its state: raftctl repair --from ID --force") {
        node_after(advice, "Node ").map(Instruction::RepairIfRight)
    } else if begins("If another member or shard serves with this build") {
        clause.ends_with("go straight to the corrected build").then_some(Instruction::CorrectIfBuildServes)
    } else if begins("If ") {
        None
    } else if let Some(source) = word_after(clause, "raftctl repair --from ") {
        let is_forced = clause.contains(&format!("--from {source} --force"));
        let source = if source == "ID" { None } else { Some(NodeId::new(source.parse().ok()?)) };
        Some(Instruction::Repair { source, is_forced })
    } else if begins("First start all members that are down") {
        Some(Instruction::StartAllMembers)
    } else if begins("Run one build on all members") {
        Some(Instruction::RunOneBuild)
    } else if begins("check again") {
        Some(Instruction::CheckAgain)
    } else if begins("Start the earlier build on them and on the diverged nodes") {
        let nodes = [nodes_after(advice, "The nodes [")?, nodes_after(advice, "diverged on the nodes [")?];
        Some(Instruction::StartEarlierBuild(Whom::These(nodes.concat())))
    } else if begins("Start the earlier build, which finds its data, and let the new one keep the stored name") {
        Some(Instruction::GoBackAndCorrect)
    } else if begins("Start the earlier build,") {
        Some(Instruction::StartEarlierBuild(Whom::Adviser))
    } else if begins("Otherwise return all members to the earlier build") {
        Some(Instruction::StartEarlierBuild(Whom::All))
    } else if begins("Start it with a corrected build") {
        Some(Instruction::StartCorrectedBuild)
    } else {
        name_to_accept(clause).map(Instruction::AcceptReplay)
    }
}

/// Returns the value for `accept_replay` that a text names.
pub(super) fn name_to_accept(text: &str) -> Option<String> {
    word_after(text, "accept_replay to ").map(str::to_owned)
}

/// Returns the node for whose state a member says that it waits.
pub(super) fn source_of_repair(text: &str) -> Option<NodeId> {
    node_after(text, "the state of node ")
}

fn word_after<'a>(text: &'a str, phrase: &str) -> Option<&'a str> {
    let (_, rest) = text.split_once(phrase)?;
    let word = rest.split(|letter: char| !letter.is_ascii_alphanumeric() && !matches!(letter, '-' | ',')).next()?;
    Some(word.trim_end_matches(','))
}

fn node_after(text: &str, phrase: &str) -> Option<NodeId> {
    word_after(text, phrase)?.parse().ok().map(NodeId::new)
}

fn nodes_after(text: &str, phrase: &str) -> Option<Vec<NodeId>> {
    let (_, rest) = text.split_once(phrase)?;
    let (list, _) = rest.split_once(']')?;
    list.split(", ").map(|number| number.parse().ok().map(NodeId::new)).collect()
}
