//! The service that a task is a replica of. Mesos has no such field, so it comes from a label, or is guessed from the task's name.

/// The key of the task label that names a service.
pub const LABEL: &str = "mesos.service";
/// The key of the task label that lists its ports in their order, which its resources do not keep.
pub const PORT_ORDER_LABEL: &str = "mesos.run-ports";

/// Stands for a UUID.
const MARK: &str = "\0";
const UUID_LENGTH: usize = 36;
const UUID_SEPARATORS: [usize; 4] = [8, 13, 18, 23];
/// The shortest hexadecimal word that counts as generated.
const HASH_LENGTH: usize = 8;
const MILLISECONDS_LENGTH: usize = 13;
/// How many generated words of a name may still belong to its service.
const MOST_KEPT_WORDS: usize = 3;
const NUMBERED: &str = "(numbered)";

fn is_separator(letter: char) -> bool {
    matches!(letter, '-' | '.' | '_' | ' ' | ':' | '/' | '#')
}

fn is_number(word: &str) -> bool {
    !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_generated(word: &str) -> bool {
    let is_hash = word.len() >= HASH_LENGTH
        && word.bytes().all(|byte| byte.is_ascii_hexdigit())
        && word.bytes().any(|byte| byte.is_ascii_digit());
    word == MARK || is_number(word) || is_hash
}

fn is_uuid(text: &[u8]) -> bool {
    // The separators rule out most places in a name at once.
    let has_separators = UUID_SEPARATORS
        .iter()
        .all(|index| matches!(text[*index], b'-' | b'_'));
    let digits = text.iter().filter(|byte| byte.is_ascii_hexdigit());
    has_separators && digits.count() == UUID_LENGTH - UUID_SEPARATORS.len()
}

fn mark_uuids(text: &str) -> String {
    let mut marked = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(start) = rest.as_bytes().windows(UUID_LENGTH).position(is_uuid) {
        marked.push_str(&rest[..start]);
        marked.push_str(MARK);
        rest = &rest[start + UUID_LENGTH..];
    }
    marked + rest
}

/// Marathon, Aurora and Singularity give all replicas one name, so a number in it is part of the service's name.
fn names_the_service(name: &str, id: &str) -> bool {
    let is_marathon = id.match_indices('\0').any(|(uuid, _)| {
        let prefixes = [".", ".instance-", ".marathon-"];
        prefixes.iter().any(|prefix| id[..uuid].ends_with(prefix))
    });
    if is_marathon {
        return true;
    }

    let words: Vec<_> = id.split('-').collect();
    let is_aurora = name.matches(['.', '/']).count() >= 2
        && matches!(words[..], [.., instance, MARK] if is_number(instance));
    let is_singularity = |pair: &[&str]| {
        pair[0].len() == MILLISECONDS_LENGTH && pair.iter().all(|word| is_number(word))
    };
    is_aurora || id.starts_with(name) && words.windows(2).any(is_singularity)
}

/// Whether it contains a number of 3 to 5 digits, which is less likely to count replicas.
pub(crate) fn has_port(name: &str) -> bool {
    name.split(|letter: char| !letter.is_ascii_digit())
        .any(|digits| (3..=5).contains(&digits.len()))
}

/// Removes generated words, with the separators before them. `keeps` gets each one's position among them, from 1.
fn without_generated_words(name: &str, keeps: impl Fn(usize, &str) -> bool) -> String {
    let mut result = String::new();
    let mut rest = name;
    let mut generated = 0;
    while !rest.is_empty() {
        let from_word = rest.trim_start_matches(is_separator);
        let after = from_word.trim_start_matches(|letter| !is_separator(letter));
        let word = &from_word[..from_word.len() - after.len()];
        let is_generated = is_generated(word);
        generated += usize::from(is_generated);
        if !is_generated || keeps(generated, word) {
            result.push_str(&rest[..rest.len() - after.len()]);
        }
        rest = after;
    }
    result
}

/// Without generated words, or else without the digits at its end.
fn stem(name: &str) -> String {
    let mut stem = without_generated_words(name, |_, _| false);
    if stem == name {
        stem.truncate(name.trim_end_matches(|c: char| c.is_ascii_digit()).len());
    }
    stem.replace(MARK, "").trim_matches(is_separator).to_owned()
}

/// The service of the task with this [`LABEL`], name and ID. It is unique only within a framework.
pub fn of(label: Option<&str>, name: &str, id: &str) -> String {
    if let Some(label) = label {
        return label.to_owned();
    }
    let (name, id) = (mark_uuids(name), mark_uuids(id));
    if !name.is_empty() && !name.contains(MARK) && names_the_service(&name, &id) {
        // A task of a Marathon pod is named after its container alone.
        return match id.split_once(".instance-\0.") {
            Some((pod, container)) if container.starts_with(&name) => format!("{pod}.{name}"),
            _ => name,
        };
    }
    match stem(if name.is_empty() { &id } else { &name }) {
        stem if stem.is_empty() => NUMBERED.to_owned(),
        stem => stem,
    }
}

/// Each service that a task without the label may belong to: `redis-6379-0` gives `redis`, `redis-6379` and itself.
/// `redis-0-6379` gives `redis-6379` too.
pub(crate) fn possible_names(name: &str, id: &str) -> Vec<String> {
    let mut names = vec![of(None, name, id)];
    let whole = if name.is_empty() { id } else { name };
    let marked = mark_uuids(whole);
    if names_the_service(&marked, &mark_uuids(id)) {
        return names;
    }
    let partial = (1..=MOST_KEPT_WORDS)
        .map(|kept| without_generated_words(&marked, |position, _| position <= kept));
    let with_ports = without_generated_words(&marked, |_, word| is_number(word) && has_port(word));
    let with_ports = has_port(&with_ports).then_some(with_ports);
    for candidate in partial.chain(with_ports).chain([whole.to_owned()]) {
        if !candidate.contains(MARK) && !names.contains(&candidate) {
            names.push(candidate);
        }
    }
    names
}

/// A cheap hash of a task's [`LABEL`], or else its name, without all that may be generated. Replicas of a service share it, and other services rarely do.
pub fn fingerprint(name: &str) -> u64 {
    let letters = name
        .bytes()
        .filter(|byte| !byte.is_ascii_hexdigit() && !is_separator(char::from(*byte)));
    letters.fold(0, |hash: u64, byte| {
        hash.wrapping_mul(257).wrapping_add(byte.into())
    })
}
