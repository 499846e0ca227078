//! `--package`: uploads a file to HDFS with the `hadoop` client, so that the task can fetch it.
//!
//! Upstream: `main` in `src/cli/execute.cpp`, `src/hdfs/hdfs.cpp`.

use std::path::{Path, PathBuf};
use std::process::ExitStatus;

use launch::program::{self, Call};
use proto::mesos::v1::command_info::Uri;

use super::flags::ExecuteFlags;
use super::task::{Plan, Target};

/// Why the package was not uploaded.
#[derive(Debug, thiserror::Error)]
pub enum PackageError {
    #[error("Failed to copy package: Failed to find '{0}'")]
    Missing(String),
    #[error("Failed to create HDFS client: cannot run '{0}': {1} (see --hadoop)")]
    NoClient(String, #[source] program::Error),
    #[error("Rename the package '{0}': Hadoop would read its path as a pattern or a URI")]
    Pattern(String),
    #[error("File already exists (see --overwrite)")]
    Exists,
    #[error("Failed to {step}: the Hadoop client ended with {status}: {stderr}")]
    Client {
        step: &'static str,
        status: ExitStatus,
        stderr: String,
    },
}

/// Runs `hadoop fs`. `step` completes "Failed to".
fn hadoop_fs(
    flags: &ExecuteFlags,
    step: &'static str,
    arguments: &[&str],
) -> Result<(), PackageError> {
    let output = Call::new(&flags.hadoop).args(["fs"]).args(arguments).run();
    let output = output.map_err(|error| PackageError::NoClient(flags.hadoop.clone(), error))?;
    if output.status.success() {
        return Ok(());
    }
    Err(PackageError::Client {
        step,
        status: output.status,
        stderr: output.stderr.trim().to_owned(),
    })
}

/// Copies `package` to `/USER/PACKAGE`, and returns that path.
fn upload(flags: &ExecuteFlags, package: &str, user: &str) -> Result<String, PackageError> {
    // Before anything is overwritten.
    if !Path::new(package).exists() {
        return Err(PackageError::Missing(package.to_owned()));
    }
    // With --overwrite, a pattern would delete other files.
    if package.contains(['*', '?', '[', '{', '\\', '%', '#']) {
        return Err(PackageError::Pattern(package.to_owned()));
    }

    let path: PathBuf = Path::new(&format!("/{user}/{package}"))
        .components()
        .collect();
    let (directory, path) = (
        path.parent().unwrap_or(&path).to_string_lossy(),
        path.to_string_lossy(),
    );
    match hadoop_fs(flags, "check if file exists", &["-test", "-e", &path]) {
        Ok(()) if flags.overwrite => hadoop_fs(flags, "remove existing file", &["-rm", &path])?,
        Ok(()) => return Err(PackageError::Exists),
        Err(PackageError::Client { status, .. }) if status.code() == Some(1) => {
            hadoop_fs(
                flags,
                "create the package's directory",
                &["-mkdir", "-p", &directory],
            )?;
        }
        Err(error) => return Err(error),
    }
    hadoop_fs(flags, "copy package", &["-copyFromLocal", package, &path])?;
    Ok(path.into_owned())
}

/// Uploads `--package`, if it is set, and adds it to the URIs of the task that `--command` describes.
pub fn attach(flags: &ExecuteFlags, user: &str, plan: &mut Plan) -> Result<(), PackageError> {
    let Some(package) = &flags.package else {
        return Ok(());
    };
    let value = format!("hdfs://{}{}", flags.hdfs, upload(flags, package, user)?);
    match &mut plan.target {
        Target::Task(task) if flags.task.is_none() => {
            task.command.get_or_insert_default().uris.push(Uri {
                value,
                ..Uri::default()
            })
        }
        _ => logging::errln!(
            "Warning: --task and --task_group fetch the package only if their 'uris' contain '{value}'"
        ),
    }
    Ok(())
}
