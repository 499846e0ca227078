//! From flags to a framework and what it launches.
//!
//! Upstream: `main` and `getContainerInfo` in `src/cli/execute.cpp`.

use std::collections::BTreeMap;

use proto::evolve::reinterpret;
use proto::json::Value;
use proto::mesos::v1;
use proto::mesos::v1::framework_info::{Capability, capability};
use proto::mesos::v1::{
    CommandInfo, ContainerInfo, Environment, FrameworkInfo, Image, Label, Labels, NetworkInfo, Resource, TaskGroupInfo,
    TaskId, TaskInfo, Volume, container_info, environment, image,
};
use proto::mesos::{self, Credential};
use resources::{Resources, surprises};
use stout::flags::json;

use super::flags::ExecuteFlags;

/// What to launch.
#[derive(Debug, Clone, PartialEq)]
pub enum Target {
    /// One task.
    Task(Box<TaskInfo>),
    /// A group under the default executor.
    Group(TaskGroupInfo),
}

/// A framework with what it is for.
#[derive(Debug, Clone, PartialEq)]
pub struct Plan {
    /// Without id.
    pub framework: FrameworkInfo,
    /// What to launch.
    pub target: Target,
    /// Networks that a task group joins.
    pub networks: Vec<String>,
}

/// Refuses flags that exclude each other; the text goes before the usage.
pub fn check_combination(flags: &ExecuteFlags) -> Result<(), String> {
    if flags.task.is_some() && flags.task_group.is_some() {
        return Err("Either task or task group should be set but not both. Provide either '--task' OR '--task_group'"
            .to_owned());
    }
    if flags.task.is_none() && flags.task_group.is_none() {
        if flags.name.is_none() {
            return Err("Missing required option --name".to_owned());
        }
        if flags.shell && flags.command.is_none() {
            return Err("Missing required option --command".to_owned());
        }
        return Ok(());
    }
    let single = [&flags.name, &flags.command, &flags.appc_image, &flags.docker_image, &flags.volumes];
    if single.iter().any(|flag| flag.is_some()) || flags.env.is_some() {
        return Err("'--name, --command, --env, --appc_image, --docker_image, --volumes' can only be set when both \
                    '--task' and '--task_group' are not set"
            .to_owned());
    }
    if flags.task.is_some() && flags.networks.is_some() {
        return Err("'--networks' can only be set when '--task' is not set".to_owned());
    }
    Ok(())
}

/// Principal and secret, if both were given.
pub fn credential(flags: &ExecuteFlags) -> Option<Credential> {
    let principal = flags.principal.clone()?;
    Some(Credential { principal, secret: Some(flags.secret.clone()?) })
}

/// The two versions of a resource have the same bytes.
pub fn to_v0(resources: &[Resource]) -> Vec<mesos::Resource> {
    resources.iter().map(reinterpret).collect()
}

/// As [`to_v0`], back.
pub fn to_v1(resources: &[mesos::Resource]) -> Vec<Resource> {
    resources.iter().map(reinterpret).collect()
}

fn parse_resources(text: &str) -> Result<Vec<Resource>, String> {
    let remarks = [json::remarks::<Resource>(text), surprises::of_resources(text)].concat();
    remarks.iter().for_each(|remark| logging::errln!("Warning: Flag 'resources': {remark}"));
    let parsed = Resources::parse_combined(text, "*").map_err(|error| json::mistake(text).unwrap_or_else(|| surprises::with_remedy(error, text)));
    let parsed = parsed.map_err(|error| format!("Failed to parse resources '{text}': {error}"))?;
    Ok(to_v1(&parsed.to_proto()))
}

impl Plan {
    /// What the flags ask for, as the user `user`.
    #[allow(deprecated, reason = "upstream's framework has one role, in the old field")]
    pub fn new(flags: &ExecuteFlags, user: &str) -> Result<Plan, String> {
        if flags.appc_image.is_some() && flags.docker_image.is_some() {
            return Err("Flags '--docker-image' and '--appc-image' are both set".to_owned());
        }
        let capability = |kind: capability::Type| Capability { r#type: Some(kind as i32) };
        let framework = FrameworkInfo {
            user: user.to_owned(),
            name: "mesos-execute instance".to_owned(),
            role: Some(flags.role.clone()),
            checkpoint: Some(flags.checkpoint),
            principal: flags.principal.clone(),
            capabilities: capabilities(flags)?.into_iter().map(capability).collect(),
            ..FrameworkInfo::default()
        };
        let target = match (&flags.task, &flags.task_group) {
            (Some(task), _) => Target::Task(Box::new(task.0.clone())),
            (None, Some(group)) => Target::Group(group.0.clone()),
            (None, None) => Target::Task(Box::new(task(flags)?)),
        };
        Ok(Plan { framework, target, networks: networks(flags) })
    }

    /// The resources of all tasks together.
    pub fn required(&self) -> Resources {
        match &self.target {
            Target::Task(task) => Resources::from_proto(&to_v0(&task.resources)),
            Target::Group(group) => {
                let all = group.tasks.iter().flat_map(|task| to_v0(&task.resources));
                Resources::from_proto(&all.collect::<Vec<_>>())
            }
        }
    }
}

fn capabilities(flags: &ExecuteFlags) -> Result<Vec<capability::Type>, String> {
    use capability::Type;
    let mut all = vec![Type::ReservationRefinement, Type::TaskKillingState, Type::RevocableResources];
    if flags.partition_aware {
        all.push(Type::PartitionAware);
    }
    for name in flags.framework_capabilities.iter().flat_map(|names| &names.0) {
        let refused = |what: &str| format!("Flags '--framework_capabilities' specifies an {what} capability '{name}'");
        match Type::from_str_name(name) {
            Some(Type::GpuResources) => all.push(Type::GpuResources),
            Some(_) => return Err(refused("unsupported")),
            None => return Err(refused("unknown")),
        }
    }
    Ok(all)
}

fn networks(flags: &ExecuteFlags) -> Vec<String> {
    let names = flags.networks.iter().flat_map(|names| names.split(','));
    names.filter(|name| !name.is_empty()).map(str::to_owned).collect()
}

fn task(flags: &ExecuteFlags) -> Result<TaskInfo, String> {
    let name = flags.name.clone().unwrap_or_default();
    let command = CommandInfo {
        shell: Some(flags.shell),
        value: flags.command.clone().filter(|_| flags.shell),
        environment: flags.env.as_ref().map(|env| variables(&env.0)).transpose()?,
        ..CommandInfo::default()
    };
    Ok(TaskInfo {
        task_id: TaskId { value: name.clone() },
        name,
        resources: parse_resources(&flags.resources)?,
        command: Some(command),
        container: container(flags)?,
        ..TaskInfo::default()
    })
}

fn variables(object: &BTreeMap<String, Value>) -> Result<Environment, String> {
    let variable = |(name, value): (&String, &Value)| match value {
        Value::String(value) => {
            Ok(environment::Variable { name: name.clone(), value: Some(value.clone()), ..Default::default() })
        }
        _ => Err(format!("Failed to load flag 'env': the value of '{name}' is not a string")),
    };
    Ok(Environment { variables: object.iter().map(variable).collect::<Result<_, _>>()? })
}

fn volumes(flags: &ExecuteFlags) -> Result<Vec<Volume>, String> {
    let Some(text) = &flags.volumes else { return Ok(Vec::new()) };
    let failed = |error: String| format!("Failed to convert '--volumes' to protobuf: {error}");
    // As with JSON objects, an absolute path needs no `file://`.
    let read = || stout::text::of_file(std::fs::read(text)).map_err(|error| failed(format!("Error reading file '{text}': {error}")));
    let text = &if text.starts_with('/') && !text.contains(['\n', '{']) { read()? } else { text.clone() };
    json::remarks::<Volume>(text).iter().for_each(|remark| logging::errln!("Warning: Flag 'volumes': {remark}"));
    match json::parse(text).map_err(failed)? {
        Value::Array(values) => {
            let volume = |value| proto::json::from_value(value).map_err(|error| failed(json::with_place::<Volume>(error.to_string(), text)));
            values.iter().map(volume).collect()
        }
        _ => Err(failed("Expecting a JSON array".to_owned())),
    }
}

fn container(flags: &ExecuteFlags) -> Result<Option<ContainerInfo>, String> {
    let volumes = volumes(flags)?;
    let networks = networks(flags);
    let network = |name: &String| NetworkInfo { name: Some(name.clone()), ..NetworkInfo::default() };
    match flags.containerizer.as_str() {
        "" => Ok(None),
        "mesos" => {
            let linux = flags.effective_capabilities.is_some() || flags.bounding_capabilities.is_some();
            let image = image(flags);
            let plain = !flags.tty && image.is_none() && !linux && flags.rlimits.is_none();
            if plain && networks.is_empty() && volumes.is_empty() {
                return Ok(None);
            }
            let linux_info = v1::LinuxInfo {
                effective_capabilities: flags.effective_capabilities.as_ref().map(|message| message.0.clone()),
                bounding_capabilities: flags.bounding_capabilities.as_ref().map(|message| message.0.clone()),
                ..v1::LinuxInfo::default()
            };
            Ok(Some(ContainerInfo {
                r#type: container_info::Type::Mesos as i32,
                volumes,
                mesos: image.map(|image| container_info::MesosInfo { image: Some(image) }),
                network_infos: networks.iter().map(network).collect(),
                linux_info: linux.then_some(linux_info),
                rlimit_info: flags.rlimits.as_ref().map(|message| message.0.clone()),
                tty_info: flags.tty.then(v1::TtyInfo::default),
                ..ContainerInfo::default()
            }))
        }
        "docker" => {
            let image = flags.docker_image.clone();
            let image = image.ok_or("'Docker' containerizer requires docker image name")?;
            if networks.len() > 1 {
                return Err("'Docker' containerizer can only support a single network".to_owned());
            }
            if flags.tty {
                return Err("'Docker' containerizer does not allow attaching a TTY".to_owned());
            }
            let user = container_info::docker_info::Network::User as i32;
            let docker = container_info::DockerInfo {
                image,
                network: (!networks.is_empty()).then_some(user),
                ..container_info::DockerInfo::default()
            };
            Ok(Some(ContainerInfo {
                r#type: container_info::Type::Docker as i32,
                volumes,
                docker: Some(docker),
                network_infos: networks.iter().map(network).collect(),
                ..ContainerInfo::default()
            }))
        }
        other => Err(format!("Unsupported containerizer: {other}")),
    }
}

fn image(flags: &ExecuteFlags) -> Option<Image> {
    if let Some(name) = &flags.docker_image {
        let docker = image::Docker { name: name.clone(), ..image::Docker::default() };
        return Some(Image { r#type: image::Type::Docker as i32, docker: Some(docker), ..Image::default() });
    }
    let name = flags.appc_image.clone()?;
    let label = |key: &str, value: &str| Label { key: key.to_owned(), value: Some(value.to_owned()) };
    let labels = Labels { labels: vec![label("os", "linux"), label("arch", "amd64")] };
    let appc = image::Appc { name, labels: Some(labels), ..image::Appc::default() };
    Some(Image { r#type: image::Type::Appc as i32, appc: Some(appc), ..Image::default() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use stout::flags::Source;

    fn flags(arguments: &[&str]) -> ExecuteFlags {
        let argv: Vec<String> = ["mesos-execute", "--master=h:1"].iter().chain(arguments).map(|a| a.to_string()).collect();
        let read_file = |_: &str| Err("no file".to_owned());
        let source = Source { argv: &argv, environment: &BTreeMap::new(), prefix: None, read_file: &read_file };
        let (flags, loaded) = stout::flags::load(ExecuteFlags::defaults(), &source);
        loaded.unwrap();
        (*flags).clone()
    }

    fn single(arguments: &[&str]) -> TaskInfo {
        match Plan::new(&flags(arguments), "u").unwrap().target {
            Target::Task(task) => *task,
            Target::Group(group) => panic!("{group:?}"),
        }
    }

    #[test]
    fn name_and_command_make_a_task_that_is_called_like_its_id() {
        let task = single(&["--name=n", "--command=true", r#"--env={"A":"1"}"#, "--resources=cpus:0.5;mem:64"]);
        assert_eq!((task.name.as_str(), task.task_id.value.as_str()), ("n", "n"));
        let command = task.command.unwrap();
        assert_eq!((command.value(), command.shell()), ("true", true));
        assert_eq!(command.environment.unwrap().variables[0].value(), "1");
        assert_eq!(task.container, None);
        let names: Vec<&str> = task.resources.iter().map(|resource| resource.name.as_str()).collect();
        assert_eq!(names, ["cpus", "mem"]);
    }

    #[test]
    fn flags_that_exclude_each_other_are_refused() {
        for (arguments, start) in [
            (&[] as &[&str], "Missing required option --name"),
            (&["--name=n"], "Missing required option --command"),
            (&[r#"--task={"name":"n","task_id":{"value":"t"},"agent_id":{"value":""}}"#, "--name=n"], "'--name, "),
        ] {
            let error = check_combination(&flags(arguments)).unwrap_err();
            assert!(error.starts_with(start), "{error}");
        }
    }

    #[test]
    fn an_image_makes_a_container() {
        let task = single(&["--name=n", "--command=true", "--docker_image=busybox", "--networks=a,b"]);
        let container = task.container.unwrap();
        assert_eq!(container.mesos.unwrap().image.unwrap().docker.unwrap().name, "busybox");
        assert_eq!(container.network_infos.len(), 2);
        let docker = flags(&["--name=n", "--command=true", "--containerizer=docker"]);
        assert_eq!(Plan::new(&docker, "u").unwrap_err(), "'Docker' containerizer requires docker image name");
    }

    #[test]
    fn a_capability_that_cannot_be_added_is_refused() {
        let refused = |name: &str| Plan::new(&flags(&["--name=n", "--command=c", &format!("--framework_capabilities={name}")]), "u");
        assert_eq!(
            refused("X").unwrap_err(),
            "Flags '--framework_capabilities' specifies an unknown capability 'X'"
        );
        assert_eq!(
            refused("SHARED_RESOURCES").unwrap_err(),
            "Flags '--framework_capabilities' specifies an unsupported capability 'SHARED_RESOURCES'"
        );
        assert!(refused("GPU_RESOURCES").is_ok());
    }
}
