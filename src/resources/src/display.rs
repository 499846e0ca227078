//! The text form of resources in logs and status messages (upstream: `operator<<` in src/common/resources.cpp).

use std::fmt;

use proto::mesos::resource::disk_info::{Source, source};
use proto::mesos::resource::{DiskInfo, ReservationInfo};
use proto::mesos::{Labels, Volume, volume};

use crate::{Name, Resource, Resources, Scalar, Value};

impl fmt::Display for Resources {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_empty() {
            return f.write_str("{}");
        }
        for (at, (resource, copies)) in self.iter_copies().enumerate() {
            if at > 0 {
                f.write_str("; ")?;
            }
            resource.fmt(f)?;
            if resource.is_shared() {
                write!(f, "<{copies}>")?;
            }
        }
        Ok(())
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name().as_str())?;
        if let Some(role) = self.allocation_role() {
            ["(allocated: ", role, ")"].iter().try_for_each(|text| f.write_str(text))?;
        }
        if self.is_reserved() {
            f.write_str("(reservations: [")?;
            for (at, reservation) in self.reservations().iter().enumerate() {
                f.write_str(if at == 0 { "(" } else { ",(" })?;
                write_reservation(f, reservation)?;
                f.write_str(")")?;
            }
            f.write_str("])")?;
        }
        if let Some(disk) = self.disk() {
            f.write_str("[")?;
            write_disk(f, disk)?;
            f.write_str("]")?;
        }
        if self.is_revocable() {
            f.write_str("{REV}")?;
        }
        if self.is_shared() {
            f.write_str("<SHARED>")?;
        }
        f.write_str(":")?;
        self.value().fmt(f)
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Scalar(scalar) => scalar.fmt(f),
            Self::Ranges(ranges) => ranges.fmt(f),
            Self::Set(set) => set.fmt(f),
        }
    }
}

fn write_reservation(f: &mut fmt::Formatter<'_>, reservation: &ReservationInfo) -> fmt::Result {
    write!(f, "{},{}", reservation.r#type().as_str_name(), reservation.role())?;
    if let Some(principal) = &reservation.principal {
        write!(f, ",{principal}")?;
    }
    if let Some(labels) = &reservation.labels {
        write!(f, ",{}", labels_text(labels))?;
    }
    Ok(())
}

/// `{key: value, key}`.
pub(crate) fn labels_text(labels: &Labels) -> String {
    let labels: Vec<String> = labels
        .labels
        .iter()
        .map(|label| match &label.value {
            Some(value) => format!("{}: {value}", label.key),
            None => label.key.clone(),
        })
        .collect();
    format!("{{{}}}", labels.join(", "))
}

fn write_disk(f: &mut fmt::Formatter<'_>, disk: &DiskInfo) -> fmt::Result {
    if let Some(source) = &disk.source {
        f.write_str(&source_text(source))?;
    }
    if let Some(persistence) = &disk.persistence {
        let comma = if disk.source.is_some() { "," } else { "" };
        write!(f, "{comma}{}", persistence.id)?;
    }
    if let Some(volume) = &disk.volume {
        f.write_str(":")?;
        write_volume(f, volume)?;
    }
    Ok(())
}

fn write_volume(f: &mut fmt::Formatter<'_>, volume: &Volume) -> fmt::Result {
    match &volume.host_path {
        None => f.write_str(&volume.container_path),
        Some(host_path) => {
            let mode = match volume::Mode::try_from(volume.mode) {
                Ok(volume::Mode::Rw) => ":rw",
                Ok(volume::Mode::Ro) => ":ro",
                Err(_) => "",
            };
            write!(f, "{host_path}:{}{mode}", volume.container_path)
        }
    }
}

/// `MOUNT:/mnt`, `RAW(vendor,id,profile)`.
pub(crate) fn source_text(source: &Source) -> String {
    let kind = source.r#type();
    if kind == source::Type::Unknown {
        return "UNKNOWN".to_owned();
    }
    if source.id.is_some() || source.profile.is_some() {
        return format!("{}({},{},{})", kind.as_str_name(), source.vendor(), source.id(), source.profile());
    }
    let root = match kind {
        source::Type::Mount => source.mount.as_ref().and_then(|mount| mount.root.as_deref()),
        source::Type::Path => source.path.as_ref().and_then(|path| path.root.as_deref()),
        source::Type::Block | source::Type::Raw | source::Type::Unknown => None,
    };
    match root {
        Some(root) => format!("{}:{root}", kind.as_str_name()),
        None => kind.as_str_name().to_owned(),
    }
}

/// `cpus:1; mem:512`, or `{}`.
pub(crate) fn write_amounts<'a>(
    f: &mut fmt::Formatter<'_>,
    amounts: impl ExactSizeIterator<Item = (&'a Name, Scalar)>,
) -> fmt::Result {
    if amounts.len() == 0 {
        return f.write_str("{}");
    }
    for (at, (name, amount)) in amounts.enumerate() {
        let separator = if at == 0 { "" } else { "; " };
        write!(f, "{separator}{name}:{amount}")?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use proto::mesos::resource::{DiskInfo, ReservationInfo, SharedInfo, disk_info, reservation_info};
    use proto::mesos::{Label, Labels, Volume, volume};

    use crate::Resources;

    #[test]
    fn resources_print_in_order_with_their_allocation() {
        // upstream: ResourcesTest.Printing, ResourcesTest.PrintingExtendedAttributes
        let mut resources = Resources::parsed("cpus:4.5;mem:512;ports:[1-2, 4-5];disks:{a,b}");
        assert_eq!(resources.to_string(), "cpus:4.5; mem:512; ports:[1-2, 4-5]; disks:{a, b}");
        resources.allocate("*");
        assert_eq!(resources.named("cpus").to_string(), "cpus(allocated: *):4.5");
        assert_eq!(Resources::new().to_string(), "{}");
    }

    #[test]
    fn a_reserved_shared_volume_prints_all_that_distinguishes_it() {
        let labels = Labels { labels: vec![Label { key: "k".into(), value: Some("v".into()) }] };
        let mut disk = Resources::parsed("disk(a):10").to_proto();
        disk[0].reservations.push(ReservationInfo {
            r#type: Some(reservation_info::Type::Dynamic as i32),
            role: Some("a/b".into()),
            principal: Some("p".into()),
            labels: Some(labels),
        });
        disk[0].disk = Some(Box::new(DiskInfo {
            persistence: Some(disk_info::Persistence { id: "id1".into(), principal: None }),
            volume: Some(Volume {
                mode: volume::Mode::Rw as i32,
                container_path: "data".into(),
                host_path: Some("/host".into()),
                ..Default::default()
            }),
            source: None,
        }));
        disk[0].shared = Some(SharedInfo {});
        let mut disk = Resources::from_proto(&disk);
        let text = "disk(reservations: [(STATIC,a),(DYNAMIC,a/b,p,{k: v})])[id1:/host:data:rw]<SHARED>:10";
        assert_eq!(disk.iter().next().unwrap().to_string(), text);
        disk += &disk.clone();
        assert_eq!(disk.to_string(), format!("{text}<2>"));
    }
}
