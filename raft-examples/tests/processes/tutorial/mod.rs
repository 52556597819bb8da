//! Does what a reader of the README, the tutorial and the checklist does. The programs, the commands and their outputs come from the
//! pages. Only the ports and Cargo are replaced.

mod script;

use std::fs::{self, File};
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use std::{env, iter};

use raft_test_clusters::{Patience, ProcessCluster, Program, spawn};
use script::Script;

use crate::rustc;

const RAFTCTL: &str = env!("CARGO_BIN_EXE_raftctl");
const README: &str = include_str!("../../../../README.md");
const TUTORIAL_AND_CHECKLIST: [&str; 7] = [
    include_str!("../../../../docs/tutorial/FIRST_ACTOR.md"),
    include_str!("../../../../docs/tutorial/APPLICATION.md"),
    include_str!("../../../../docs/tutorial/TIMERS.md"),
    include_str!("../../../../docs/tutorial/SECOND_ACTOR.md"),
    include_str!("../../../../docs/tutorial/THREE_NODES.md"),
    include_str!("../../../../docs/tutorial/RELEASE.md"),
    include_str!("../../../../docs/operate/CHECKLIST.md"),
];

/// How long a script may take, with all its compilations.
const WHOLE_SCRIPT: Patience = Patience { limit: Duration::from_secs(1200), pause: Duration::from_millis(100) };

/// A shell with a process group of its own. Dropping it kills that group, and so all nodes that the shell has started.
struct Shell(Child);

impl Drop for Shell {
    fn drop(&mut self) {
        let mut kill = Command::new("bash");
        kill.args(["-c", &format!("kill -9 -- -{}", self.0.id())]).stderr(Stdio::null());
        let _ = spawn(&mut kill).wait();
        let _ = self.0.wait();
    }
}

/// Replaces the ports 7101 to 7103 and 8101 to 8103. The pages compute the last digit, so it has to stay. The 24 ports of a block
/// always have two such rows.
fn with_ports(text: &str, first_of_block: u16) -> String {
    let tens = (first_of_block + 8) / 10;
    text.replace(":710", &format!(":{tens}")).replace(":810", &format!(":{}", tens + 1))
}

/// Returns the last lines of each log in or below a directory.
fn logs(directory: &Path) -> String {
    let mut text = String::new();
    for path in fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path()) {
        if path.extension().is_some_and(|ending| ending == "log") {
            let log = fs::read_to_string(&path).unwrap_or_default();
            let lines = Vec::from_iter(log.lines());
            text += &format!("\n{}:\n{}\n", path.display(), lines[lines.len().saturating_sub(60)..].join("\n"));
        } else {
            text += &logs(&path);
        }
    }
    text
}

/// Runs the commands of the pages. Returns the logs if one of them fails.
fn follow_pages(program: &str, pages: &[&str]) -> Result<(), String> {
    let mut script = Script::default();
    pages.iter().for_each(|page| script.add_page(page));
    // The cluster gets no nodes. It only reserves the ports and a directory.
    let site = ProcessCluster::new(Program::plain(RAFTCTL), 1000);
    let text = with_ports(&[include_str!("prelude.sh"), &script.text].concat(), site.ports.bases()[0]);
    fs::write(site.path("script.sh"), text).expect("there is space");
    fs::create_dir(site.path("src")).expect("the directory is ours");

    let dependencies = script.dependencies();
    let rustc = rustc::command(&Vec::from_iter(dependencies.iter().map(String::as_str)));
    let path = env::var_os("PATH").expect("the variable is set");
    let path = iter::once(Path::new(RAFTCTL).with_file_name("")).chain(env::split_paths(&path));
    let output = File::create(site.path("script.log")).expect("the directory is ours");
    let mut bash = Command::new("bash");
    bash.arg("script.sh").arg(rustc.get_program()).args(rustc.get_args());
    bash.env("PROGRAM", program).env("PATH", env::join_paths(path).expect("valid paths")).env("no_proxy", "*");
    bash.stdin(Stdio::null()).stdout(output.try_clone().expect("an open file")).stderr(output);
    let mut shell = Shell(spawn(bash.current_dir(site.path("")).process_group(0)));

    let status = WHOLE_SCRIPT.poll(|| shell.0.try_wait().expect("a child of ours"));
    if status.is_some_and(|status| status.success()) {
        Ok(())
    } else {
        Err(format!("{status:?}\n{}", logs(&site.path(""))))
    }
}

#[test]
fn readme_leads_to_three_nodes_that_survive_a_crash() {
    // The commands above the program are for this repository.
    let program = README.find("```rust").expect("the README has a program");
    follow_pages("seats", &[&README[program..]]).unwrap_or_else(|logs| panic!("{logs}"));
}

#[test]
fn tutorial_and_checklist_lead_to_a_release_with_a_secret_and_backups() {
    follow_pages("auction", &TUTORIAL_AND_CHECKLIST).unwrap_or_else(|logs| panic!("{logs}"));
}

/// `WRITE_TUTORIAL=1` writes the files again.
#[test]
fn each_page_of_the_tutorial_links_to_the_code_that_it_has_built() {
    let mut script = Script::default();
    for page in &TUTORIAL_AND_CHECKLIST[..6] {
        script.add_page(page);
        let (_, link) = page.rsplit_once("](code/").expect("the page has the link");
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/tutorial/code").join(&link[..1]);
        if env::var_os("WRITE_TUTORIAL").is_some() {
            fs::create_dir_all(&directory).expect("the repository is writable");
            script.sources().for_each(|(name, text)| fs::write(directory.join(name), text).expect("there is space"));
        }
        for (name, text) in script.sources() {
            let linked = fs::read_to_string(directory.join(name)).unwrap_or_default();
            assert!(
                linked == text,
                "{name} in {} is outdated; run this test with WRITE_TUTORIAL=1",
                directory.display()
            );
        }
        assert_eq!(fs::read_dir(&directory).expect("it exists").count(), script.sources().count());
    }
}

#[test]
fn command_that_fails_only_at_first_fails_its_page() {
    let manifest = "```toml\n# Cargo.toml\n[dependencies]\n```";
    let fails_once = "```sh\nctl() { if [ -e tried ]; then echo ready; else touch tried; return $1; fi; }\n```";
    let follow = |commands: &str| follow_pages("none", &[manifest, fails_once, &format!("```sh\n{commands}\n```")]);
    assert!(follow("ctl 1").is_err(), "an error");
    assert!(follow("ctl 0    # prints ready").is_err(), "a wrong output");
    assert_eq!(follow("until ctl 1; do :; done    # prints ready"), Ok(()), "the page tells the reader to wait");
}
