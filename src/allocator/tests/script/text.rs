//! Resources in scripts.

use proto::mesos::resource::disk_info::Persistence;
use proto::mesos::resource::reservation_info::Type;
use proto::mesos::resource::{DiskInfo, ReservationInfo, RevocableInfo, SharedInfo};
use resources::Resources;

/// Parses the notation of the module above.
#[track_caller]
pub fn resources(text: &str) -> Resources {
    let mut messages = Vec::new();
    for token in text.split(';').filter(|token| !token.is_empty()) {
        let (key, value) = token.rsplit_once(':').expect(token);
        let name: String = key
            .chars()
            .take_while(|c| c.is_ascii_alphanumeric())
            .collect();
        let mut parsed = Resources::parse(&format!("{name}:{value}"), "*").expect(token);
        let resource = parsed.first_mut().expect(token);
        let roles = between(key, '(', ')')
            .unwrap_or("")
            .split(',')
            .filter(|role| !role.is_empty());
        for (depth, role) in roles.enumerate() {
            let kind = if depth == 0 {
                Type::Static
            } else {
                Type::Dynamic
            };
            resource.reservations.push(ReservationInfo {
                r#type: Some(kind as i32),
                role: Some(role.to_owned()),
                ..Default::default()
            });
        }
        resource.disk = between(key, '[', ']').map(|id| {
            Box::new(DiskInfo {
                persistence: Some(Persistence {
                    id: id.to_owned(),
                    principal: None,
                }),
                ..Default::default()
            })
        });
        resource.revocable = key.contains("{REV}").then_some(RevocableInfo {});
        resource.shared = key.contains("<SHARED>").then_some(SharedInfo {});
        messages.append(&mut parsed);
    }
    resources::validate(&messages).expect(text);
    Resources::from_proto(&messages)
}

fn between(text: &str, open: char, close: char) -> Option<&str> {
    let (_, rest) = text.split_once(open)?;
    rest.split_once(close).map(|(inside, _)| inside)
}
