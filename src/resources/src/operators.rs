//! `+` and `-` of resources. Subtraction drops what becomes empty or would become negative; see
//! [`Resources::checked_sub`] for the one that refuses.

use std::iter::Sum;
use std::ops::{Add, AddAssign, Sub, SubAssign};

use crate::{Resource, Resources};

impl AddAssign<&Self> for Resources {
    fn add_assign(&mut self, right: &Self) {
        if self.is_empty() {
            return self.clone_from(right);
        }
        self.add_all(right);
    }
}

impl AddAssign for Resources {
    fn add_assign(&mut self, right: Self) {
        if self.is_empty() {
            *self = right;
        } else {
            *self += &right;
        }
    }
}

impl AddAssign<&Resource> for Resources {
    fn add_assign(&mut self, right: &Resource) {
        self.add_copies(right, 1);
    }
}

impl SubAssign<&Self> for Resources {
    fn sub_assign(&mut self, right: &Self) {
        if self.is(right) {
            *self = Self::new();
            return;
        }
        self.subtract_each(right.iter_copies());
    }
}

impl SubAssign for Resources {
    fn sub_assign(&mut self, right: Self) {
        *self -= &right;
    }
}

impl SubAssign<&Resource> for Resources {
    fn sub_assign(&mut self, right: &Resource) {
        self.subtract_copies(right, 1);
    }
}

impl<'a> Add<&'a Resources> for &'a Resources {
    type Output = Resources;
    fn add(self, right: &Resources) -> Resources {
        let mut result = self.clone();
        result += right;
        result
    }
}

impl<R> Add<R> for Resources
where
    Self: AddAssign<R>,
{
    type Output = Self;
    fn add(mut self, right: R) -> Self {
        self += right;
        self
    }
}

impl<'a> Sub<&'a Resources> for &'a Resources {
    type Output = Resources;
    fn sub(self, right: &Resources) -> Resources {
        let mut result = self.clone();
        result -= right;
        result
    }
}

impl<R> Sub<R> for Resources
where
    Self: SubAssign<R>,
{
    type Output = Self;
    fn sub(mut self, right: R) -> Self {
        self -= right;
        self
    }
}

impl Sum for Resources {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::new(), |sum, one| sum + one)
    }
}

impl<'a> Sum<&'a Self> for Resources {
    fn sum<I: Iterator<Item = &'a Self>>(all: I) -> Self {
        all.fold(Self::new(), |sum, one| sum + one)
    }
}
