#!/usr/bin/env bash
# A part of the check `arm64` of ../test_arm64.py. It compiles for arm64 in a bare Debian, and runs
# the tests that depend on the platform under qemu. $STATE/arm64/asterias then starts the program.
set -euo pipefail
source bench/soak/debian/shared.bash
[[ "$(uname -m)" == x86_64 ]] || fail "this check needs an amd64 machine. On arm64, run ./dev test"

cat >"$STATE/inside.sh" <<'INSIDE'
set -euo pipefail
cd /asterias
ROOT=/asterias
source tools/packages.sh
dpkg --add-architecture arm64
apt-get update -qq
packages=(binutils binutils-aarch64-linux-gnu qemu-user-static "libstdc++-$1-dev:arm64")
for package in $(packages_of build); do
    # A library that consists of headers has one package for all architectures.
    about="$(apt-cache show "$package")"
    [[ "$package" != *-dev || "$about" == *"Architecture: all"* ]] || package+=:arm64
    packages+=("$package")
done
apt-get install -q -y --no-install-recommends "${packages[@]}"

triple=aarch64-linux-gnu
cmake --preset release -DCMAKE_SYSTEM_NAME=Linux -DCMAKE_SYSTEM_PROCESSOR=aarch64 \
    -DCMAKE_{C,CXX}_COMPILER_TARGET=$triple -DCMAKE_LIBRARY_ARCHITECTURE=$triple \
    -DCMAKE_AR=/usr/bin/$triple-ar -DCMAKE_RANLIB=/usr/bin/$triple-ranlib \
    -DCMAKE_NM=/usr/bin/$triple-nm -DCMAKE_CROSSCOMPILING_EMULATOR=/usr/bin/qemu-aarch64-static
nice cmake --build build/release -j "$2" --target asterias platform_tests

# RocksDB has the instruction too, so the program would prove nothing.
$triple-objdump -d build/release/libasterias_base.a | grep -w crc32cx >/dev/null
echo "figure: the checksum is compiled to the CRC instructions of arm64"

mkdir -p /arm64/lib
cp build/release/asterias /arm64/program
cp /usr/bin/qemu-aarch64-static /arm64
cp -L /usr/lib/$triple/*.so.* /arm64/lib

# These tests open the engine very often, and qemu 7.2 leaks 280 KiB for each thread.
export GTEST_FILTER='-RocksDamage.of_any_byte_*:*.every_random_sequence_*:*.EveryRandomSequence*'
ctest --test-dir build/release -L platform -j "$2" --no-tests=error --output-on-failure \
    --timeout 3600
python3 tools/check_warnings.py build/release
INSIDE

release="$(own_release)"
make_root "$release" ca-certificates
copy_sources
borrow_compiler_cache
cp "$STATE/inside.sh" "$BARE"
rm -rf "$STATE/arm64"
# The version of GCC, whose standard library clang uses, is 12 in Debian 12 and 14 in Debian 13.
in_root bash /inside.sh "$((release == 12 ? 12 : 14))" "${JOBS:-$(nproc)}" || status=$?

if [[ -d "$BARE/arm64" ]]; then
    mv "$BARE/arm64" "$STATE"
    # The Cortex-A53 has ARMv8.0 with CRC, so a newer instruction would end the program.
    install /dev/stdin "$STATE/arm64/asterias" <<'TEXT'
#!/bin/sh
here="$(dirname "$0")"
exec "$here/qemu-aarch64-static" -cpu cortex-a53 -L "$here" -E LD_LIBRARY_PATH="$here/lib" \
    "$here/program" "$@"
TEXT
fi
exit "${status:-0}"
