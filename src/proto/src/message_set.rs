//! Closed sets of libprocess messages: what one process understands, or sends.

/// What a set can hold: a message of the schema, or a type that keeps one in a form of its own.
pub trait Member: Sized {
    /// The message that it is on the wire.
    type Wire: prost::Name;

    fn from_body(body: bytes::Bytes) -> Result<Self, crate::DecodeError>;

    /// [`Self::from_body`], which may also report the fields that it drops.
    fn from_body_reporting(body: bytes::Bytes, _: &mut crate::UnknownFields) -> Result<Self, crate::DecodeError> {
        Self::from_body(body)
    }

    fn to_body(&self) -> Vec<u8>;
}

impl<M: prost::Name + Default> Member for M {
    type Wire = M;

    fn from_body(body: bytes::Bytes) -> Result<Self, crate::DecodeError> {
        crate::decode(body)
    }

    fn from_body_reporting(body: bytes::Bytes, unknown: &mut crate::UnknownFields) -> Result<Self, crate::DecodeError> {
        crate::decode_reporting(body, unknown)
    }

    fn to_body(&self) -> Vec<u8> {
        self.encode_to_vec()
    }
}

/// Makes an enum with a variant for each message of a set, by which the message is named, encoded and decoded.
///
/// ```
/// proto::message_set! {
///     /// What a master says about itself.
///     News {
///         Shutdown(proto::mesos::internal::ShutdownMessage),
///     }
/// }
/// let shutdown = News::decode("mesos.internal.ShutdownMessage", &bytes::Bytes::new()).unwrap().unwrap();
/// assert_eq!(shutdown.name(), "mesos.internal.ShutdownMessage");
/// ```
#[macro_export]
macro_rules! message_set {
    ($(#[$doc:meta])* $name:ident { $($variant:ident($type:ty),)* }) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq)]
        pub enum $name {
            $(#[doc = concat!("`", stringify!($type), "`.")] $variant(Box<$type>),)*
        }

        impl $name {
            /// The full name of the message, as it stands in the path of the request.
            pub fn name(&self) -> &'static str {
                use std::sync::OnceLock;
                match self {
                    $(Self::$variant(_) => {
                        static NAME: OnceLock<String> = OnceLock::new();
                        NAME.get_or_init($crate::full_name::<<$type as $crate::Member>::Wire>)
                    })*
                }
            }

            /// The bytes of the message.
            pub fn encode_to_vec(&self) -> Vec<u8> {
                match self {
                    $(Self::$variant(message) => $crate::Member::to_body(message.as_ref()),)*
                }
            }

            /// Decodes a message by its full name. `None`: it is none of this set.
            pub fn decode(name: &str, body: &bytes::Bytes) -> Option<Result<Self, $crate::DecodeError>> {
                Self::decode_reporting(name, body, &mut $crate::UnknownFields::default())
            }

            /// [`Self::decode`], which also sets `unknown` if it drops anything.
            pub fn decode_reporting(name: &str, body: &bytes::Bytes, unknown: &mut $crate::UnknownFields) -> Option<Result<Self, $crate::DecodeError>> {
                $(if $crate::is_name_of::<<$type as $crate::Member>::Wire>(name) {
                    return Some(<$type as $crate::Member>::from_body_reporting(body.clone(), unknown).map(|message| Self::$variant(Box::new(message))));
                })*
                None
            }
        }

        $(impl From<$type> for $name {
            fn from(message: $type) -> Self {
                Self::$variant(Box::new(message))
            }
        })*
    };
}
