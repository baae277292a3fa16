#!/usr/bin/env bash
# The check `package` of ../test_debian.py.
# Needs root and debootstrap. The release of Debian is that of this machine, since the package fits
# no other. ASTERIAS and ASTERIAS_EARLIER name programs to package; otherwise they are built.
set -euo pipefail
source bench/soak/debian/shared.bash
need_package
make_root "$(own_release)" redis-tools,systemd,iproute2

lintian --allow-root --fail-on error,warning "$PACKAGE"
cp "$PACKAGE" "$BARE/new.deb"

if [[ -n "$EARLIER_PROGRAM" ]]; then
    umask 022
    cp "$("$STATE/earlier/packaging/build.sh" "$EARLIER_PROGRAM" "$STATE/earlier")" "$BARE/old.deb"
fi

cp bench/soak/debian/package_inside.bash "$BARE"
in_root apt-get satisfy -y "$(dpkg-deb -f "$PACKAGE" Depends)" \
    "$(dpkg-deb -f "$PACKAGE" Recommends)" >"$STATE/dependencies"
# The earlier dependencies are only fetched, so that the new package has to do without them.
[[ -z "$EARLIER_PROGRAM" ]] ||
    in_root apt-get install -y --download-only /old.deb >>"$STATE/dependencies"
# A network of its own, because the nodes take their default ports.
in_root unshare --net bash /package_inside.bash 2>&1 | tee "$STATE/output"
echo "figure: $(sed -n 's/^package: //p' "$STATE/output" | paste -sd ';')"
