#!/usr/bin/env bash
# The check `cpus` of ../test_debian.py.
# Needs root, debootstrap and amd64. A container gets no controller from a host with cgroup v1, so
# QEMU emulates a machine without a network, which boots Debian's kernel.
set -euo pipefail
source bench/soak/debian/shared.bash
need_package
make_root "$(own_release)" systemd-sysv,udev
cp "$PACKAGE" "$BARE/new.deb"
cp bench/soak/debian/{cpus_inside,shared}.bash "$BARE"
printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$BARE/usr/sbin/policy-rc.d"
in_root apt-get install -y --no-install-recommends /new.deb bubblewrap linux-image-cloud-amd64 \
    >"$STATE/packages" 2>&1 || fail "the installation has failed; see $STATE/packages"

cat >"$BARE/etc/systemd/system/check.service" <<'UNIT'
[Unit]
SuccessAction=poweroff
FailureAction=poweroff
[Service]
User=root
ExecStart=/bin/bash /cpus_inside.bash
StandardOutput=file:/dev/ttyS1
UNIT
disk="$BARE.img"
trap 'rm -rf --one-file-system "$BARE" "$disk"' EXIT
mke2fs -q -F -t ext4 -d "$BARE" "$disk" 8G
timeout 20m qemu-system-x86_64 -accel tcg -cpu max -smp 2 -m 2G -nodefaults -display none \
    -no-reboot -serial "file:$STATE/boot" -serial "file:$STATE/inside" \
    -drive "file=$disk,format=raw,if=virtio" -kernel "$BARE/vmlinuz" -initrd "$BARE/initrd.img" \
    -append "root=/dev/vda rw console=ttyS0 panic=-1 systemd.unit=check.service" ||
    echo "QEMU has failed or was too slow"
tr -d '\r' <"$STATE/inside"
grep -q '^passed' "$STATE/inside" || fail "the check has not passed; see also $STATE/boot"
