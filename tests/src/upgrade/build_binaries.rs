//! Builds a program from the files of the workspace, or from a commit, or takes one that is built already.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::{fs, io};

use super::options::Program;

/// Cargo settings for a build that is used only once. Building takes longer than the test, so nothing is optimised.
const QUICK: [(&str, &str); 2] = [("CARGO_PROFILE_DEV_OPT_LEVEL", "0"), ("CARGO_PROFILE_DEV_DEBUG", "false")];

/// A built program.
#[derive(Debug, Clone)]
pub(super) struct Build {
    /// The short hash of its commit, `workspace`, or the path of the program.
    pub(super) name: String,
    pub(super) program: PathBuf,
}

/// Why a program cannot be built.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BuildError {
    /// Git or Cargo cannot be started.
    #[error("cannot run {program}: {source}")]
    Run {
        /// The name of the program that cannot be started.
        program: String,
        /// The error that the operating system reported.
        source: io::Error,
    },
    /// Git or Cargo has failed.
    #[error("`{command}` failed in {directory}:\n{said}")]
    Failed {
        /// The command line that failed.
        command: String,
        /// The directory in which the command ran.
        directory: PathBuf,
        /// What the command printed to standard error.
        said: String,
    },
    /// A directory cannot be created.
    #[error("cannot create {path}: {source}")]
    Directory {
        /// Path of the directory that cannot be created.
        path: PathBuf,
        /// The error that the operating system reported.
        source: io::Error,
    },
}

impl Build {
    pub(super) const WORKSPACE: &str = "workspace";

    /// Builds the files of the workspace as they are.
    pub(super) fn of_workspace(workspace: &Path, kind: Program) -> Result<Self, BuildError> {
        eprintln!("building {} of the workspace", cargo_target(kind)[2]);
        let target = std::env::var_os("CARGO_TARGET_DIR").map_or_else(|| workspace.join("target"), PathBuf::from);
        let program = cargo_build(workspace, &target, &[], kind)?;
        Ok(Self { name: Self::WORKSPACE.to_owned(), program })
    }

    /// Takes `source` as it is if it is the path of a file. Otherwise builds the commit that it names.
    pub(super) fn from_path_or_commit(
        workspace: &Path,
        workshop: &Path,
        source: &str,
        kind: Program,
    ) -> Result<Self, BuildError> {
        if Path::new(source).is_file() {
            // A bare name would be looked for in PATH.
            return Ok(Self { name: source.to_owned(), program: Path::new(".").join(source) });
        }
        eprintln!("building {} of {source} (some minutes, the first time)", cargo_target(kind)[2]);
        Self::of_commit(workspace, workshop, source, kind)
    }

    /// Builds a commit in a directory of its own below `workshop`, unless that was done before.
    fn of_commit(workspace: &Path, workshop: &Path, commit: &str, kind: Program) -> Result<Self, BuildError> {
        let commit = format!("{commit}^{{commit}}");
        let name = run_checked(Command::new("git").args(["rev-parse", "--short=7", &commit]).current_dir(workspace))?;
        let name = String::from_utf8_lossy(&name.stdout).trim().to_owned();
        let place = workshop.join(&name);
        let source = place.join("source");
        let done = place.join("built");
        let target = place.join("target");
        if done.exists() && program_in(&target, kind).exists() {
            return Ok(Self { program: program_in(&target, kind), name });
        }
        fs::create_dir_all(&source).map_err(|error| BuildError::Directory { path: source.clone(), source: error })?;
        // Use a separate Git index, so that the index of the workspace stays as it is.
        let git = |args: &[&OsStr]| {
            run_checked(
                Command::new("git").args(args).env("GIT_INDEX_FILE", place.join("index")).current_dir(workspace),
            )
        };
        let mut prefix = OsStr::new("--prefix=").to_owned();
        // Git needs a path separator at the end of the prefix.
        prefix.push(source.join(""));
        git(&["read-tree".as_ref(), name.as_ref()])?;
        git(&["checkout-index".as_ref(), "--all".as_ref(), "--force".as_ref(), &prefix])?;
        let program = cargo_build(&source, &target, &QUICK, kind)?;
        fs::write(&done, "").map_err(|error| BuildError::Directory { path: done, source: error })?;
        Ok(Self { name, program })
    }
}

fn cargo_build(source: &Path, target: &Path, settings: &[(&str, &str)], kind: Program) -> Result<PathBuf, BuildError> {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    run_checked(
        Command::new(cargo)
            .args(["build", "--locked", "--quiet", "-p"])
            .args(cargo_target(kind))
            .args(if kind == Program::Kv { ["--bin", "raftctl"].as_slice() } else { &[] })
            .env("CARGO_TARGET_DIR", target)
            .envs(settings.iter().copied())
            .current_dir(source),
    )?;
    Ok(program_in(target, kind))
}

/// Returns the package of a program, Cargo's option for it, and its name.
fn cargo_target(kind: Program) -> [&'static str; 3] {
    match kind {
        Program::Kv => ["raft-examples", "--bin", "raft-kv"],
        Program::Groups => ["raft-tests", "--example", "many_groups"],
        Program::Bank => ["raft-examples", "--example", "bank"],
    }
}

fn program_in(target: &Path, kind: Program) -> PathBuf {
    let [_, option, name] = cargo_target(kind);
    target
        .join(if option == "--bin" { "debug" } else { "debug/examples" })
        .join(format!("{name}{}", std::env::consts::EXE_SUFFIX))
}

fn run_checked(command: &mut Command) -> Result<Output, BuildError> {
    let name = command.get_program().to_string_lossy().into_owned();
    let output = command.output();
    let output = output.map_err(|source| BuildError::Run { program: name.clone(), source })?;
    if output.status.success() {
        return Ok(output);
    }
    let args = command.get_args().map(OsStr::to_string_lossy).collect::<Vec<_>>().join(" ");
    Err(BuildError::Failed {
        command: format!("{name} {args}"),
        directory: command.get_current_dir().map(Path::to_owned).unwrap_or_default(),
        said: String::from_utf8_lossy(&output.stderr).trim().to_owned(),
    })
}
