//! Equal lists of resources in one piece of memory: the tasks of a job, and agents of one type, have the same.

use crate::Resources;

const SLOTS: usize = 251;

/// Lists that were seen lately. Its size is fixed: a list takes the place of another.
#[derive(Debug)]
pub struct Pool(Vec<Resources>);

impl Default for Pool {
    fn default() -> Self {
        Self(vec![Resources::new(); SLOTS])
    }
}

impl Pool {
    /// Lets `resources` share the memory of an earlier list that nobody could tell from them.
    pub fn share(&mut self, resources: &mut Resources) {
        // Equality overlooks parts of reservations and volumes.
        if !resources.iter().all(|resource| {
            resource.is_plain() && !matches!(resource.value(), crate::Value::Set(_))
        }) {
            return;
        }
        let amounts = resources.iter().filter_map(|resource| resource.as_scalar());
        let hash = amounts.fold(0usize, |hash, amount| {
            hash.wrapping_mul(31)
                .wrapping_add(amount.thousandths() as usize)
        });
        let slot = &mut self.0[hash % SLOTS];
        if slot.iter().eq(resources.iter()) {
            resources.clone_from(slot);
        } else {
            slot.clone_from(resources);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_shared(mut first: Resources, mut second: Resources) -> bool {
        let (mut pool, before) = (Pool::default(), second.to_proto());
        pool.share(&mut first);
        pool.share(&mut second);
        assert_eq!(second.to_proto(), before);
        std::ptr::eq(first.iter().next().unwrap(), second.iter().next().unwrap())
    }

    #[test]
    fn lists_are_shared_only_if_order_roles_and_values_agree() {
        let list = || Resources::parsed("cpus:1;mem:1;ports:[1-2]");
        assert!(is_shared(list(), list()));
        assert!(!is_shared(list().allocated("a"), list().allocated("b")));
        for other in [
            "mem:1;cpus:1;ports:[1-2]",
            "cpus:1;mem:1;ports:[2-3]",
            "cpus:1;mem:1",
            "cpus(a):1;mem:1;ports:[1-2]",
        ] {
            assert!(!is_shared(list(), Resources::parsed(other)), "{other}");
        }
    }
}
