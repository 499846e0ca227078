//! What frameworks, agents and operators may do: which rules of `--acls` each of their wishes has to pass (upstream:
//! src/master/authorization.cpp). What they may see is decided where it is shown.

use std::collections::BTreeSet;

use authorizer::{Action, Authorizer, Subject};
use proto::json::{Json as _, Protobuf};
use proto::mesos::offer::{Operation, operation};
use proto::mesos::resource::{ReservationInfo, disk_info::source};
use proto::mesos::{FrameworkInfo, Resource, SlaveInfo, TaskInfo, authorization::Object};

use crate::ids::Principal;

/// The body of a 403.
pub(crate) const FORBIDDEN: &str = "403 Forbidden.";

/// Who asks, as the authorizer knows it.
pub(crate) fn subject(principal: Option<&Principal>) -> Subject<'_> {
    match principal {
        None => Subject::Anyone,
        Some(Principal { value: Some(name) }) => Subject::Named(name),
        Some(Principal { value: None }) => Subject::Unnamed,
    }
}

/// Whether a framework may have its roles. The error is the text that it gets.
pub(crate) fn framework(authorizer: &Authorizer, info: &FrameworkInfo) -> Result<(), String> {
    if authorizer.is_open() {
        return Ok(());
    }
    let roles = crate::state::roles_of(info);
    let approver = authorizer.approver(Subject::new(info.principal.as_deref()), Action::RegisterFramework);
    if roles.iter().all(|role| approver.approves(Some(role))) {
        return Ok(());
    }
    let id = info.id.as_ref().map_or("", |id| &id.value);
    let roles: Vec<&str> = roles.iter().map(String::as_str).collect();
    Err(format!("Not authorized to register framework {id} with roles {{ {} }}", roles.join(", ")))
}

/// Whether a framework may run a task as its user. The error says what it may not.
pub(crate) fn task(authorizer: &Authorizer, framework: &FrameworkInfo, task: &TaskInfo) -> Result<(), String> {
    let user = authorizer::task_user(task, framework);
    if authorizer.approves(Subject::new(framework.principal.as_deref()), Action::RunTask, Some(user)) {
        return Ok(());
    }
    let id = framework.id.as_ref().map_or("", |id| &id.value);
    Err(format!("launch task {} of framework {id} under user '{user}'", task.task_id.value))
}

/// A user that a framework may not run tasks as, but as whom a task group would run something of the framework's choice: its
/// executor, unless that is the default one on the host's files, or the command of a check.
pub(crate) fn other_user<'a>(
    authorizer: &Authorizer,
    framework: &'a FrameworkInfo,
    executor: &'a proto::mesos::ExecutorInfo,
    tasks: &'a [TaskInfo],
) -> Option<&'a str> {
    let own_files = executor.container.as_ref().is_some_and(|container| {
        let image = container.docker.is_some() || container.mesos.as_ref().is_some_and(|mesos| mesos.image.is_some());
        image || container.volumes.iter().any(|volume| volume.container_path.starts_with('/'))
    });
    let of_executor = (executor.command.is_some() || own_files).then(|| authorizer::executor_user(executor, framework));
    let checks = tasks.iter().filter_map(|task| Some(&task.check.as_ref()?.command.as_ref()?.command));
    let health_checks = tasks.iter().filter_map(|task| task.health_check.as_ref()?.command.as_ref());
    let mut users = checks.chain(health_checks).filter_map(|command| command.user.as_deref()).chain(of_executor);
    users.find(|user| !authorizer.approves(Subject::new(framework.principal.as_deref()), Action::RunTask, Some(user)))
}

/// Whether an agent may register, with what is reserved in its configuration.
pub(crate) fn agent(authorizer: &Authorizer, principal: Option<&Principal>, info: &SlaveInfo) -> bool {
    let subject = subject(principal);
    let reserved = info.resources.iter().any(|resource| !resource.reservations.is_empty());
    let wishes = if reserved { reserve(&info.resources) } else { Vec::new() };
    authorizer.is_open()
        || authorizer.approves(subject, Action::RegisterAgent, None) && wishes.iter().all(|wish| wish.allowed(authorizer, subject))
}

/// Whether somebody may perform a valid operation on resources. The error says what he may not.
pub(crate) fn operation(authorizer: &Authorizer, subject: Subject<'_>, operation: &Operation) -> Result<(), String> {
    if authorizer.is_open() {
        return Ok(());
    }
    match wishes(operation).iter().find(|wish| !wish.allowed(authorizer, subject)) {
        Some(wish) => Err(wish.to_string()),
        None => Ok(()),
    }
}

/// One thing that an operation needs.
struct Wish {
    action: Action,
    /// As upstream calls the action.
    name: &'static str,
    /// A role or a principal, and the resource that it is of; none stands for any.
    object: Option<(String, Resource)>,
}

impl Wish {
    fn allowed(&self, authorizer: &Authorizer, subject: Subject<'_>) -> bool {
        authorizer.approves(subject, self.action, self.object.as_ref().map(|(name, _)| name.as_str()))
    }
}

impl std::fmt::Display for Wish {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Some((name, resource)) = &self.object else { return write!(f, "perform action {} on ANY object", self.name) };
        let object = Object { value: Some(name.clone()), resource: Some(resource.clone()), ..Object::default() };
        let mut text = String::new();
        Protobuf(&object).write(&mut text);
        write!(f, "perform action {} on object {text}", self.name)
    }
}

fn wishes(operation: &Operation) -> Vec<Wish> {
    use operation::Type;
    let resize = |volume: Option<&Resource>| by_role(Action::ResizeVolume, "RESIZE_VOLUME", volume);
    match operation.r#type() {
        Type::Reserve => operation.reserve.as_ref().map_or_else(Vec::new, |call| match call.source.as_slice() {
            [] => reserve(&call.resources),
            source => rereserve(source, &call.resources),
        }),
        Type::Unreserve => operation.unreserve.as_ref().map_or_else(Vec::new, |call| unreserve(&call.resources)),
        Type::Create => {
            let volumes = operation.create.as_ref().map_or(&[][..], |call| &call.volumes);
            let any = Wish { action: Action::CreateVolume, name: "CREATE_VOLUME", object: None };
            if volumes.is_empty() { vec![any] } else { by_role(Action::CreateVolume, "CREATE_VOLUME", volumes) }
        }
        Type::Destroy => destroy(operation.destroy.as_ref().map_or(&[][..], |call| &call.volumes)),
        Type::GrowVolume => resize(operation.grow_volume.as_ref().map(|call| &call.volume)),
        Type::ShrinkVolume => resize(operation.shrink_volume.as_ref().map(|call| &call.volume)),
        Type::CreateDisk => operation.create_disk.as_ref().map_or_else(Vec::new, |call| match call.target_type() {
            source::Type::Block => by_role(Action::CreateBlockDisk, "CREATE_BLOCK_DISK", [&call.source]),
            source::Type::Mount => by_role(Action::CreateMountDisk, "CREATE_MOUNT_DISK", [&call.source]),
            source::Type::Unknown | source::Type::Path | source::Type::Raw => Vec::new(),
        }),
        Type::DestroyDisk => operation.destroy_disk.as_ref().map_or_else(Vec::new, |call| {
            let disk = call.source.disk.as_ref().and_then(|disk| disk.source.as_ref());
            match disk.map(|source| source.r#type()) {
                Some(source::Type::Block) => by_role(Action::DestroyBlockDisk, "DESTROY_BLOCK_DISK", [&call.source]),
                Some(source::Type::Mount) => by_role(Action::DestroyMountDisk, "DESTROY_MOUNT_DISK", [&call.source]),
                Some(source::Type::Raw) => by_role(Action::DestroyRawDisk, "DESTROY_RAW_DISK", [&call.source]),
                Some(source::Type::Unknown | source::Type::Path) | None => Vec::new(),
            }
        }),
        // Tasks are asked about one by one.
        Type::Launch | Type::LaunchGroup | Type::Unknown => Vec::new(),
    }
}

/// One wish for each role that the resources are reserved to; `*` if to none.
fn by_role<'a>(action: Action, name: &'static str, resources: impl IntoIterator<Item = &'a Resource>) -> Vec<Wish> {
    let mut seen = BTreeSet::new();
    let role = |resource: &Resource| resource.reservations.last().map_or("*", ReservationInfo::role).to_owned();
    let roles = resources.into_iter().map(|resource| (role(resource), resource));
    let new = roles.filter(|(role, _)| seen.insert(role.clone()));
    new.map(|(role, resource)| Wish { action, name, object: Some((role, resource.clone())) }).collect()
}

fn reserve(resources: &[Resource]) -> Vec<Wish> {
    by_role(Action::ReserveResources, "RESERVE_RESOURCES", resources)
}

/// Who reserved it has a say; where nobody says who that was, any object has to be allowed.
fn unreserve(resources: &[Resource]) -> Vec<Wish> {
    let wish = |object| Wish { action: Action::UnreserveResources, name: "UNRESERVE_RESOURCES", object };
    let owner = |resource: &Resource| resource.reservations.last()?.principal.clone();
    let owned = resources.iter().filter_map(|resource| Some(wish(Some((owner(resource)?, resource.clone())))));
    let mut wishes: Vec<Wish> = owned.collect();
    if resources.iter().any(|resource| owner(resource).is_none()) {
        wishes.push(wish(None));
    }
    wishes
}

fn destroy(volumes: &[Resource]) -> Vec<Wish> {
    let wish = |object| Wish { action: Action::DestroyVolume, name: "DESTROY_VOLUME", object };
    let creator = |volume: &Resource| Some(volume.disk.as_ref()?.persistence.as_ref()?.principal().to_owned());
    let wishes: Vec<Wish> = volumes.iter().filter_map(|volume| Some(wish(Some((creator(volume)?, volume.clone()))))).collect();
    if wishes.is_empty() { vec![wish(None)] } else { wishes }
}

/// From one stack of reservations to another: what they do not share is taken back one by one, then made one by one.
fn rereserve(source: &[Resource], target: &[Resource]) -> Vec<Wish> {
    let stack = |resources: &[Resource]| resources.first().map(|resource| resource.reservations.clone()).unwrap_or_default();
    let (old, new) = (stack(source), stack(target));
    let shared = old.iter().zip(&new).take_while(|(old, new)| old == new).count();
    let cut = |resources: &[Resource], height: usize| -> Vec<Resource> {
        let cut = |resource: &Resource| Resource { reservations: resource.reservations.iter().take(height).cloned().collect(), ..resource.clone() };
        resources.iter().map(cut).collect()
    };
    let back = (shared + 1..=old.len()).rev().flat_map(|height| unreserve(&cut(source, height)));
    let forth = (shared + 1..=new.len()).flat_map(|height| reserve(&cut(target, height)));
    back.chain(forth).collect()
}
