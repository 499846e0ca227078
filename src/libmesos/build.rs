//! Names the library, so that the dynamic loader accepts a copy that is already loaded, such as one from `LD_PRELOAD`.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-cdylib-link-arg=-Wl,-soname,libmesos.so");
}
