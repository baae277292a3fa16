#!/usr/bin/env bash
# The check `service` of ../test_debian.py.
# Needs root and debootstrap. systemd-nspawn boots a bare Debian with a network of its own.
set -euo pipefail
source bench/soak/debian/shared.bash
need_package
make_root "$(own_release)" systemd
cp "$PACKAGE" "$BARE/new.deb"
cp bench/soak/debian/{service_inside,shared}.bash "$BARE"
printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$BARE/usr/sbin/policy-rc.d"
in_root apt-get install -y --no-install-recommends /new.deb curl \
    bubblewrap postgresql patroni python3-etcd \
    python3-{redis,pika,confluent-kafka,paho-mqtt,boto3,etcd3,dnspython,psycopg2} \
    >"$STATE/packages" 2>&1 || fail "the installation has failed; see $STATE/packages"

cat >"$BARE/etc/systemd/system/check.service" <<'UNIT'
[Unit]
SuccessAction=exit
FailureAction=exit
[Service]
User=root
ExecStart=/bin/bash /service_inside.bash
StandardOutput=truncate:/output
RuntimeMaxSec=20min
UNIT
systemd-nspawn --quiet --directory "$BARE" --private-network --register=no --keep-unit \
    --link-journal=no --console=passive --boot systemd.unit=check.service \
    >"$STATE/boot" 2>&1 || status=$?
cat "$BARE/output" || fail "the Debian has not booted; see $STATE/boot"
exit "${status:-0}"
