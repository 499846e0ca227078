//! Protobuf messages between Java and here, as bytes: `toByteArray()` there, the static `parseFrom(byte[])` back.

use jni::objects::{JByteArray, JClass, JCollection, JObject, JString};
use jni::refs::LoaderContext;
use jni::signature::RuntimeMethodSignature;
use jni::strings::JNIString;
use jni::{Env, JValue, jni_sig, jni_str};
use prost::{Message, Name};

use crate::native::Failure;

/// The message of a Java object. Fails for null, and for one that lacks required fields.
pub fn from_java<M: Message + Name + Default>(env: &mut Env<'_>, object: &JObject<'_>) -> Result<M, Failure> {
    if object.is_null() {
        return Err(Failure::null(M::NAME));
    }
    let bytes = env.call_method(object, jni_str!("toByteArray"), jni_sig!("()[B"), &[])?.l()?;
    let bytes = env.cast_local::<JByteArray<'_>>(bytes)?;
    let bytes = bytes_from_java(env, &bytes)?;
    crate::decoding::decode(bytes.into()).map_err(|error| Failure::argument(format!("Failed to parse {}: {error}", M::NAME)))
}

/// The messages of a `java.util.Collection`.
pub fn all_from_java<M: Message + Name + Default>(env: &mut Env<'_>, collection: &JObject<'_>) -> Result<Vec<M>, Failure> {
    elements(env, collection, |env, element| from_java(env, element))
}

/// The strings of a `java.util.Collection`.
pub fn strings_from_java(env: &mut Env<'_>, collection: &JObject<'_>) -> Result<Vec<String>, Failure> {
    elements(env, collection, |env, element| string_from_java(env, element))
}

/// A `java.lang.String`.
pub fn string_from_java(env: &mut Env<'_>, object: &JObject<'_>) -> Result<String, Failure> {
    if object.is_null() {
        return Err(Failure::null("String"));
    }
    Ok(env.as_cast::<JString<'_>>(object)?.try_to_string(env)?)
}

/// A `byte[]`.
pub fn bytes_from_java(env: &mut Env<'_>, array: &JByteArray<'_>) -> Result<Vec<u8>, Failure> {
    if array.is_null() {
        return Err(Failure::null("byte[]"));
    }
    Ok(env.convert_byte_array(array)?)
}

fn elements<T>(
    env: &mut Env<'_>,
    collection: &JObject<'_>,
    read: impl Fn(&mut Env<'_>, &JObject<'_>) -> Result<T, Failure>,
) -> Result<Vec<T>, Failure> {
    if collection.is_null() {
        return Err(Failure::null("Collection"));
    }
    let iterator = env.as_cast::<JCollection<'_>>(collection)?.iterator(env)?;
    let mut values = Vec::new();
    while iterator.has_next(env)? {
        // One frame per element: a collection may have more of them than the JVM has local references.
        let value = env.with_local_frame(8, |env| {
            let element = env.call_method(&iterator, jni_str!("next"), jni_sig!("()Ljava/lang/Object;"), &[])?.l()?;
            read(env, &element)
        });
        values.push(value?);
    }
    Ok(values)
}

/// The Java class of a message: `mesos.Offer.Operation` is `org.apache.mesos.Protos$Offer$Operation`.
pub fn class_of<M: Name>() -> String {
    format!("org.apache.{}.Protos${}", M::PACKAGE, M::NAME.replace('.', "$"))
}

/// The Java object of a message. `near` is an object of the jar (see [`class_near`]).
pub fn to_java<'a, M: Message + Name>(env: &mut Env<'a>, near: &JObject<'_>, message: &M) -> Result<JObject<'a>, Failure> {
    parse(env, near, &class_of::<M>(), &message.encode_to_vec())
}

/// The Java object of the class `class` that has these bytes.
pub fn parse<'a>(env: &mut Env<'a>, near: &JObject<'_>, class: &str, bytes: &[u8]) -> Result<JObject<'a>, Failure> {
    let bytes = env.byte_array_from_slice(bytes)?;
    make(env, near, class, "parseFrom", "[B", JValue::Object(&bytes))
}

/// The constant of a Java enum that protobuf made: `class` is `org.apache.mesos.Protos$Status`.
pub fn enum_to_java<'a>(env: &mut Env<'a>, near: &JObject<'_>, class: &str, number: i32) -> Result<JObject<'a>, Failure> {
    make(env, near, class, "valueOf", "I", JValue::Int(number))
}

/// Calls the static `class.method(argument)` that gives an object of `class`.
fn make<'a>(
    env: &mut Env<'a>,
    near: &JObject<'_>,
    class: &str,
    method: &str,
    argument: &str,
    value: JValue<'_>,
) -> Result<JObject<'a>, Failure> {
    let signature = RuntimeMethodSignature::from_str(format!("({argument})L{};", class.replace('.', "/")))?;
    let class = class_near(env, near, class)?;
    Ok(env.call_static_method(class, JNIString::new(method), signature.method_signature(), &[value])?.l()?)
}

/// A class (`org.apache.mesos.Protos$Offer`) as the class of `near` would find it. Threads that Java did not start
/// know the system's class loader only, which often lacks the jar.
pub fn class_near<'a>(env: &mut Env<'a>, near: &JObject<'_>, name: &str) -> Result<JClass<'a>, Failure> {
    let loader = env.get_object_class(near)?.get_class_loader(env)?;
    Ok(LoaderContext::Loader(&loader).load_class(env, JNIString::new(name), true)?)
}
