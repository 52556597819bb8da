//! The commands that begin a cluster with the data of one node, after a restore or a recovery.

use std::path::Path;

use raft_actor_server::internal::ProgramRecord;
use ureq::http::uri::Authority;

use super::command_line::CommandLine;

/// The option in each printed command of a copy, which is a backup that was restored under another cluster name. The old cluster
/// probably still runs, and has done the jobs of the backup.
pub(super) const COPY_OPTION: &str = "--pause-jobs";

/// Ends the instructions for a copy.
pub(super) const COPY_ADVICE: &str = "\
This is a copy under another name, so --pause-jobs keeps it from repeating the jobs of the old cluster. To resume the jobs,
restart its nodes without that option.
Your program's tasks, timers and routes still run. Give the copy no database, credentials or addresses of the old cluster.";

/// The only node of a restored or recovered cluster, and the former members that may join it.
pub(super) struct NewClusterPlan<'a> {
    /// The text of the data's [`ProgramRecord`].
    pub(super) program: &'a str,
    pub(super) cluster: &'a str,
    pub(super) node: u64,
    /// Where the node listens for other nodes.
    pub(super) address: &'a str,
    pub(super) data_dir: &'a Path,
    /// The ids and addresses of the other nodes that the old cluster had.
    pub(super) others: &'a [(u64, &'a str)],
    /// Whether the cluster has another name than the old one. Its commands then pause the jobs, and name none of the `others`.
    pub(super) is_copy: bool,
}

impl NewClusterPlan<'_> {
    /// Returns the shell commands that start the cluster, with instructions for the operator.
    pub(super) fn commands(&self) -> String {
        let Self { program, cluster, node, address, data_dir, others, is_copy } = *self;
        let others = if is_copy { &[] } else { others };
        let pause = if is_copy { COPY_OPTION } else { "" };
        let scope = ProgramRecord::embedded_scope(program);
        let program = ProgramRecord::parse(program);
        let start = CommandLine::program(program.name.as_deref().unwrap_or("PROGRAM"));
        let start = if scope.is_some() { start } else { start.fixed("node") };
        let ports_of = |address: &str| {
            let app = program.has_port.then(|| guess_address(address, 2_000));
            let ports = CommandLine::default().option("--listen", address);
            ports.option("--http", guess_http_address(address)).optional("--app", app)
        };
        let peers = [(node, address)].into_iter().chain(others.iter().copied());
        let last_options = CommandLine::default().fixed("--peer").peers(peers).fixed(pause);
        let url = format!("http://{}{}", guess_http_address(address), scope.unwrap_or_default());
        let first = start.clone().option("--id", node).option("--cluster", cluster).path("--data-dir", data_dir);
        // With `--join`, no node founds a cluster if its directory is empty one day.
        let first = first.options_of(&ports_of(address)).fixed("--join").options_of(&last_options);
        let mut text = format!(
            "Start this node:\n  {first}\nStart each other node with --join and an empty directory, and add it:"
        );
        let example = [(node + 1, "HOST:PORT")];
        for (id, address) in if others.is_empty() { &example } else { others } {
            let other = start.clone().fixed("--join").option("--id", id).option("--cluster", cluster);
            let other =
                other.fixed("--data-dir NEW_DIRECTORY").options_of(&ports_of(address)).options_of(&last_options);
            text.push_str(&format!("\n  {other}\n  {}", CommandLine::add_through(&url, id, address)));
        }
        if program.name.is_none() {
            text.push_str(
                "\nThe data does not name its program. If yours has other options, give it the same settings.",
            );
            if is_copy {
                text.push_str(" In Rust, --pause-jobs is HostBuilder::pause_jobs.");
            }
        }
        let guessed = if program.has_port { "--http and --app" } else { "--http" };
        if is_copy {
            text.push_str(&format!("\nThe addresses after {guessed} are guesses.\n{COPY_ADVICE}"));
        } else {
            text.push_str(&format!(
                "\nAdd your other options, such as --secret. The addresses after {guessed} are guesses.\n\
                 Do not start nodes with their old directories: a majority of them would continue the old cluster.",
            ));
        }
        text
    }
}

/// Guesses where a node serves HTTP. The manual has 8101 for the node that listens on 7101, and so on.
pub(super) fn guess_http_address(address: &str) -> String {
    guess_address(address, 1_000)
}

fn guess_address(address: &str, ports_above: u16) -> String {
    let guess = || {
        let address: Authority = address.parse().ok()?;
        Some(format!("{}:{}", address.host(), address.port_u16()?.checked_add(ports_above)?))
    };
    guess().unwrap_or_else(|| "HOST:PORT".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan() -> NewClusterPlan<'static> {
        NewClusterPlan {
            program: "",
            cluster: "c",
            node: 1,
            address: "a:1",
            data_dir: Path::new("d"),
            others: &[(2, "b:2")],
            is_copy: false,
        }
    }

    #[test]
    fn each_command_of_a_copy_pauses_jobs_and_names_no_old_node() {
        let text = NewClusterPlan { is_copy: true, ..plan() }.commands();
        let starts = text.lines().filter(|line| line.contains("PROGRAM node"));
        assert_eq!(
            Vec::from_iter(starts.map(|line| line.ends_with(" --peer 1=a:1 --pause-jobs"))),
            [true; 2],
            "{text}"
        );
        assert!(!text.contains("b:2") && text.contains("HostBuilder::pause_jobs"), "{text}");
        assert!(!plan().commands().contains("pause"));
    }

    #[test]
    fn no_printed_command_founds_a_cluster() {
        let text = plan().commands();
        let starts = text.lines().filter(|line| line.contains("PROGRAM node"));
        let is_safe = |line: &str| line.contains(" --join ") && line.ends_with(" --peer 1=a:1,2=b:2");
        assert_eq!(starts.map(is_safe).collect::<Vec<_>>(), [true; 2], "{text}");
    }

    #[test]
    fn printed_commands_guess_ports_and_keep_hosts() {
        assert_eq!([guess_http_address("localhost:1"), guess_http_address("DB:1")], ["localhost:1001", "DB:1001"]);
        assert_eq!([guess_http_address("[::1]:7102"), guess_http_address("db:65000")], ["[::1]:8102", "HOST:PORT"]);
    }
}
