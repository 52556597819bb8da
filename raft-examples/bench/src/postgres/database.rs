//! Runs a PostgreSQL primary, its standbys, and three web servers in front of them.

use std::fs::{self, OpenOptions, Permissions};
use std::io::Write;
use std::net::TcpStream;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use tokio_postgres::Config;

use super::{Outcome, web_server};
use crate::options::RaftBench;
use crate::processes::{Processes, poll};

const USER: &str = "seats";
/// The user and the group `nobody`. PostgreSQL refuses to run as root.
const NOBODY: u32 = 65_534;

/// A commit waits for fsync. The buffers hold all rows, and no checkpoint is forced during a run.
const SETTINGS: &str = "
listen_addresses = '127.0.0.1'
unix_socket_directories = ''
fsync = on
synchronous_commit = on
shared_buffers = 512MB
max_wal_size = 4GB
max_connections = 400
";
/// A commit also waits for the fsync of one of the two standbys, so it is on a majority of three disks.
const QUORUM: &str = "synchronous_standby_names = 'ANY 1 (standby1, standby2)'\n";
const TABLES: &str = "CREATE TABLE seats (seat integer PRIMARY KEY, guest text NOT NULL);
CREATE TABLE visits (id integer PRIMARY KEY, count bigint NOT NULL);
INSERT INTO visits VALUES (1, 0)";

pub(super) fn connection_to(port: u16) -> Config {
    Config::new().host("127.0.0.1").port(port).user(USER).dbname("postgres").clone()
}

/// The running servers. Dropping this stops them.
pub(super) struct Database {
    programs: PathBuf,
    is_root: bool,
    /// The primary, and then its standbys.
    servers: Vec<Child>,
    /// The ports of these servers.
    ports: Vec<u16>,
    /// The web servers. The databases take the ports for Raft.
    web_servers: Processes,
}

impl Database {
    /// `programs`: the directory with `postgres`, `initdb` and the other programs.
    pub(super) async fn start(programs: &Path, has_standbys: bool, options: &RaftBench) -> Outcome<Self> {
        let web_servers = Processes::new(options)?;
        let directory = web_servers.directory();
        let is_root = directory.metadata()?.uid() == 0;
        if is_root {
            chown(directory, Some(NOBODY), Some(NOBODY))?;
            fs::set_permissions(directory, Permissions::from_mode(0o700))?;
        }
        let port_of = |address: &str| address.rsplit_once(':').and_then(|(_, port)| port.parse().ok());
        let ports = web_servers.addresses.values().filter_map(|addresses| port_of(&addresses.raft)).collect();
        let mut database = Self { programs: programs.to_owned(), is_root, servers: Vec::new(), ports, web_servers };
        database.start_primary(has_standbys).await?;
        if has_standbys {
            database.start_standbys().await?;
        }
        database.sql(TABLES)?;
        database.start_web_servers().await?;
        Ok(database)
    }

    async fn start_primary(&mut self, has_standbys: bool) -> Outcome<()> {
        self.run("initdb", &["-D", "data-0", "-U", USER, "-A", "trust", "--no-locale", "--no-sync"])?;
        let file = self.web_servers.directory().join("data-0/postgresql.conf");
        let quorum = if has_standbys { QUORUM } else { "" };
        write!(OpenOptions::new().append(true).open(file)?, "{SETTINGS}{quorum}")?;
        self.start_next_server()?;
        if poll(|| self.sql("SELECT 1").ok()).await.is_none() {
            self.sql("SELECT 1").map_err(|error| self.failure(&format!("does not answer ({error})")))?;
        }
        Ok(())
    }

    async fn start_standbys(&mut self) -> Outcome<()> {
        for number in [1, 2] {
            let source = format!("host=127.0.0.1 port={} user={USER} application_name=standby{number}", self.ports[0]);
            self.run("pg_basebackup", &["-D", &format!("data-{number}"), "-d", &source, "-R", "-c", "fast"])?;
            self.start_next_server()?;
        }
        let count = "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'";
        let have_joined = || self.sql(count).ok().filter(|count| count == "2");
        poll(have_joined).await.ok_or_else(|| self.failure("gets no standbys"))?;
        Ok(())
    }

    fn start_next_server(&mut self) -> Outcome<()> {
        let number = self.servers.len();
        let log = OpenOptions::new().create(true).append(true).open(self.log())?;
        let mut command = self.command("postgres");
        command.args(["-D", &format!("data-{number}"), "-p", &self.ports[number].to_string()]);
        self.servers.push(command.stdout(Stdio::null()).stderr(log).spawn()?);
        Ok(())
    }

    async fn start_web_servers(&mut self) -> Outcome<()> {
        for (id, http) in (1..).zip(self.http_addresses()) {
            let mut command = Command::new(std::env::current_exe()?);
            command.args([web_server::COMMAND, "--http", &http, "--primary", &self.ports[0].to_string()]);
            self.web_servers.spawn(id, command)?;
            poll(|| TcpStream::connect(&http).ok()).await.ok_or("a web server for PostgreSQL does not start")?;
        }
        Ok(())
    }

    pub(super) fn http_addresses(&self) -> Vec<String> {
        self.web_servers.addresses.values().map(|addresses| addresses.http.clone()).collect()
    }

    /// Lets a commit wait this long for others that share its fsync.
    pub(super) fn set_commit_delay(&self, microseconds: u32) -> Outcome<()> {
        self.sql(&format!("ALTER SYSTEM SET commit_delay = {microseconds}"))?;
        self.sql("SELECT pg_reload_conf()").map(drop)
    }

    /// Runs a statement at the primary, and returns its result.
    pub(super) fn sql(&self, statement: &str) -> Outcome<String> {
        let port = self.ports[0].to_string();
        self.run("psql", &["-XAtw", "-h", "127.0.0.1", "-p", &port, "-U", USER, "-d", "postgres", "-c", statement])
    }

    fn run(&self, program: &str, arguments: &[&str]) -> Outcome<String> {
        let output = self.command(program).args(arguments).output().map_err(|error| {
            let path = self.programs.join(program);
            let user = if self.is_root { " The user nobody has to be able to run it." } else { "" };
            format!("cannot run {}: {error}. Install PostgreSQL, and give the directory of initdb with --programs DIR.{user}", path.display())
        })?;
        if !output.status.success() {
            return Err(format!("{program} has failed: {}", String::from_utf8_lossy(&output.stderr).trim()).into());
        }
        Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(self.programs.join(program));
        command.current_dir(self.web_servers.directory()).stdin(Stdio::null());
        if self.is_root {
            command.uid(NOBODY).gid(NOBODY);
        }
        command
    }

    fn log(&self) -> PathBuf {
        self.web_servers.directory().join("postgres.log")
    }

    fn failure(&self, what: &str) -> String {
        let log = fs::read_to_string(self.log()).unwrap_or_default();
        format!("PostgreSQL {what}. Its log ends with: {}", log.lines().last().unwrap_or_default())
    }
}

/// SIGKILL would leave the children of a server running, and its shared memory allocated.
impl Drop for Database {
    fn drop(&mut self) {
        for (number, mut server) in std::mem::take(&mut self.servers).into_iter().enumerate() {
            if self.run("pg_ctl", &["stop", "-D", &format!("data-{number}"), "-m", "immediate", "-W"]).is_err() {
                // The server may have ended already.
                let _ = server.kill();
            }
            let _ = server.wait();
        }
    }
}
