//! The commands that begin a cluster with the data of one node, after a restore or a recovery.

use raft_actor_server::internal::ProgramRecord;

/// The option in each printed command of a copy, which is a backup that was restored under another cluster name. The old cluster
/// probably still runs, and has done the jobs of the backup.
pub(super) const COPY_OPTION: &str = " --pause-jobs";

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
    pub(super) data_dir: &'a str,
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
        let name = shell_quote(program.name.as_deref().unwrap_or("PROGRAM"));
        let start = if scope.is_some() { name } else { format!("{name} node") };
        let scope = scope.filter(|scope| !scope.is_empty()).map(shell_quote).unwrap_or_default();
        let app = |address| {
            if program.has_port { format!(" --app {}", guess_address(address, 2_000)) } else { String::new() }
        };
        let own_app = app(address);
        let cluster = shell_quote(cluster);
        let data_dir = shell_quote(data_dir);
        let http = guess_http_address(address);
        let peers: Vec<String> = [(node, address)].iter().chain(others).map(|(id, at)| format!("{id}={at}")).collect();
        let peers = shell_quote(&peers.join(","));
        // With `--join`, no node founds a cluster if its directory is empty one day.
        let mut text = format!(
            "Start this node:\n  \
             {start} --id {node} --cluster {cluster} --data-dir {data_dir} --listen {address} --http {http}{own_app} --join --peer {peers}{pause}\n\
             Start each other node with --join and an empty directory, and add it:"
        );
        let example = [(node + 1, "HOST:PORT")];
        for (id, address) in if others.is_empty() { &example } else { others } {
            let its_http = guess_http_address(address);
            let its_app = app(address);
            text.push_str(&format!(
                "\n  {start} --join --id {id} --cluster {cluster} --data-dir NEW_DIRECTORY --listen {address} \
                 --http {its_http}{its_app} --peer {peers}{pause}\n  \
                 raftctl --node http://{http}{scope} add {id}={address}"
            ));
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
    let (host, port) = address.rsplit_once(':').unwrap_or((address, ""));
    let port = port.parse::<u16>().ok().and_then(|port| port.checked_add(ports_above));
    port.map_or_else(|| "HOST:PORT".to_owned(), |port| format!("{host}:{port}"))
}

/// Quotes a word for a shell, if it needs that.
pub(super) fn shell_quote(text: &str) -> String {
    let is_plain = |letter: char| letter.is_alphanumeric() || "-_./:=,@%+".contains(letter);
    if !text.is_empty() && text.chars().all(is_plain) {
        text.to_owned()
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAN: NewClusterPlan<'static> = NewClusterPlan {
        program: "",
        cluster: "c",
        node: 1,
        address: "a:1",
        data_dir: "d",
        others: &[(2, "b:2")],
        is_copy: false,
    };

    #[test]
    fn each_command_of_a_copy_pauses_jobs_and_names_no_old_node() {
        let text = NewClusterPlan { is_copy: true, ..PLAN }.commands();
        let starts = text.lines().filter(|line| line.contains("PROGRAM node"));
        assert_eq!(
            Vec::from_iter(starts.map(|line| line.ends_with(" --peer 1=a:1 --pause-jobs"))),
            [true; 2],
            "{text}"
        );
        assert!(!text.contains("b:2") && text.contains("HostBuilder::pause_jobs"), "{text}");
        assert!(!PLAN.commands().contains("pause"));
    }

    #[test]
    fn no_printed_command_founds_a_cluster() {
        let text = PLAN.commands();
        let starts = text.lines().filter(|line| line.contains("PROGRAM node"));
        let is_safe = |line: &str| line.contains(" --join ") && line.ends_with(" --peer 1=a:1,2=b:2");
        assert_eq!(starts.map(is_safe).collect::<Vec<_>>(), [true; 2], "{text}");
    }

    #[test]
    fn printed_commands_quote_names_and_guess_ports() {
        assert_eq!([shell_quote("shop"), shell_quote("d 1"), shell_quote("it's")], ["shop", "'d 1'", r"'it'\''s'"]);
        assert_eq!([guess_http_address("[::1]:7102"), guess_http_address("db:65000")], ["[::1]:8102", "HOST:PORT"]);
    }
}
