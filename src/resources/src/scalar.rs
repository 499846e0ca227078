//! Amounts in thousandths (upstream: src/common/values.cpp).

use std::fmt;
use std::iter::Sum;
use std::ops::{Add, AddAssign, Sub, SubAssign};

/// An amount with three decimals. Sums saturate; they never wrap.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Scalar(i64);

impl Scalar {
    pub const ZERO: Self = Self(0);

    pub const fn from_thousandths(thousandths: i64) -> Self {
        Self(thousandths)
    }

    pub const fn thousandths(self) -> i64 {
        self.0
    }

    /// Rounds half away from zero to three decimals. What has no place in 64 bits (also NaN and the
    /// infinities) becomes the smallest amount, which validation refuses.
    pub fn from_f64(value: f64) -> Self {
        let scaled = (value * 1000.0).round();
        if (-9_223_372_036_854_775_808.0..9_223_372_036_854_775_808.0).contains(&scaled) {
            Self(scaled as i64)
        } else {
            Self(i64::MIN)
        }
    }

    /// The amount as the double that goes on the wire.
    pub fn value(self) -> f64 {
        (self.0 / 1000) as f64 + (self.0 % 1000) as f64 / 1000.0
    }

    pub const fn is_zero(self) -> bool {
        self.0 == 0
    }

    /// The whole units, as upstream turns `mem` and `disk` into megabytes; zero if negative.
    pub fn whole(self) -> u64 {
        u64::try_from(self.0 / 1000).unwrap_or(0)
    }
}

impl From<f64> for Scalar {
    fn from(value: f64) -> Self {
        Self::from_f64(value)
    }
}

impl Add for Scalar {
    type Output = Self;
    fn add(self, right: Self) -> Self {
        Self(self.0.saturating_add(right.0))
    }
}

impl Sub for Scalar {
    type Output = Self;
    fn sub(self, right: Self) -> Self {
        Self(self.0.saturating_sub(right.0))
    }
}

impl AddAssign for Scalar {
    fn add_assign(&mut self, right: Self) {
        *self = *self + right;
    }
}

impl SubAssign for Scalar {
    fn sub_assign(&mut self, right: Self) {
        *self = *self - right;
    }
}

impl Sum for Scalar {
    fn sum<I: Iterator<Item = Self>>(amounts: I) -> Self {
        amounts.fold(Self::ZERO, Add::add)
    }
}

/// Prints fifteen significant digits at most, as upstream's stream does.
impl fmt::Display for Scalar {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const FIFTEEN_DIGITS: u64 = 1_000_000_000_000_000;
        let thousandths = self.0.unsigned_abs();
        if thousandths >= FIFTEEN_DIGITS {
            return write_rounded(f, self.value());
        }
        if self.0 < 0 {
            f.write_str("-")?;
        }
        let mut digits = itoa::Buffer::new();
        f.write_str(digits.format(thousandths / 1000))?;
        match thousandths % 1000 {
            0 => Ok(()),
            decimals => f.write_str(".").and(f.write_str(digits.format(1000 + decimals)[1..].trim_end_matches('0'))),
        }
    }
}

fn write_rounded(f: &mut fmt::Formatter<'_>, value: f64) -> fmt::Result {
    let scientific = format!("{value:.14e}");
    let (mantissa, exponent) = scientific.split_once('e').unwrap_or((&scientific, "0"));
    let exponent: usize = exponent.parse().unwrap_or(0);
    if exponent < 15 {
        let decimals = 14 - exponent;
        let text = format!("{value:.decimals$}");
        if decimals == 0 {
            return f.write_str(&text);
        }
        return f.write_str(text.trim_end_matches('0').trim_end_matches('.'));
    }
    let mantissa = mantissa.trim_end_matches('0').trim_end_matches('.');
    write!(f, "{mantissa}e+{exponent:02}")
}

#[cfg(test)]
mod tests {
    use super::Scalar;

    #[test]
    fn amounts_are_rounded_to_three_decimals() {
        // upstream: ResourcesTest.PrecisionRounding
        assert_eq!(Scalar::from_f64(1.9994).thousandths(), 1999);
        assert_eq!(Scalar::from_f64(1.9995).thousandths(), 2000);
        assert_eq!(Scalar::from_f64(0.0004), Scalar::ZERO);
    }

    #[test]
    fn a_million_small_amounts_add_up_exactly() {
        // upstream: ResourcesTest.PrecisionManyConsecutiveOps
        let mut total = Scalar::ZERO;
        for _ in 0..1_000_000 {
            total += Scalar::from_f64(0.001);
        }
        assert_eq!(total.value(), 1000.0);
    }

    #[test]
    fn what_is_not_a_finite_number_is_below_zero() {
        for value in [f64::NAN, f64::INFINITY, f64::NEG_INFINITY, 1e300] {
            assert!(Scalar::from_f64(value) < Scalar::ZERO, "{value}");
        }
    }

    #[test]
    fn amounts_print_without_trailing_zeros() {
        let text = |value: f64| Scalar::from_f64(value).to_string();
        assert_eq!(text(1.0), "1");
        assert_eq!(text(0.1), "0.1");
        assert_eq!(text(1.25), "1.25");
        assert_eq!(text(-0.5), "-0.5");
        assert_eq!(text(1024.001), "1024.001");
        assert_eq!(text(1_234_567_890_123.5), "1234567890123.5");
        assert_eq!(text(1e15), "1e+15");
        assert_eq!(text(999_999_999_999_999.0), "999999999999999");
    }
}
