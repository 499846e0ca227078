//! What both operator APIs answer alike. Each gives the parts; the API puts them into its own message.

use std::collections::BTreeMap;
use std::sync::Arc;

use libprocess::http::authentication::Principal;
use libprocess::http::{Response, StatusCode};
use libprocess::metrics::Metrics;
use libprocess::processes::{FileInfo, Files, FilesError, Logging, Readable, Version};
use proto::mesos::{DurationInfo, Flag, Metric, TimeInfo, VersionInfo};

/// GET_FLAGS.
pub fn flags(flags: &BTreeMap<String, String>) -> Vec<Flag> {
    crate::reload::in_force(flags).iter().map(|(name, value)| Flag { name: name.clone(), value: Some(value.clone()) }).collect()
}

/// GET_VERSION.
pub fn version(version: &Version) -> VersionInfo {
    VersionInfo {
        version: version.version.clone(),
        build_date: Some(version.build_date.clone()),
        build_time: Some(version.build_time),
        build_user: Some(version.build_user.clone()),
        git_sha: version.git_sha.clone(),
        git_branch: version.git_branch.clone(),
        git_tag: version.git_tag.clone(),
    }
}

/// GET_METRICS. What takes longer than the timeout is left out.
pub async fn metrics(metrics: &Metrics, timeout: Option<&DurationInfo>) -> Vec<Metric> {
    let timeout = timeout.map(|timeout| stout::Duration::from_nanos(timeout.nanoseconds));
    let values = metrics.snapshot(timeout).await;
    values.into_iter().map(|(name, value)| Metric { name, value: Some(value) }).collect()
}

/// SET_LOGGING_LEVEL. The error is for the client.
pub fn set_logging_level(logging: &Logging, level: u32, duration: &DurationInfo) -> Result<(), Response> {
    let (level, duration) = (i32::try_from(level).unwrap_or(i32::MAX), stout::Duration::from_nanos(duration.nanoseconds));
    logging.set_level(level, duration).map_err(|error| Response::bad_request(error.to_string()))
}

/// LIST_FILES (upstream: `Http::listFiles`).
#[allow(clippy::result_large_err)]
pub async fn list_files(files: &Files, path: &str, reader: Option<Arc<Principal>>) -> Result<Vec<proto::mesos::FileInfo>, Response> {
    let found = files.browse(path, reader).await.map_err(failed)?;
    Ok(found.into_iter().map(file_info).collect())
}

/// READ_FILE (upstream: `Http::readFile`).
#[allow(clippy::result_large_err)]
pub async fn read_file(
    files: &Files,
    path: &str,
    offset: u64,
    length: Option<u64>,
    reader: Option<Arc<Principal>>,
) -> Result<Readable, Response> {
    files.read(offset, length, path, reader).await.map_err(failed)
}

fn failed(error: FilesError) -> Response {
    match error {
        FilesError::Invalid(text) => Response::bad_request(text),
        FilesError::NotFound => Response::text(StatusCode::NOT_FOUND, ""),
        FilesError::Unauthorized => Response::text(StatusCode::FORBIDDEN, ""),
        FilesError::Unknown(text) => Response::internal_server_error(text),
    }
}

fn file_info(info: FileInfo) -> proto::mesos::FileInfo {
    proto::mesos::FileInfo {
        path: info.path,
        nlink: Some(i32::try_from(info.nlink).unwrap_or(i32::MAX)),
        size: Some(info.size),
        mtime: Some(TimeInfo { nanoseconds: info.mtime.saturating_mul(1_000_000_000) }),
        mode: Some(info.mode),
        uid: Some(info.uid),
        gid: Some(info.gid),
    }
}
