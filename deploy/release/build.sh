#!/usr/bin/env bash
# build.sh TARGET_DIRECTORY: builds the programs that people download, and packs them into its dist/.
# ARCH=arm64 cross-builds. PARTS=client or PARTS=program builds only one. ORDER=no skips order.sh, and PACK=no the packing.
set -euo pipefail
target=$(realpath -m "${1:?usage: build.sh TARGET_DIRECTORY}")
cd "$(dirname "$0")/../.."

native=$(dpkg --print-architecture)
arch=${ARCH:-$native}
link=$target/link/$arch built=$target/release tools='' options=(--release --locked)
mkdir -p "$link"
if [ "$arch" != "$native" ]; then
  [ "$arch" = arm64 ] || { echo "ARCH is $native or arm64, not $arch" >&2; exit 2; }
  deploy/packages.sh arm64
  triple=aarch64-unknown-linux-gnu tools=aarch64-linux-gnu-
  built=$target/$triple/release options+=(--target "$triple")
  export CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=${tools}gcc
  export TARGET_CXX=$PWD/deploy/build/unity-cxx CXX=${tools}g++
  export BINDGEN_EXTRA_CLANG_ARGS_aarch64_unknown_linux_gnu="${BINDGEN_EXTRA_CLANG_ARGS:-} -I/usr/aarch64-linux-gnu/include"
  # They name a library for this machine's processor.
  unset ROCKSDB_LIB_DIR ROCKSDB_STATIC
  if [ ! -d "$(rustc --print target-libdir --target $triple)" ]; then
    [ -d "$(rustc --print sysroot)/lib/rustlib/src" ] || { echo "Run: rustup target add $triple" >&2; exit 1; }
    export RUSTC_BOOTSTRAP=1
    options+=(-Zbuild-std)
  fi
  export RUNNER="qemu-aarch64 -L /usr/aarch64-linux-gnu -E LD_LIBRARY_PATH=$link"
fi

# Unpacks it, because installing it would add an architecture to this machine's dpkg.
foreign_libseccomp() (
  mkdir -p "$link/apt/partial" && cd "$link/apt"
  apt=(apt-get -qq -o Dir::State::lists="$PWD" -o Dir::State::status=/dev/null -o Dir::Cache="$PWD"
    -o APT::Architecture="$arch" -o APT::Architectures="$arch" -o APT::Sandbox::User="$(id -un)")
  "${apt[@]}" update
  "${apt[@]}" download libseccomp2
  dpkg-deb --extract libseccomp2_*.deb root
  cp root/usr/lib/*/libseccomp.so.2 "$link"
  ln -sf libseccomp.so.2 "$link/libseccomp.so"
  rm -rf "$link/apt"
)

programs=()
for part in ${PARTS:-program client}; do
  case $part in
    program)
      [ "$arch" = "$native" ] || [ -e "$link/libseccomp.so" ] || foreign_libseccomp
      # RocksDB's crate asks for -lstdc++, and the linker finds this script first. So only the last link
      # differs from other builds. libseccomp stays shared: it is under the LGPL, and systemd needs it too.
      # libgcc_s stays shared, because its archive needs glibc 2.35.
      echo "INPUT(\"$("${tools}g++" -print-file-name=libstdc++.a)\")" >"$link/libstdc++.so"
      "${tools}gcc" -O2 -fPIC -c deploy/release/arc4random.c -o "$link/arc4random.o"
      # A program for another processor cannot be traced here.
      [ "$arch" = "$native" ] || export ORDER=no
      deploy/build/compile.sh release deploy/release/order.sh "$built/pontoon" ${CARGO:-cargo} rustc "${options[@]}" -p pontoon --bin pontoon -- -L "native=$link" -C "link-arg=$link/arc4random.o"
      programs+=("PONTOON=$built/pontoon") ;;
    client)
      ${CARGO:-cargo} build "${options[@]}" -p pontoon-remote
      programs+=("CLIENT=$built/pontoon-remote") ;;
    *) echo "PARTS has program and client, not $part" >&2; exit 2 ;;
  esac
done
[ "${PACK:-}" = no ] || env -u PONTOON -u CLIENT "${programs[@]}" deploy/release/pack.sh "$target/dist"
