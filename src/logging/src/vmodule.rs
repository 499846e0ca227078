//! `GLOG_vmodule=hierarchical=1,mast*=2`: the verbosity of single files, in the place of `GLOG_v`.

/// Patterns for file names without their extension, each with its level.
pub(crate) struct Modules(Vec<(String, u32)>);

impl Modules {
    /// Also returns the entries that cannot be read.
    pub(crate) fn parse(text: &str) -> (Self, Vec<String>) {
        let (mut modules, mut wrong) = (Vec::new(), Vec::new());
        for entry in text
            .split(',')
            .map(str::trim)
            .filter(|entry| !entry.is_empty())
        {
            match entry
                .split_once('=')
                .map(|(name, level)| (name.trim(), level.trim().parse()))
            {
                Some((name, Ok(level))) => modules.push((stem(name).to_owned(), level)),
                _ => wrong.push(entry.to_owned()),
            }
        }
        (Self(modules), wrong)
    }

    /// The first pattern that fits counts.
    pub(crate) fn level_of(&self, file: &str) -> Option<u32> {
        self.0
            .iter()
            .find(|(pattern, _)| fits(pattern, stem(file)))
            .map(|module| module.1)
    }

    pub(crate) fn highest(&self) -> u32 {
        self.0.iter().map(|module| module.1).max().unwrap_or(0)
    }
}

fn stem(file: &str) -> &str {
    file.split('.').next().unwrap_or(file)
}

fn fits(pattern: &str, name: &str) -> bool {
    let (Ok(pattern), Ok(name)) = (
        std::ffi::CString::new(pattern),
        std::ffi::CString::new(name),
    ) else {
        return false;
    };
    // SAFETY: both strings end with a zero and outlive the call.
    unsafe { libc::fnmatch(pattern.as_ptr(), name.as_ptr(), 0) == 0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_pattern_that_fits_counts_and_wrong_entries_are_named() {
        let (modules, wrong) = Modules::parse("master=0, m*=2,slav?.cpp = 1,http,log=x,\r\n");
        let levels =
            ["master.cpp", "main.cpp", "slave.cpp", "http.cpp"].map(|file| modules.level_of(file));
        assert_eq!(levels, [Some(0), Some(2), Some(1), None]);
        assert_eq!(wrong, ["http", "log=x"]);
    }
}
