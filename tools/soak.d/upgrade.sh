#!/usr/bin/env bash
# shows: under load, nodes go from the last release to this program and back, one at a time
# ASTERIAS_EARLIER names the program of the last release. Otherwise it is built from git, once.
set -euo pipefail
release=ddb8215
fail() {
    echo "$*" >&2
    exit 1
}
./dev build release asterias check-history
if [[ -z "${ASTERIAS_EARLIER:-}" ]]; then
    tree="$STATE/$release"
    ASTERIAS_EARLIER="$STATE/asterias-$release"
    if [[ ! -x "$ASTERIAS_EARLIER" ]]; then
        git cat-file -e "$release^{commit}" 2>/dev/null ||
            fail "this clone lacks $release. Run git fetch --unshallow, or set ASTERIAS_EARLIER"
        mkdir -p "$tree"
        git archive "$release" | tar -x -C "$tree"
        (cd "$tree" && ./dev build release asterias)
        mv "$tree/build/release/asterias" "$ASTERIAS_EARLIER"
        rm -rf "$tree"
    fi
fi
[[ -x "$ASTERIAS_EARLIER" ]] || fail "ASTERIAS_EARLIER is not a program: $ASTERIAS_EARLIER"
export ASTERIAS="$ROOT/build/release/asterias" TEST_BUILD="$ROOT/build/release"
/usr/bin/python3 tests/_rolling_upgrade.py "$ASTERIAS_EARLIER"
