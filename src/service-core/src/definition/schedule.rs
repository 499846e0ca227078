//! When a recurring job runs: five cron fields in a time zone. Times are seconds since 1970.
//!
//! The rules of the time zones are part of the program, so that all processes of a group agree.

use croner::Cron;
use croner::parser::{CronParser, Seconds, Year};
use jiff::tz::{TimeZone, TimeZoneDatabase};
use jiff::{Timestamp, ZonedDateTime};

use super::Definition;

const EXPECTED: &str =
    "expected five fields (minute, hour, day, month and weekday), such as \"30 2 * * *\"";
const UTC: &str = "UTC";

#[derive(Clone)]
pub struct Schedule {
    /// With single blanks.
    pub text: String,
    cron: Cron,
}

/// A schedule in its time zone.
#[derive(Clone)]
pub struct Calendar {
    pub schedule: Schedule,
    zone: TimeZone,
}

impl Schedule {
    pub fn parse(text: &str) -> Result<Self, String> {
        let fields: Vec<_> = text.split_whitespace().collect();
        let is_nickname = matches!(fields[..], [word] if word.starts_with('@'));
        if fields.len() != 5 && !is_nickname {
            return Err(EXPECTED.to_owned());
        }

        let text = fields.join(" ");
        let parser = CronParser::builder()
            .seconds(Seconds::Disallowed)
            .year(Year::Disallowed);
        let parsed = parser.build().parse(&text);
        let cron = parsed.map_err(|error| format!("{EXPECTED}. {error}"))?;
        let calendar = Calendar {
            schedule: Self { text, cron },
            zone: TimeZone::UTC,
        };
        match calendar.first_after(0) {
            Some(_) => Ok(calendar.schedule),
            None => Err("no date has that day and month".to_owned()),
        }
    }
}

/// `None` for UTC, which is the default.
pub fn parse_zone(name: &str) -> Result<Option<TimeZone>, &'static str> {
    let zone = TimeZoneDatabase::bundled().get(name).ok();
    let zone = zone.filter(|zone| zone.iana_name().is_some());
    let zone = zone.ok_or("expected the name of a time zone, such as Europe/Berlin or UTC")?;
    Ok((zone.iana_name() != Some(UTC)).then_some(zone))
}

impl Calendar {
    /// From the texts of a stored job.
    pub fn parse(schedule: &str, zone: &str) -> Option<Self> {
        Some(Self {
            schedule: Schedule::parse(schedule).ok()?,
            zone: parse_zone(zone).ok()?.unwrap_or(TimeZone::UTC),
        })
    }

    pub fn zone_name(&self) -> &str {
        self.zone.iana_name().unwrap_or(UTC)
    }

    fn zoned(&self, time: i64) -> Option<ZonedDateTime> {
        let time = Timestamp::from_second(time).ok()?;
        Some(time.to_zoned_datetime(self.zone.clone()))
    }

    pub fn first_after(&self, time: i64) -> Option<i64> {
        let cron = &self.schedule.cron;
        let slot = cron.find_next_occurrence(&self.zoned(time)?, false);
        Some(slot.ok()?.timestamp().as_second())
    }

    /// The latest slot that is not after `time`.
    pub fn last_until(&self, time: i64) -> Option<i64> {
        let cron = &self.schedule.cron;
        let slot = cron.find_previous_occurrence(&self.zoned(time)?, true);
        Some(slot.ok()?.timestamp().as_second())
    }
}

impl Definition {
    /// Whether it is a recurring job. Its `replicas` is then 1, or 0 for a pause.
    pub fn is_job(&self) -> bool {
        self.schedule.is_some()
    }

    pub fn calendar(&self) -> Option<Calendar> {
        Some(Calendar {
            schedule: self.schedule.clone()?,
            zone: self.time_zone.clone().unwrap_or(TimeZone::UTC),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 2031-01-01T00:00:00Z.
    const NEW_YEAR: i64 = 1_924_992_000;
    const DAY: i64 = 86_400;
    /// The last two change by half an hour, and at midnight.
    const ZONES: [&str; 5] = [
        "UTC",
        "Europe/Berlin",
        "America/New_York",
        "Australia/Lord_Howe",
        "America/Santiago",
    ];

    fn calendar(text: &str, zone: &str) -> Calendar {
        Calendar::parse(text, zone).unwrap()
    }

    /// From noon in that zone, for 365 days.
    fn slots(calendar: &Calendar) -> Vec<i64> {
        let offset = calendar.zoned(NEW_YEAR).unwrap().offset().seconds();
        let start = NEW_YEAR + DAY / 2 - i64::from(offset);
        let all = std::iter::successors(Some(start), |time| calendar.first_after(*time));
        let year = all.skip(1).take_while(|slot| *slot <= start + 365 * DAY);
        year.collect()
    }

    #[test]
    fn daylight_saving_time_neither_doubles_nor_skips_a_daily_run() {
        for zone in ZONES {
            for time in ["0 0", "30 0", "30 1", "45 1", "0 2", "15 2", "0 3", "30 23"] {
                let calendar = calendar(&format!("{time} * * *"), zone);
                let slots = slots(&calendar);
                let mut days: Vec<_> = (slots.iter())
                    .map(|slot| calendar.zoned(*slot).unwrap().date())
                    .collect();
                days.dedup();
                assert_eq!((slots.len(), days.len()), (365, 365), "{time} in {zone}");
            }
        }
    }

    /// A leader can take over at any time, also in the hour that repeats.
    #[test]
    fn a_search_finds_the_same_slots_from_any_time_and_in_both_directions() {
        for zone in ZONES {
            for text in ["30 2 * * *", "0 0 * * *", "30 1,2 * * sun", "20 */2 * * 0"] {
                let calendar = calendar(text, zone);
                for pair in slots(&calendar).windows(2) {
                    let (slot, next) = (pair[0], pair[1]);
                    for time in [slot, slot + 1799, slot + 3599, next - 1800, next - 1] {
                        let found = (calendar.last_until(time), calendar.first_after(time));
                        let is_between = (slot..next).contains(&time);
                        assert!(
                            !is_between || found == (Some(slot), Some(next)),
                            "{text} in {zone} at {time}: {found:?}, not {pair:?}"
                        );
                    }
                }
            }
        }
    }

    #[test]
    fn a_schedule_has_five_fields_and_a_date_that_exists() {
        for text in ["@daily", "*/5  1-3 * JAN mon-fri", "0 0 29 2 *"] {
            assert!(Schedule::parse(text).is_ok(), "{text}");
        }
        for text in [
            "",
            "* * * *",
            "0 30 2 * * *",
            "60 * * * *",
            "*/0 * * * *",
            "0 0 30 2 *",
            "@reboot",
            "é * * * *",
            "R/2031-01-01T00:00:00Z/PT1H",
        ] {
            assert!(Schedule::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_time_zone_has_a_name_and_any_time_is_safe() {
        assert!(parse_zone("utc").unwrap().is_none());
        for name in ["", "Berlin", "+01:00", "../etc/localtime", "Etc/Unknown"] {
            assert!(parse_zone(name).is_err(), "{name}");
        }
        let calendar = calendar("* * * * *", "europe/berlin");
        assert_eq!(calendar.zone_name(), "Europe/Berlin");
        assert_eq!(calendar.first_after(i64::MAX), None);
        assert_eq!(calendar.last_until(i64::MIN), None);
    }
}
