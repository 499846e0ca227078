//! Runs `tar`, which lets no name or link in an archive lead out of its directory.

use std::fs::File;
use std::io;
use std::path::Path;

use nix::fcntl::{FcntlArg, fcntl};

use crate::decompress::{self, Compression};
use crate::host::{Access, Host, Queue};

/// Without `trusted.*` attributes, which control overlayfs.
const OPTIONS: [&str; 4] = [
    "--numeric-owner",
    "--xattrs",
    "--xattrs-include=security.capability",
    "--xattrs-include=user.*",
];
const PIPE_BYTES: i32 = 1 << 20;

/// Dropping the future ends both `tar` and the decompression.
pub async fn untar(host: &dyn Host, archive: &Path, directory: &Path) -> Result<(), String> {
    let compression = host.access(Access::Brief, archive, Compression::of).await?;
    let _slot = host.enter(Queue::Unpack).await;
    // By default, tar reads and writes only 10 KiB at a time.
    let blocks = (decompress::CHUNK_BYTES / 512).to_string();
    let tar = host
        .confined("tar")
        .args(OPTIONS)
        .args(["-x", "-b", &blocks, "-C"])
        .args([directory])
        .args(["-f"]);
    let Some(compression) = compression else {
        return host.succeed("tar", tar.args([archive])).await;
    };
    let failed = |error: io::Error| {
        format!(
            "Failed to decompress a {} archive: {error}",
            compression.name()
        )
    };
    let (reader, writer) = io::pipe().map_err(failed)?;
    let _ = fcntl(&writer, FcntlArg::F_SETPIPE_SZ(PIPE_BYTES));
    let (decoded, unpacked) = tokio::join!(
        host.access(Access::Bulk, archive, move |archive| compression
            .decode(File::open(archive)?, writer)),
        host.succeed("tar", tar.args(["-"]).stdin(reader))
    );
    // Some builders compress an empty file for an empty layer, which tar rejects on its standard input.
    if decoded?.map_err(failed)? == 0 {
        Ok(())
    } else {
        unpacked
    }
}
