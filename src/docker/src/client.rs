//! The commands, but for `docker run`.

use std::collections::BTreeSet;
use std::path::{Component, Path, PathBuf};

use proto::mesos::CommandInfo;
use stout::Duration;

use crate::Run;
use crate::run::variables::Variables;

/// Which program to start, and where its daemon listens.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Docker {
    /// `--docker`: looked up in `PATH` if it has no slash.
    pub path: String,
    /// `--docker_socket`: an absolute path.
    pub socket: String,
}

/// How to call `docker run`.
pub struct Invocation {
    /// The program and its arguments.
    pub words: Vec<String>,
    /// What it must find in `/dev/stdin`.
    pub input: String,
    /// Additions to its environment.
    pub environment: Vec<(String, String)>,
    /// For the log.
    pub warnings: Vec<String>,
}

impl Docker {
    /// The command with its arguments, the program's name in front.
    pub(crate) fn command<'a>(&self, rest: impl IntoIterator<Item = &'a str>) -> Vec<String> {
        let first = [self.path.clone(), "-H".to_owned(), format!("unix://{}", self.socket)];
        first.into_iter().chain(rest.into_iter().map(str::to_owned)).collect()
    }

    /// Starts a container and stays until it ends, with its exit code. The error says what is wrong with the container.
    pub fn run(&self, run: &Run<'_>) -> Result<Invocation, String> {
        let mut command = self.command(["run"]);
        command.extend(run.arguments()?);
        let (variables, mut warnings) = (Variables::of(run)?, Vec::new());
        if run.container.docker.iter().flat_map(|docker| &docker.parameters).any(crate::run::is_restart_policy) {
            warnings.push("Ignoring the Docker parameter 'restart': a container must not outlive its task".to_owned());
        }
        Ok(Invocation { words: command, input: variables.file, environment: variables.inherited, warnings })
    }

    /// Asks a container to end, and kills it after `patience`.
    pub fn stop(&self, container: &str, patience: Duration) -> Vec<String> {
        let seconds = (patience.as_nanos() / Duration::from_secs(1).as_nanos()).max(0);
        self.command(["stop", "-t", &seconds.to_string(), container])
    }

    /// Prints the exit code of a container when it has ended.
    pub fn wait(&self, container: &str) -> Vec<String> {
        self.command(["wait", container])
    }

    /// Prints nothing, and fails if the container's log driver cannot be read.
    pub fn probe_logs(&self, container: &str) -> Vec<String> {
        self.command(["logs", "--tail", "0", container])
    }

    /// Prints a container's output from a time after the Unix epoch until the container ends.
    pub fn follow_logs(&self, container: &str, since: std::time::Duration) -> Vec<String> {
        let since = format!("{}.{:09}", since.as_secs(), since.subsec_nanos());
        self.command(["logs", "--follow", "--since", &since, container])
    }

    /// Prints a container's output from now until the container ends.
    pub fn attach(&self, container: &str) -> Vec<String> {
        self.command(["attach", "--no-stdin", "--sig-proxy=false", container])
    }

    /// Makes a container that nobody starts, to look into its image.
    ///
    /// A tmpfs, which is never mounted, replaces each of the image's `volumes`. Docker would mount
    /// a volume for every look, and Docker 28 then fails if its path is a dangling link.
    pub fn create(&self, name: &str, image: &str, volumes: &[impl AsRef<Path>]) -> Vec<String> {
        let mut command = self.command(["create"]);

        // An image can declare both `/data` and `/data/`. Podman before 4.3 refuses a duplicate.
        let paths = volumes.iter().map(|volume| volume.as_ref().components());
        for path in BTreeSet::from_iter(paths.map(PathBuf::from_iter)) {
            let has_parent_step = path.components().any(|step| step == Component::ParentDir);
            let path = path.to_string_lossy();

            // Docker would refuse any other path, or take its end for options.
            let is_plain = !path.contains(':') && !has_parent_step;
            if is_plain && path.starts_with('/') && path != "/" {
                command.push(format!("--tmpfs={path}"));
            }
        }

        // An image may say no command, and docker wants one.
        command.extend(["--name", name, image, "true"].map(str::to_owned));
        command
    }

    /// Prints the variables of a container as `NAME=value`, each followed by a line break.
    pub fn variables(&self, container: &str) -> Vec<String> {
        let format = "{{range .Config.Env}}{{println .}}{{end}}";
        self.command(["inspect", "--type=container", "--format", format, container])
    }

    /// Prints an archive with one file of a container.
    pub fn copy(&self, container: &str, path: &str) -> Vec<String> {
        self.command(["cp", &format!("{container}:{path}"), "-"])
    }

    /// As [`Docker::copy`], with the file that a symbolic link leads to. Podman's client does that anyway, and lacks the option.
    pub fn copy_target(&self, container: &str, path: &str) -> Vec<String> {
        self.command(["cp", "--follow-link", &format!("{container}:{path}"), "-"])
    }

    /// Removes a container with its anonymous volumes; kills it if it runs.
    pub fn remove(&self, container: &str) -> Vec<String> {
        self.command(["rm", "-f", "-v", container])
    }

    /// Tells everything about a container: see [`crate::Container::parse`].
    pub fn inspect(&self, container: &str) -> Vec<String> {
        self.command(["inspect", "--type=container", container])
    }

    /// Tells the first processes of containers: see [`parse_processes`]. Fails if one of them is not there, but tells
    /// about the others.
    pub fn processes<'a>(&self, containers: impl Iterator<Item = &'a str>) -> Vec<String> {
        let how = ["inspect", "--type=container", "--format", "{{.Name}} {{.State.Pid}}"];
        self.command(how.into_iter().chain(containers))
    }

    /// Lists one label and the host devices of containers: see [`parse_devices`]. Fails if one of them does not exist, but
    /// lists the others. The label's value is percent-encoded, because frameworks and images can put separators in it.
    pub fn devices<'a>(&self, containers: impl Iterator<Item = &'a str>, label: &str) -> Vec<String> {
        let format = ["{{.Name}}|{{index .Config.Labels \"", label, "\" | urlquery}}{{range .HostConfig.Devices}}|{{.PathOnHost}}{{end}}"].concat();
        let mut command = self.command(["inspect", "--type=container", "--format", &format]);
        command.extend(containers.map(str::to_owned));
        command
    }

    /// The names of all containers that begin like those of Mesos, one a line, each with its status.
    pub fn list(&self) -> Vec<String> {
        self.command(["ps", "-a", "--no-trunc", "--filter", "name=mesos-", "--format", "{{.Names}} {{.Status}}"])
    }

    /// As [`Docker::list`], for the containers with a `label`, which is `NAME` or `NAME=VALUE`.
    pub fn list_labelled(&self, label: &str) -> Vec<String> {
        let mut command = self.list();
        command.extend(["--filter".to_owned(), format!("label={label}")]);
        command
    }

    /// As [`Docker::list`], without the containers that have ended.
    pub fn list_running(&self) -> Vec<String> {
        self.command(["ps", "--no-trunc", "--filter", "name=mesos-", "--format", "{{.Names}} {{.Status}}"])
    }

    /// Fails if the image is not on this machine.
    pub fn find_image(&self, image: &str) -> Vec<String> {
        self.command(["inspect", &tagged(image)])
    }

    /// Gets an image. Credentials are looked for in the home directory.
    pub fn pull(&self, image: &str) -> Vec<String> {
        self.command(["pull", &tagged(image)])
    }

    /// Tells the version of the program; fails if there is none.
    pub fn version(&self) -> Vec<String> {
        self.command(["--version"])
    }

    /// Runs a command in a running container.
    pub fn exec(&self, container: &str, command: &CommandInfo) -> Vec<String> {
        // Unlike the shell of a task, this one is looked up in the container's PATH.
        let shell = ["sh", "-c"].into_iter().filter(|_| command.shell());
        // As for a task: the arguments begin with the first one, not with the program's name.
        let arguments = command.arguments.iter().map(String::as_str).filter(|_| !command.shell());
        self.command(["exec", container].into_iter().chain(shell).chain(command.value.as_deref()).chain(arguments))
    }
}

/// What [`Docker::processes`] prints: names, and processes that run.
pub fn parse_processes(output: &str) -> impl Iterator<Item = (&str, i32)> {
    let lines = output.lines().filter_map(|line| line.split_once(' '));
    let processes = lines.filter_map(|(name, pid)| Some((name.trim_start_matches('/'), pid.trim().parse().ok()?)));
    processes.filter(|(_, pid)| *pid > 0)
}

/// What [`Docker::devices`] prints: the name of each container, the label's value, and the paths of its devices.
pub fn parse_devices(output: &str) -> impl Iterator<Item = (&str, &str, Vec<&str>)> {
    output.lines().filter_map(|line| {
        let mut fields = line.trim_start_matches('/').split('|');
        Some((fields.next()?, fields.next()?, fields.collect()))
    })
}

/// Whether the client's standard error says that the daemon has no such container or image. It has one exit code for all failures.
pub fn is_not_found(stderr: &str) -> bool {
    let stderr = stderr.to_lowercase();
    ["no such container", "no such image", "no such object"].iter().any(|text| stderr.contains(text))
}

/// Without a tag docker would get all images of that name.
fn tagged(image: &str) -> String {
    let name = image.rsplit('/').next().unwrap_or(image);
    if name.contains(':') { image.to_owned() } else { format!("{image}:latest") }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn docker() -> Docker {
        Docker { path: "docker".to_owned(), socket: "/var/run/docker.sock".to_owned() }
    }

    #[test]
    fn an_image_without_a_tag_is_the_latest() {
        assert_eq!(tagged("busybox"), "busybox:latest");
        assert_eq!(tagged("localhost:5000/a/busybox"), "localhost:5000/a/busybox:latest");
        assert_eq!(tagged("localhost:5000/busybox:1"), "localhost:5000/busybox:1");
        assert_eq!(tagged("busybox@sha256:0123"), "busybox@sha256:0123");
    }

    // upstream: DockerContainerizerHealthCheckTest.ROOT_DOCKER_DockerHealthyTask
    #[test]
    fn a_command_in_a_container_is_given_to_a_shell_or_by_its_words() {
        let command = |text: &str| proto::json::from_str::<CommandInfo>(text.as_bytes()).unwrap();
        let shell = docker().exec("c", &command(r#"{"value":"exit 1","arguments":["ignored"]}"#));
        assert_eq!(shell.join("|"), "docker|-H|unix:///var/run/docker.sock|exec|c|sh|-c|exit 1");
        let plain = docker().exec("c", &command(r#"{"shell":false,"value":"test","arguments":["-e","/a"]}"#));
        assert_eq!(plain[3..].join("|"), "exec|c|test|-e|/a");
    }

    #[test]
    fn a_container_that_has_ended_has_no_process() {
        let found: Vec<_> = parse_processes("/mesos-1 12\n/mesos-2 0\n\n").collect();
        assert_eq!(found, [("mesos-1", 12)]);
    }

    #[test]
    fn a_container_for_a_lookup_has_one_tmpfs_for_each_plain_volume() {
        let volumes = ["/data", "/data/", "/..data", "/a/../b", "/a:b", "/", "relative"];
        let command = docker().create("c", "image", &volumes)[3..].join(" ");
        assert_eq!(command, "create --tmpfs=/..data --tmpfs=/data --name c image true");
    }

    #[test]
    fn docker_waits_whole_seconds() {
        assert_eq!(docker().stop("c", Duration::from_millis(2900))[3..].join(" "), "stop -t 2 c");
        assert_eq!(docker().stop("c", Duration::from_nanos(-1))[3..].join(" "), "stop -t 0 c");
    }
}
