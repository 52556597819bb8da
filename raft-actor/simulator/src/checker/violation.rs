//! The results of checks.

use std::fmt;

use raft_actor::consensus::NodeId;

/// A property that does not hold.
///
/// # The main checks
/// A failure's message begins with the name of the check that failed. The checks are implemented independently of the code that
/// they test, and run for each group separately. These are the most important ones:
///
/// | what must hold | names of the checks |
/// |---|---|
/// | All servers give the same responses, and have the same state. States are compared every 256 entries, and after loading a snapshot | `same_response_everywhere`, `equal_states` |
/// | All servers apply an entry in the same history (timeline id) | `one_history` |
/// | Responses and answers match a copy of the state machine that runs alone | `response_of_a_replay`, `answer_of_a_replay` |
/// | Each request ends by its deadline, and quickly while there is no fault | `every_caller_is_answered`, `answers_promptly` |
/// | Sessions keep their guarantees | `once_in_a_session`, `first_answer_again`, `outages_do_not_count`, `forgotten_is_not_applied` |
/// | Log time stays within its bounds | `log_time_is_not_fast`, `log_time_loses_little` |
/// | All servers get the same date and seed with a command, and the date never goes back | `one_date_and_seed`, `date_never_goes_back` |
/// | A destroyed member stays destroyed. If its group returns to the host, the new member starts empty and is marked for repair. Its term is not lower than the old member's | `destroyed_for_good`, `destroyed_is_durable`, `rejoins_as_a_new_member` |
/// | Without faults, there are no needless elections or snapshot transfers | `leads_in_peace`, `entries_before_snapshots`, `terms_rise_for_a_reason` |
/// | An automatic membership change ends, and keeps a majority | `automatic_change_ends`, `majority_remains` |
/// | A host that returns with a new disk becomes a member within a minute, if all members are running | `waiting_host_is_added`, `new_group_has_all_members` |
/// | A `RemoteClient` gets correct answers. Some seeds of the program `raft-sim` test that in an extra run | `remote_client_is_served`, `remote_answer_is_right`, `remote_error_is_temporary` |
/// | Timers never fire early, are punctual while there is no fault, and do not stay overdue after the faults have ended | `alarm_is_never_early`, `alarm_is_punctual`, `alarm_ends` |
/// | With [`outbox`](crate::SimCluster::outbox), the workers get each message as promised | `delivered_at_least_once`, `delivery_id_is_stable`, `attempts_rise`, `failed_attempt_has_its_delay` |
/// | With [`feed`](crate::SimCluster::feed), the consumers get each event, and resume even after a restore or a recovery | `each_event_once_in_order`, `compacted_is_true` |
/// | The waiting reads of a [`server_task`](crate::SimCluster::server_task) never go back, and no wake-up is lost | `waiting_read_goes_forward` |
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Violation {
    /// The name of the property, which never changes, for example `election_safety`.
    pub invariant: &'static str,
    /// The server that violates it, if it is a single one.
    pub node: Option<NodeId>,
    /// A description with the values that were found.
    pub what: String,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.invariant, self.what)
    }
}

impl std::error::Error for Violation {}

/// The result of a check.
pub(crate) type Verdict = Result<(), Violation>;

/// Returns a violation with this invariant, node and message, unless the condition holds.
macro_rules! ensure {
    ($invariant:literal, $node:expr, $holds:expr, $($what:tt)+) => {
        if !$holds {
            let node: Option<raft_actor::consensus::NodeId> = $node.into();
            return Err($crate::checker::Violation { invariant: $invariant, node, what: format!($($what)+) });
        }
    };
}
pub(super) use ensure;
