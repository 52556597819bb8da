//! Lets a program build itself again. No program of this package does so; earlier releases have made this public.

#![expect(deprecated, reason = "the module implements the deprecated type")]

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::{env, io};

/// The programs to build again, with their cargo features and profile.
#[derive(Debug, Clone, Copy)]
#[deprecated(note = "build the program with the features that it needs")]
pub struct Rebuild<'a> {
    /// The programs to build. The first one then runs with the arguments of this process.
    pub programs: &'a [&'a str],
    /// The cargo features, separated by commas.
    pub features: &'a str,
    /// The name of the cargo profile, or `None` for that of this program.
    pub profile: Option<&'a str>,
    /// What the features are needed for. It is printed to tell the user why the build runs.
    pub purpose: &'a str,
}

impl Rebuild<'_> {
    /// Builds a program with TLS, and runs it in place of this process.
    #[deprecated(note = "TLS is a default feature")]
    pub fn with_tls(program: &str) -> ExitCode {
        Rebuild { programs: &[program], features: "tls", profile: None, purpose: "TLS" }.run()
    }

    /// Builds the programs, and runs the first one in place of this process. Returns if that fails, or on systems where a
    /// process cannot be replaced.
    pub fn run(self) -> ExitCode {
        let program = self.programs.first().copied().unwrap_or_default();
        match self.build_and_run(program) {
            Ok(code) => code,
            Err(error) => {
                eprintln!("{program}: cannot run cargo, which has to build it with {}: {error}", self.purpose);
                ExitCode::FAILURE
            }
        }
    }

    fn build_and_run(self, program: &str) -> io::Result<ExitCode> {
        let Self { features, purpose, .. } = self;
        let manifest = Path::new(env!("CARGO_MANIFEST_DIR")).join("Cargo.toml");
        // Cargo's target directory contains a directory for each profile. That of the profile `dev` is `debug`.
        let own = env::current_exe()?;
        let directory = own.parent().unwrap_or(Path::new("target/release"));
        let target = directory.parent().map_or_else(|| PathBuf::from("target"), Path::to_path_buf);
        // The sources of an installed program may still exist, but it does not lie in such a directory.
        if !manifest.exists() || !is_profile_directory(directory) {
            eprintln!("{program}: this program was installed without {purpose}; install it with --features {features}");
            return Ok(ExitCode::FAILURE);
        }
        eprintln!("{program}: building it with {purpose} first, which takes some minutes once");
        let profile = match self.profile {
            Some(profile) => profile.to_owned(),
            None => directory.file_name().unwrap_or_default().to_string_lossy().into_owned(),
        };
        let (profile, directory) = match &*profile {
            "debug" | "dev" => ("dev", "debug"),
            other => (other, other),
        };
        let mut cargo = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
        cargo.args(["build", "--features", features, "--profile", profile]);
        for program in self.programs {
            cargo.args(["--bin", program]);
        }
        let built = cargo.arg("--target-dir").arg(&target).arg("--manifest-path").arg(manifest).status()?;
        if !built.success() {
            return Ok(ExitCode::FAILURE);
        }
        let program = target.join(directory).join(format!("{program}{}", env::consts::EXE_SUFFIX));
        exec_program(Command::new(program).args(env::args_os().skip(1)))
    }
}

/// Returns whether cargo builds into this directory. It keeps a lock there.
fn is_profile_directory(directory: &Path) -> bool {
    directory.join(".cargo-lock").exists()
}

/// Replaces this process, so that signals reach the new program.
#[cfg(unix)]
fn exec_program(command: &mut Command) -> io::Result<ExitCode> {
    use std::os::unix::process::CommandExt;
    Err(command.exec())
}

#[cfg(not(unix))]
fn exec_program(command: &mut Command) -> io::Result<ExitCode> {
    let status = command.status()?;
    Ok(status.code().and_then(|code| u8::try_from(code).ok()).map_or(ExitCode::FAILURE, ExitCode::from))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_of_installed_programs_is_not_built_into() {
        let test = env::current_exe().expect("a path");
        assert!(test.ancestors().any(is_profile_directory), "cargo has built this test");
        assert!(!is_profile_directory(tempfile::tempdir().expect("a temporary directory").path()));
    }
}
