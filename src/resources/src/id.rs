//! Ids as texts that are shared: cloning one costs a counter, and keeping one a word.

/// Makes a type for one kind of text. It is ordered, hashed and looked up as its text.
#[macro_export]
macro_rules! shared_text {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, Hash)]
        pub struct $name($crate::ArcStr);

        impl $name {
            /// The one with this text.
            pub fn new(text: impl AsRef<str>) -> Self {
                Self(text.as_ref().into())
            }

            /// The text.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl Ord for $name {
            #[inline]
            fn cmp(&self, other: &Self) -> std::cmp::Ordering {
                if $crate::ArcStr::ptr_eq(&self.0, &other.0) { std::cmp::Ordering::Equal } else { self.0.cmp(&other.0) }
            }
        }

        impl PartialOrd for $name {
            fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
                Some(self.cmp(other))
            }
        }

        impl From<&str> for $name {
            fn from(text: &str) -> Self {
                Self(text.into())
            }
        }

        impl From<String> for $name {
            fn from(text: String) -> Self {
                Self(text.into())
            }
        }

        impl std::borrow::Borrow<str> for $name {
            fn borrow(&self) -> &str {
                &self.0
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(&self.0)
            }
        }

        impl std::fmt::Debug for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(&self.0)
            }
        }
    };
}

/// Makes a type for one kind of id, after the message of `proto::mesos` that carries it on the wire.
#[macro_export]
macro_rules! id {
    ($(#[$doc:meta])* $name:ident, $proto:ident) => {
        $crate::shared_text!($(#[$doc])* $name);

        impl $name {
            /// The id as it stands in messages.
            pub fn to_proto(&self) -> proto::mesos::$proto {
                self.into()
            }

            /// Writes that message as the field `field`.
            pub fn encode(&self, writer: &mut proto::Writer, field: u32) {
                writer.message(field, |writer| writer.string(proto::numbers::mesos::task_id::VALUE, &self.0));
            }
        }

        impl From<&proto::mesos::$proto> for $name {
            fn from(id: &proto::mesos::$proto) -> Self {
                Self::new(&id.value)
            }
        }

        impl From<&$name> for proto::mesos::$proto {
            fn from(id: &$name) -> Self {
                proto::mesos::$proto { value: id.as_str().to_owned() }
            }
        }
    };
}
