//! The declaration of flags: [`Spec`], [`Flag`], [`FlagSet`] and the two macros.

use super::Extension;
use super::value::Context;
use crate::Release;

/// Whether this build honours a flag.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Support {
    /// Any valid value does what it says.
    Implemented,
    /// Only the default is honoured; anything else is refused.
    DefaultOnly,
    /// Any valid value is taken, with a warning: tasks are the same with and without it. The text says what is absent.
    WithoutEffect(&'static str),
}

/// Another name of a flag.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Alias {
    /// The name.
    pub name: &'static str,
    /// Whether its use is worth a warning.
    pub deprecated: bool,
}

/// What is known about a flag without its value.
#[derive(Debug, Clone)]
pub struct Spec {
    /// The name, in lower case.
    pub name: &'static str,
    /// The other name.
    pub alias: Option<Alias>,
    /// Text for `--help`, without the default.
    pub help: String,
    /// Whether `--name` and `--no-name` are allowed.
    pub boolean: bool,
    /// Whether it has to be given: it has no default and cannot be absent.
    pub required: bool,
    /// Whether this build honours it.
    pub support: Support,
    /// Left out of `/flags` unless given, because Apache Mesos or its usual build lacks it.
    pub shown_when_given: bool,
    /// The release that added it.
    pub since: Release,
}

type LoadFn<F> = Box<dyn Fn(&mut F, &str, &mut Context<'_>) -> Result<(), String>>;
type StringifyFn<F> = Box<dyn Fn(&F) -> Option<String>>;
type ValidateFn<F> = Box<dyn Fn(&F) -> Result<(), String>>;
type ExtensionsFn<F> = Box<dyn Fn(&F) -> Vec<Extension>>;

/// A flag of the struct `F`.
pub struct Flag<F> {
    /// What is known without the value.
    pub spec: Spec,
    pub(super) load: LoadFn<F>,
    pub(super) stringify: StringifyFn<F>,
    pub(super) validate: ValidateFn<F>,
    pub(super) extensions: ExtensionsFn<F>,
}

impl<F: 'static> Flag<F> {
    /// Used by the macros.
    #[doc(hidden)]
    pub fn new(
        spec: Spec,
        load: impl Fn(&mut F, &str, &mut Context<'_>) -> Result<(), String> + 'static,
        stringify: impl Fn(&F) -> Option<String> + 'static,
        validate: impl Fn(&F) -> Result<(), String> + 'static,
        extensions: impl Fn(&F) -> Vec<Extension> + 'static,
    ) -> Self {
        Self { spec, load: Box::new(load), stringify: Box::new(stringify), validate: Box::new(validate), extensions: Box::new(extensions) }
    }

    /// The same flag seen from a struct that contains `F`.
    pub fn within<G: 'static>(self, get: fn(&G) -> &F, get_mut: fn(&mut G) -> &mut F) -> Flag<G> {
        let Self { spec, load, stringify, validate, extensions } = self;
        Flag::new(
            spec,
            move |outer, text, context| load(get_mut(outer), text, context),
            move |outer| stringify(get(outer)),
            move |outer| validate(get(outer)),
            move |outer| extensions(get(outer)),
        )
    }
}

/// A struct whose fields are flags, or groups of flags.
pub trait FlagSet: Sized + 'static {
    /// All flags, in any order.
    fn flags() -> Vec<Flag<Self>>;
}

/// Help text from the lines of a doc comment.
#[doc(hidden)]
pub fn help(lines: &[&str]) -> String {
    let lines: Vec<&str> = lines.iter().map(|line| line.strip_prefix(' ').unwrap_or(line)).collect();
    lines.join("\n")
}

/// Declares a struct of flags. The doc comment of a field is its help text, its name is the flag's name.
///
/// After the type (an `Option` for a flag without default) and the default come the [`Support`] and then, in
/// this order and each optional: `alias "name"`, `deprecated "name"` (an alias whose use warns),
/// `check function` (takes the field's reference, gives upstream's text on error), `shown_when_given true`,
/// `extension function` (takes the value, returns an `Option` or a list of [`Extension`]s or texts; for a value that is parsed
/// later, and may read files), `since Apache(7)` or `since Own(11)` (the [`Release`] that added the flag). A bare `since Own`
/// marks a flag that Apache Mesos lacks, and that every supported release of ours has.
///
/// ```
/// use stout::Duration;
///
/// fn positive(value: &Duration) -> Result<(), String> {
///     if *value > Duration::ZERO { Ok(()) } else { Err("Must be greater than zero".to_owned()) }
/// }
///
/// stout::flags! {
///     /// Flags of an example.
///     pub struct ExampleFlags {
///         /// How long to wait.
///         timeout: Duration = Duration::from_secs(5), Implemented, deprecated "wait", check positive;
///         /// The name to show.
///         name: Option<String>, DefaultOnly;
///     }
/// }
///
/// assert_eq!(ExampleFlags::defaults().timeout.to_string(), "5secs");
/// ```
///
/// Defaults that depend on the machine get a value to compute them from:
/// `pub struct ExampleFlags(host: Host) { .. directory: String = host.temp("x"), Implemented; .. }`
/// gives `ExampleFlags::defaults(host: &Host)`.
#[macro_export]
macro_rules! flags {
    (
        $(#[$meta:meta])*
        pub struct $set:ident $(($host:ident : $host_type:ty))? {
            $(
                $(#[doc = $help:literal])+
                $name:ident : $type:ty $(= $default:expr)?, $support:ident $(($absent:literal))?
                    $(, alias $alias:literal)?
                    $(, deprecated $deprecated:literal)?
                    $(, check $check:path)?
                    $(, shown_when_given $shown:literal)?
                    $(, extension $extension:path)?
                    $(, since $product:ident $(($minor:literal))?)?
                ;
            )+
        }
    ) => {
        $(#[$meta])*
        #[derive(Debug, Clone)]
        pub struct $set {
            $(
                $(#[doc = $help])+
                pub $name: $type,
            )+
        }

        impl $set {
            /// Every flag at its default.
            pub fn defaults($($host: &$host_type)?) -> Self {
                Self { $($name: $crate::flags!(@default $($default)?)),+ }
            }
        }

        impl $crate::flags::FlagSet for $set {
            fn flags() -> ::std::vec::Vec<$crate::flags::Flag<Self>> {
                ::std::vec![$(
                    $crate::flags::Flag::new(
                        $crate::flags::Spec {
                            name: ::std::stringify!($name),
                            alias: $crate::flags!(@alias $(plain $alias)? $(deprecated $deprecated)?),
                            help: $crate::flags::help(&[$($help),+]),
                            boolean: <$type as $crate::flags::FlagField>::BOOLEAN,
                            required: !<$type as $crate::flags::FlagField>::OPTIONAL
                                && $crate::flags!(@required $($default)?),
                            support: $crate::flags::Support::$support $(($absent))?,
                            shown_when_given: $crate::flags!(@shown $($shown)?) | $crate::flags!(@since $($product $($minor)?)?).is_own(),
                            since: $crate::flags!(@since $($product $($minor)?)?),
                        },
                        |set: &mut Self, text: &str, context: &mut $crate::flags::Context<'_>| {
                            $crate::flags::FlagField::load(&mut set.$name, text, context)
                        },
                        |set: &Self| $crate::flags::FlagField::stringify(&set.$name),
                        |_set: &Self| {
                            $($check(&_set.$name)?;)?
                            ::std::result::Result::Ok(())
                        },
                        |_set: &Self| $crate::flags!(@extensions $($extension, &_set.$name)?),
                    ),
                )+]
            }
        }
    };
    (@default $default:expr) => { ::std::convert::Into::into($default) };
    (@default) => { ::std::default::Default::default() };
    (@required $default:expr) => { false };
    (@required) => { true };
    (@shown $shown:literal) => { $shown };
    (@shown) => { false };
    (@since $product:ident $minor:literal) => { $crate::Release::$product($minor) };
    (@since Own) => { $crate::Release::OLDEST_OWN };
    (@since) => { $crate::Release::OLDEST };
    (@extensions $find:path, $field:expr) => {
        $crate::flags::FlagField::value($field)
            .map_or_else(::std::vec::Vec::new, |value| $find(value).into_iter().map($crate::flags::Extension::from).collect())
    };
    (@extensions) => { ::std::vec::Vec::new() };
    (@alias) => { ::std::option::Option::None };
    (@alias plain $name:literal) => {
        ::std::option::Option::Some($crate::flags::Alias { name: $name, deprecated: false })
    };
    (@alias deprecated $name:literal) => {
        ::std::option::Option::Some($crate::flags::Alias { name: $name, deprecated: true })
    };
}

/// Declares the flags of a program out of groups: each field is a struct made by [`flags!`](crate::flags!),
/// followed by the expression of its defaults.
#[macro_export]
macro_rules! flag_groups {
    (
        $(#[$meta:meta])*
        pub struct $set:ident $(($host:ident : $host_type:ty))? {
            $(
                $(#[$field_meta:meta])*
                $name:ident : $type:ty = $defaults:expr;
            )+
        }
    ) => {
        $(#[$meta])*
        #[derive(Debug, Clone)]
        pub struct $set {
            $(
                $(#[$field_meta])*
                pub $name: $type,
            )+
        }

        impl $set {
            /// Every flag at its default.
            pub fn defaults($($host: &$host_type)?) -> Self {
                Self { $($name: $defaults),+ }
            }
        }

        impl $crate::flags::FlagSet for $set {
            fn flags() -> ::std::vec::Vec<$crate::flags::Flag<Self>> {
                let mut flags = ::std::vec::Vec::new();
                $(
                    for flag in <$type as $crate::flags::FlagSet>::flags() {
                        flags.push(flag.within(|set: &Self| &set.$name, |set: &mut Self| &mut set.$name));
                    }
                )+
                flags
            }
        }
    };
}
