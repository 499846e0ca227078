//! Chooses a finding's remedy. One process schedules all services of a set of files, so the advice
//! to stop or start a service's own scheduler would be harmful or useless there.

use super::evidence::Evidence;

pub(super) enum Remedy {
    Always(&'static str),
    /// The second text replaces the first for services of files.
    ForFilesInstead(&'static str, &'static str),
    /// The second text follows the first if a service of a file is affected.
    ForFilesAlso(&'static str, &'static str),
}

impl From<&'static str> for Remedy {
    fn from(text: &'static str) -> Self {
        Self::Always(text)
    }
}

impl Remedy {
    /// Returns the text for these lines, and adds to each the machine that the text refers to.
    pub(super) fn apply(self, lines: &mut [Evidence]) -> String {
        let (general, for_files) = match self {
            Self::Always(text) => return text.to_owned(),
            Self::ForFilesInstead(general, files) | Self::ForFilesAlso(general, files) => {
                (general, files)
            }
        };

        let mut of_files = 0;
        for line in lines.iter_mut() {
            if let Some(runner) = line.object.as_ref().and_then(|one| one.file_runner()) {
                line.text += &format!("; it is a service of {runner}");
                of_files += 1;
            }
        }

        match self {
            _ if of_files == 0 => general.to_owned(),
            Self::ForFilesInstead(..) if of_files == lines.len() => for_files.to_owned(),
            _ => format!("{general} {for_files}"),
        }
    }
}
