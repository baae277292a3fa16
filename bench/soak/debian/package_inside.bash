# shellcheck shell=bash
# The part of package.sh that runs in the bare Debian, with /new.deb and perhaps /old.deb.
set -Eeuo pipefail
[[ -f /new.deb ]] || { echo "this script is for the chroot of ./dev soak package"; exit 1; }
trap 'echo "line $LINENO failed: $BASH_COMMAND"; tail -n 20 /apt.log' ERR
ip link set lo up
cd /tmp
unit=/lib/systemd/system/asterias.service
settings=/etc/asterias/node.toml
enabled=/etc/systemd/system/multi-user.target.wants/asterias.service

# The standard input is closed, so a question of dpkg fails the command.
packages() { apt-get -y "$@" >/apt.log 2>&1 </dev/null; }

# answers PORT: waits until the process $pid takes a write there.
answers() {
    local deadline=$((SECONDS + 60))
    until [[ "$(redis-cli -p "$1" set package works 2>/dev/null)" == OK ]]; do
        if ! kill -0 "$pid" || ((SECONDS > deadline)); then cat node.log; exit 1; fi
        sleep 0.2
    done
}
as_user() { setpriv --reuid asterias --regid asterias --init-groups "$@"; }
# No systemd runs in a chroot, so this runs the command of the unit as its user.
start() {
    grep -qx User=asterias "$unit"
    # shellcheck disable=SC2046 # words
    setpriv --reuid asterias --regid asterias --init-groups $(sed -n 's/^ExecStart=//p' "$unit") \
        >node.log 2>&1 &
    pid=$!
    answers 6379
}
stop() {
    kill "$pid"
    timeout 60 tail --pid "$pid" -f /dev/null # a lost signal fails the check
    wait "$pid" || true
}
# with_systemd COMMAND...: the scripts of the package find a systemd, whose calls go to /calls.
with_systemd() {
    mkdir -p /run/systemd/system
    mv /bin/systemctl /systemctl
    cat >/bin/systemctl <<'TEXT'
#!/bin/sh
echo "$*" >>/calls
case "$*" in *is-enabled*) exec /systemctl --root=/ is-enabled asterias.service ;; esac
TEXT
    chmod +x /bin/systemctl
    : >/calls
    "$@"
    mv /systemctl /bin/systemctl
    rmdir /run/systemd/system
}
never_called() { ! grep -E "$1" /calls; }

with_systemd packages install /new.deb
never_called 'start|enable '
[[ ! -L "$enabled" && "$(stat -c '%U:%G %a' "$settings")" == "root:asterias 640" ]]
[[ -z "$(dpkg --verify asterias)" && -s /usr/share/doc/asterias/notices/librocksdb ]]
[[ -s /usr/share/doc/asterias/html/reference/findings.html ]]
systemd-analyze verify --man=no "$unit"
asterias dev --nodes 3 >node.log 2>&1 &
pid=$!
answers 6381
stop
echo "package: an installation starts nothing, its unit is valid, and three nodes serve"

as_user asterias init --data /var/lib/asterias/node --nodes 1 >/dev/null
start
stop
as_user asterias init --data /var/lib/asterias/other --nodes 1 >/dev/null
sed -i '1i data = "/var/lib/asterias/other"' "$settings"
start
[[ "$(</var/lib/asterias/other/lock)" == "$pid" ]]
stop
echo "package: the command of the unit serves from the directory that node.toml names"

systemctl --quiet enable asterias
with_systemd packages remove asterias
grep -q 'stop asterias.service' /calls
never_called disable
packages install /new.deb
[[ "$(systemctl is-enabled asterias)" == enabled ]]
packages purge asterias
[[ ! -L "$enabled" && ! -e /etc/asterias && -f /var/lib/asterias/node/identity ]]
echo "package: the start at boot outlasts a removal, and the data outlasts a purge"

[[ -f /old.deb ]] || exit 0
rm -r /var/lib/asterias/*
packages install /old.deb
as_user asterias init --data /var/lib/asterias/node --nodes 1 >/dev/null
echo "maxclients = 2000" >>"$settings"
systemctl --quiet enable asterias
start
[[ "$(redis-cli set old value)" == OK ]]
stop
# The service of version 0.0.1 ignored the setting `data`, so an upgrade from it must stop here.
sed -i '1i data = "/srv/forgotten"' "$settings"
dpkg-deb --control /new.deb control
if control/preinst upgrade 0.0.1 2>/apt.log; then echo "the upgrade ignored data"; exit 1; fi
grep -q 'which the service has ignored' /apt.log
sed -i 1d "$settings"
cp "$settings" before.toml

printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d
chmod +x /usr/sbin/policy-rc.d
with_systemd packages install /new.deb
never_called restart
rm /usr/sbin/policy-rc.d
cmp "$settings" before.toml
[[ "$(systemctl is-enabled asterias)" == enabled ]]
[[ "$(stat -c '%U:%G %a' "$settings")" == "root:asterias 640" ]]
start
[[ "$(redis-cli get old)" == value ]]
stop

packages install --allow-downgrades /old.deb
start
[[ "$(redis-cli get old)" == value ]]
stop
with_systemd packages install /new.deb
grep -q 'try-restart asterias.service' /calls
packages purge asterias
[[ ! -L "$enabled" && ! -e /etc/asterias && -f /var/lib/asterias/node/identity ]]
echo "package: an upgrade keeps settings and data, obeys policy-rc.d, and can be taken back"
