# Makes Cargo build for glibc 2.17. Scripts set `toolchain` and `profile`, and source this file.

# Both are set in either case: build scripts are then compiled only once.
for each in x86_64 aarch64; do
  tools=$toolchain/bin/$each-conda-linux-gnu target=${each}_unknown_linux_gnu
  export "CC_$target=$tools-gcc" "AR_$target=$tools-ar" "RANLIB_$target=$tools-ranlib" "CARGO_TARGET_${target^^}_LINKER=$tools-gcc"
  # OpenSSL would be optimized in every profile.
  if [ "$profile" = dev ]; then export "CFLAGS_$target=-O0"; fi
done
# Rust's own linker is several times faster than the cross linker of binutils.
export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_RUSTFLAGS="-Clink-arg=-fuse-ld=lld -Clink-arg=-B$(rustc --print sysroot)/lib/rustlib/$(uname -m)-unknown-linux-gnu/bin/gcc-ld"
# Where the linked-in OpenSSL looks for openssl.cnf. The host's own file is written for another version.
export OPENSSL_CONFIG_DIR=/etc/mesos/openssl OPENSSL_NO_VENDOR=0
PATH=$toolchain/bin:$PATH
portable_features=--features=libprocess/vendored-openssl
