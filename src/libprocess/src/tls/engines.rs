//! Finds engines in the configuration of an OpenSSL that has none.
//!
//! OpenSSL 4 stops applying `openssl.cnf` at an `engines` setting, and reports no error. Later
//! settings, such as a minimum protocol version, are then lost too.

use std::ffi::{c_char, c_int, c_long, c_void};
use std::ptr::{null, null_mut};

use openssl::error::ErrorStack;

const FIRST_VERSION_WITHOUT_ENGINES: i64 = 0x4000_0000;

// OpenSSL's own parser resolves the file's path, includes and variables. The crate `openssl` has no
// wrappers for it.
unsafe extern "C" {
    fn CONF_get1_default_config_file() -> *mut c_char;
    fn CRYPTO_free(block: *mut c_void, file: *const c_char, line: c_int);
    fn NCONF_new(method: *mut c_void) -> *mut c_void;
    fn NCONF_load(conf: *mut c_void, path: *const c_char, error_line: *mut c_long) -> c_int;
    fn NCONF_get_string(conf: *mut c_void, group: *const c_char, key: *const c_char)
    -> *mut c_char;
    fn NCONF_free(conf: *mut c_void);
}

/// Whether the configuration asks for engines that this OpenSSL cannot load.
pub fn has_unsupported_engines() -> bool {
    openssl::version::number() >= FIRST_VERSION_WITHOUT_ENGINES && names_engines()
}

fn names_engines() -> bool {
    let mut found = false;

    // SAFETY: each pointer is checked before its use, and both functions that free accept null.
    // The strings belong to `conf`, which outlives them.
    unsafe {
        let path = CONF_get1_default_config_file();
        let conf = NCONF_new(null_mut());

        if !path.is_null() && !conf.is_null() && NCONF_load(conf, path, null_mut()) > 0 {
            let start = NCONF_get_string(conf, null(), c"openssl_conf".as_ptr());
            let key = c"engines".as_ptr();
            found = !start.is_null() && !NCONF_get_string(conf, start, key).is_null();
        }

        NCONF_free(conf);
        CRYPTO_free(path.cast(), c"".as_ptr(), 0);
    }

    // A missing file or key leaves an error, which a later handshake would report as its own.
    drop(ErrorStack::get());
    found
}
