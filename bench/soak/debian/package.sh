#!/usr/bin/env bash
# shows: on a bare Debian the package installs, serves, upgrades the last release, and is purged
# Needs root and debootstrap. The release of Debian is that of this machine, since the package fits
# no other. ASTERIAS and ASTERIAS_EARLIER name programs to package; otherwise they are built.
set -euo pipefail
source tools/soak.d/shared.bash
need_package lintian
release="$(own_release)"
make_root "$release" redis-tools,systemd,iproute2

lintian --allow-root --fail-on error,warning "$PACKAGE"
cp "$PACKAGE" "$BARE/new.deb"

if [[ "$release" == 12 ]]; then # the last release builds on no other
    need_earlier_program
    earlier_files "$STATE/earlier" packaging LICENSE CHANGELOG.md examples
    umask 022
    cp "$("$STATE/earlier/packaging/build.sh" "$ASTERIAS_EARLIER" "$STATE/earlier")" "$BARE/old.deb"
fi

cp tools/soak.d/package_inside.bash "$BARE"
in_root apt-get satisfy -y --no-install-recommends "$(dpkg-deb -f "$PACKAGE" Depends)" \
    >"$STATE/dependencies"
# A network of its own, because the nodes take their default ports.
in_root unshare --net bash /package_inside.bash 2>&1 | tee "$STATE/output"
echo "figure: $(sed -n 's/^package: //p' "$STATE/output" | paste -sd ';')"
