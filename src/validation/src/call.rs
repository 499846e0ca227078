//! What the checks of all four APIs share: a call has a type, and the part that its type names.

/// The call's type. A number that the schema does not know counts as absent.
pub fn kind<T: TryFrom<i32>>(number: Option<i32>) -> Result<T, String> {
    present(number.and_then(|number| T::try_from(number).ok()), "type")
}

/// A field that is optional in the schema, but that this call needs.
pub fn present<T>(field: Option<T>, name: &str) -> Result<T, String> {
    field.ok_or_else(|| format!("Expecting '{name}' to be present"))
}

/// `part!(call.kill)` takes that field out of the call, or is the refusal that names it.
#[macro_export]
macro_rules! part {
    ($call:ident.$field:ident) => {
        $crate::call::present($call.$field, stringify!($field))
    };
}
