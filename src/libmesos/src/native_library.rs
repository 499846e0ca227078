//! `org.apache.mesos.MesosNativeLibrary`: loading, and the version that frameworks ask for.
//!
//! Upstream: `org_apache_mesos_MesosNativeLibrary.cpp`, `JNI_OnLoad` in `convert.cpp`.

use std::ffi::c_void;

use jni::objects::{JClass, JObject};
use jni::{Env, EnvUnowned, JValue, JavaVM, jni_sig, jni_str, sys};

use crate::native::{Failure, native};

/// Called by the JVM when it loads the library.
#[unsafe(no_mangle)]
pub extern "system" fn JNI_OnLoad(vm: *mut sys::JavaVM, _reserved: *mut c_void) -> sys::jint {
    // SAFETY: the JVM passes itself.
    let vm = unsafe { JavaVM::from_raw(vm) };
    let marked = std::panic::catch_unwind(|| vm.attach_current_thread(|env| mark_as_loaded(env)));
    if !matches!(marked, Ok(Ok(()))) {
        logging::errln!("libmesos: org.apache.mesos.MesosNativeLibrary is not on the class path");
    }
    sys::JNI_VERSION_1_6
}

/// So that `MesosNativeLibrary.load` does not load it again after a program loaded it by `System.load`.
fn mark_as_loaded(env: &mut Env<'_>) -> Result<(), jni::errors::Error> {
    let class = env.load_class(jni_str!("org.apache.mesos.MesosNativeLibrary"))?;
    env.set_static_field(class, jni_str!("loaded"), jni_sig!("Z"), JValue::Bool(true))
}

#[unsafe(no_mangle)]
pub extern "system" fn Java_org_apache_mesos_MesosNativeLibrary__1version<'a>(
    env: EnvUnowned<'a>,
    _class: JClass<'a>,
) -> JObject<'a> {
    native(env, |env| {
        let class = env.find_class(jni_str!("org/apache/mesos/MesosNativeLibrary$Version"))?;
        let mut numbers = stout::MESOS_VERSION.split('.').map(|number| number.parse().unwrap_or(0));
        let mut next = || JValue::Long(numbers.next().unwrap_or(0));
        let numbers = [next(), next(), next()];
        Ok::<_, Failure>(env.new_object(class, jni_sig!("(JJJ)V"), &numbers)?)
    })
}
