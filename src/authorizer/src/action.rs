//! All that can be allowed or forbidden: each action, its list in `--acls`, and what the list's rules name (upstream:
//! `authorization::Action`, `createGenericACLs`, `LocalAuthorizer::validate`).

use std::collections::BTreeMap;

use proto::mesos::AcLs;
use proto::mesos::acl::{Entity, entity};

use crate::names::Names;
use crate::{AclError, Rule};

/// The endpoints that `get_endpoints` is about (upstream: src/common/authorization.cpp).
const ENDPOINTS: [&str; 6] =
    ["/containers", "/containerizer/debug", "/files/debug", "/logging/toggle", "/metrics/snapshot", "/monitor/statistics"];

/// What the rules of a list may name.
pub(crate) enum Objects {
    /// Users, principals.
    Names,
    /// Roles, also by subtree.
    Roles,
    /// Endpoints.
    Paths,
    /// Nothing: it is allowed or not. With the name of the list's message.
    Whole(&'static str),
}

impl Objects {
    pub(crate) fn parse(&self, entity: &Entity) -> Result<Names, AclError> {
        let named = entity.r#type() == entity::Type::Some;
        match self {
            Self::Roles => return Ok(Names::roles(entity)),
            Self::Whole(message) if named => return Err(AclError::Named(message)),
            Self::Paths if named => {
                if let Some(path) = entity.values.iter().find(|path| !ENDPOINTS.contains(&path.as_str())) {
                    return Err(AclError::Path(path.clone()));
                }
            }
            Self::Names | Self::Paths | Self::Whole(_) => {}
        }
        Ok(Names::plain(entity))
    }
}

macro_rules! actions {
    ($($(#[$doc:meta])* $action:ident: $list:ident by $objects:ident, $kind:expr;)*) => {
        /// Something that can be allowed or forbidden.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Action {
            $($(#[$doc])* $action,)*
        }

        /// Each action with the name of its list.
        pub(crate) const LISTS: &[(&str, Action, Objects)] = &[$((stringify!($list), Action::$action, $kind),)*];

        /// The rules of every action; the first list that is wrong is told.
        pub(crate) fn lists(acls: &AcLs) -> Result<BTreeMap<Action, Vec<Rule>>, AclError> {
            let mut lists = BTreeMap::new();
            $({
                let rules = acls.$list.iter().map(|acl| {
                    Ok(Rule { principals: Names::plain(&acl.principals), objects: $kind.parse(&acl.$objects)? })
                });
                lists.insert(Action::$action, rules.collect::<Result<Vec<Rule>, AclError>>()?);
            })*
            Ok(lists)
        }
    };
}

// In the order in which upstream checks the lists.
actions! {
    /// Read the daemon's log. Any object.
    AccessMesosLog: access_mesos_logs by logs, Objects::Whole("AccessMesosLog");
    /// See the flags. Any object.
    ViewFlags: view_flags by flags, Objects::Whole("ViewFlags");
    /// Log more for a while. Any object.
    SetLogLevel: set_log_level by level, Objects::Whole("SetLogLevel");
    /// Use an endpoint that has no action of its own; the object is its path.
    GetEndpoint: get_endpoints by paths, Objects::Paths;
    /// Register an agent. Any object.
    RegisterAgent: register_agents by agents, Objects::Whole("RegisterAgent");
    /// Replace the maintenance schedule. Any object.
    UpdateMaintenanceSchedule: update_maintenance_schedules by machines, Objects::Whole("UpdateMaintenanceSchedule");
    /// See the maintenance schedule. Any object.
    GetMaintenanceSchedule: get_maintenance_schedules by machines, Objects::Whole("GetMaintenanceSchedule");
    /// Take machines down. Any object.
    StartMaintenance: start_maintenances by machines, Objects::Whole("StartMaintenance");
    /// Bring machines up. Any object.
    StopMaintenance: stop_maintenances by machines, Objects::Whole("StopMaintenance");
    /// See which machines drain or are down. Any object.
    GetMaintenanceStatus: get_maintenance_statuses by machines, Objects::Whole("GetMaintenanceStatus");
    /// Drain an agent. Any object.
    DrainAgent: drain_agents by agents, Objects::Whole("DrainAgent");
    /// Deactivate an agent. Any object.
    DeactivateAgent: deactivate_agents by agents, Objects::Whole("DeactivateAgent");
    /// Reactivate an agent. Any object.
    ReactivateAgent: reactivate_agents by agents, Objects::Whole("ReactivateAgent");
    /// Launch a container that belongs to no executor. Any object.
    LaunchStandaloneContainer: launch_standalone_containers by users, Objects::Whole("LaunchStandaloneContainer");
    /// Kill such a container. Any object.
    KillStandaloneContainer: kill_standalone_containers by users, Objects::Whole("KillStandaloneContainer");
    /// Wait for such a container. Any object.
    WaitStandaloneContainer: wait_standalone_containers by users, Objects::Whole("WaitStandaloneContainer");
    /// Remove such a container. Any object.
    RemoveStandaloneContainer: remove_standalone_containers by users, Objects::Whole("RemoveStandaloneContainer");
    /// See such containers. Any object.
    ViewStandaloneContainer: view_standalone_containers by users, Objects::Whole("ViewStandaloneContainer");
    /// Mark a resource provider gone. Any object.
    MarkResourceProviderGone: mark_resource_providers_gone by resource_providers, Objects::Whole("MarkResourceProvidersGone");
    /// See resource providers. Any object.
    ViewResourceProvider: view_resource_providers by resource_providers, Objects::Whole("ViewResourceProvider");
    /// Add, change and remove resource providers. Any object.
    ModifyResourceProviderConfig: modify_resource_provider_configs by resource_providers, Objects::Whole("ModifyResourceProviderConfig");
    /// Remove unused images. Any object.
    PruneImages: prune_images by images, Objects::Whole("PruneImages");
    /// Mark an agent gone. Any object.
    MarkAgentGone: mark_agents_gone by agents, Objects::Names;

    /// Subscribe a framework; the object is one of its roles.
    RegisterFramework: register_frameworks by roles, Objects::Roles;
    /// Launch a task; the object is its user.
    RunTask: run_tasks by users, Objects::Names;
    /// Tear a framework down; the object is its principal.
    TeardownFramework: teardown_frameworks by framework_principals, Objects::Names;
    /// Reserve resources; the object is the role.
    ReserveResources: reserve_resources by roles, Objects::Roles;
    /// Take a reservation back; the object is the principal that made it.
    UnreserveResources: unreserve_resources by reserver_principals, Objects::Names;
    /// Create a persistent volume; the object is the role.
    CreateVolume: create_volumes by roles, Objects::Roles;
    /// Destroy a persistent volume; the object is the principal that created it.
    DestroyVolume: destroy_volumes by creator_principals, Objects::Names;
    /// Grow or shrink a persistent volume; the object is the role.
    ResizeVolume: resize_volumes by roles, Objects::Roles;
    /// Create a disk of type BLOCK; the object is the role.
    CreateBlockDisk: create_block_disks by roles, Objects::Roles;
    /// Destroy such a disk; the object is the role.
    DestroyBlockDisk: destroy_block_disks by roles, Objects::Roles;
    /// Create a disk of type MOUNT; the object is the role.
    CreateMountDisk: create_mount_disks by roles, Objects::Roles;
    /// Destroy such a disk; the object is the role.
    DestroyMountDisk: destroy_mount_disks by roles, Objects::Roles;
    /// Destroy a disk of type RAW; the object is the role.
    DestroyRawDisk: destroy_raw_disks by roles, Objects::Roles;
    /// See the quota of a role.
    GetQuota: get_quotas by roles, Objects::Roles;
    /// Change the quota of a role.
    UpdateQuota: update_quotas by roles, Objects::Roles;
    /// Change the weight of a role.
    UpdateWeight: update_weights by roles, Objects::Roles;
    /// See a role, and what is reserved or allocated to it.
    ViewRole: view_roles by roles, Objects::Roles;
    /// See a framework; the object is its user.
    ViewFramework: view_frameworks by users, Objects::Names;
    /// See a task; the object is its user.
    ViewTask: view_tasks by users, Objects::Names;
    /// See an executor; the object is its user.
    ViewExecutor: view_executors by users, Objects::Names;
    /// Read an executor's files; the object is its user.
    AccessSandbox: access_sandboxes by users, Objects::Names;
    /// See a container; the object is its executor's user.
    ViewContainer: view_containers by users, Objects::Names;
    /// Launch a container within one; the object is the new container's user.
    LaunchNestedContainerAsUser: launch_nested_containers_as_user by users, Objects::Names;
    /// The same; the object is the user of the executor that it is in.
    LaunchNestedContainerUnderParent: launch_nested_containers_under_parent_with_user by users, Objects::Names;
    /// Launch a session in a container; the object is its user.
    LaunchNestedContainerSessionAsUser: launch_nested_container_sessions_as_user by users, Objects::Names;
    /// The same; the object is the user of the executor that it is in.
    LaunchNestedContainerSessionUnderParent: launch_nested_container_sessions_under_parent_with_user by users, Objects::Names;
    /// Kill a container within one; the object is the executor's user.
    KillNestedContainer: kill_nested_containers by users, Objects::Names;
    /// Wait for a container within one; the object is the executor's user.
    WaitNestedContainer: wait_nested_containers by users, Objects::Names;
    /// Remove a container within one; the object is the executor's user.
    RemoveNestedContainer: remove_nested_containers by users, Objects::Names;
    /// Write to the input of a container; the object is the executor's user.
    AttachContainerInput: attach_containers_input by users, Objects::Names;
    /// Read the output of a container; the object is the executor's user.
    AttachContainerOutput: attach_containers_output by users, Objects::Names;
}
