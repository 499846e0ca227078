//! Caches that forget their oldest entry, on persistent collections.

use imbl::{OrdMap, Vector};

/// A map of at most `capacity` entries; setting a present key again makes it the newest.
#[derive(Clone, Debug)]
pub struct BoundedMap<K: Ord + Clone, V: Clone> {
    capacity: usize,
    next: u64,
    entries: OrdMap<K, (u64, V)>,
    order: OrdMap<u64, K>,
}

impl<K: Ord + Clone, V: Clone> BoundedMap<K, V> {
    /// An empty map.
    pub fn new(capacity: usize) -> Self {
        Self { capacity, next: 0, entries: OrdMap::new(), order: OrdMap::new() }
    }

    /// Stores an entry as the newest and returns those that had to go.
    pub fn set(&mut self, key: K, value: V) -> Vec<(K, V)> {
        self.remove(&key);
        let sequence = self.next;
        self.next += 1;
        self.order.insert(sequence, key.clone());
        self.entries.insert(key, (sequence, value));
        let mut evicted = Vec::new();
        while self.entries.len() > self.capacity {
            let Some((sequence, key)) = self.order.get_min().cloned() else { break };
            self.order.remove(&sequence);
            if let Some((_, value)) = self.entries.remove(&key) {
                evicted.push((key, value));
            }
        }
        evicted
    }

    /// The entry of a key.
    pub fn get(&self, key: &K) -> Option<&V> {
        self.entries.get(key).map(|(_, value)| value)
    }

    /// The entry of a key, to change.
    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.entries.get_mut(key).map(|(_, value)| value)
    }

    /// Whether the key is present.
    pub fn contains(&self, key: &K) -> bool {
        self.entries.contains_key(key)
    }

    /// Takes an entry out.
    pub fn remove(&mut self, key: &K) -> Option<V> {
        let (sequence, value) = self.entries.remove(key)?;
        self.order.remove(&sequence);
        Some(value)
    }

    /// Drops those that do not satisfy the condition.
    pub fn retain(&mut self, keep: impl Fn(&V) -> bool) {
        let dropped: Vec<K> = self.iter().filter(|(_, value)| !keep(value)).map(|(key, _)| key.clone()).collect();
        dropped.iter().for_each(|key| drop(self.remove(key)));
    }

    /// How many.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Oldest first.
    pub fn iter(&self) -> impl Iterator<Item = (&K, &V)> {
        self.order.values().filter_map(|key| self.entries.get(key).map(|(_, value)| (key, value)))
    }
}

/// A list of at most `capacity` entries.
#[derive(Clone, Debug)]
pub struct BoundedVec<V: Clone> {
    capacity: usize,
    entries: Vector<V>,
}

impl<V: Clone> BoundedVec<V> {
    /// An empty list.
    pub fn new(capacity: usize) -> Self {
        Self { capacity, entries: Vector::new() }
    }

    /// Appends, dropping the oldest when full.
    pub fn push(&mut self, value: V) {
        self.entries.push_back(value);
        while self.entries.len() > self.capacity {
            self.entries.pop_front();
        }
    }

    /// How many.
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Drops those that do not satisfy the condition.
    pub fn retain(&mut self, keep: impl FnMut(&V) -> bool) {
        self.entries.retain(keep);
    }

    /// The entry that was appended last.
    pub fn newest(&self) -> Option<&V> {
        self.entries.back()
    }

    /// Oldest first.
    pub fn iter(&self) -> impl Iterator<Item = &V> {
        self.entries.iter()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_entry_goes_first() {
        let mut map = BoundedMap::new(2);
        assert!(map.set("a", 1).is_empty());
        assert!(map.set("b", 2).is_empty());
        assert!(map.set("a", 3).is_empty());
        assert_eq!(map.set("c", 4), vec![("b", 2)]);
        assert_eq!(map.iter().map(|(k, v)| (*k, *v)).collect::<Vec<_>>(), vec![("a", 3), ("c", 4)]);
    }

    #[test]
    fn a_capacity_of_zero_keeps_nothing() {
        let mut map = BoundedMap::new(0);
        assert_eq!(map.set("a", 1), vec![("a", 1)]);
        let mut list = BoundedVec::new(0);
        list.push(1);
        assert!(list.is_empty() && map.is_empty());
    }
}
