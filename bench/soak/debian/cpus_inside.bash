# shellcheck shell=bash
# The part of cpus.sh that runs in the emulated machine.
set -Eeuo pipefail
[[ -f /new.deb ]] || { echo "this script is for the machine of ./dev soak cpus"; exit 1; }
source /shared.bash
trap 'echo "line $LINENO failed: $BASH_COMMAND"' ERR
trap '(($? == 0)) || journalctl --no-pager -u asterias -n 20' EXIT
readonly CGROUP=/sys/fs/cgroup/system.slice/asterias.service

# Prints the percentage of a core that two busy processes of one job get together.
share_with() {
    asterias run "$@" -- bash -c \
        'TIMEFORMAT=%P; time { timeout 10 yes & timeout 10 yes; wait; } >/dev/null' 2>&1 |
        grep -oP '^\d+(?=\.\d+$)'
}
expect_half_a_core() {
    share="$(share_with --cpus 0.5)"
    ((share >= 40 && share <= 55)) || fail "a job with --cpus 0.5 has got $share % of a core"
}
limited_jobs() { find "$CGROUP" -name 'job-*' | wc -l; }
has_limited_jobs() { (($(limited_jobs) == $1)); }

asterias init --secure --data /var/lib/asterias/node >/dev/null
chown -R asterias: /var/lib/asterias/node
sed -n 's/^#   //p' /usr/share/asterias/jobs.conf | bash -e
systemctl start asterias
await asterias run -- true
free="$(share_with)"
((free > 70)) || fail "the machine is too busy: a job without a limit has got $free % of a core"
expect_half_a_core
echo "figure: a busy job gets $share % of a core with --cpus 0.5, and $free % without it"

# The node is killed while this job runs, so its cgroup stays behind.
asterias run --detach --cpus 0.1 -- sh -c 'yes >/dev/null'
await grep '^10000 100000$' -r "$CGROUP" --include cpu.max
await has_limited_jobs 1
systemctl daemon-reload
systemctl reload asterias
expect_half_a_core
systemctl kill --kill-whom=main --signal=KILL asterias
await asterias run -- true
[[ "$(systemctl show --value -p NRestarts asterias)" == 1 ]]
expect_half_a_core
systemctl restart asterias
await asterias run -- true
expect_half_a_core
is_clean() { asterias run -- true && has_limited_jobs 0; }
await is_clean
echo "figure: the limit holds after a reload, kill -9 and a restart, and no cgroup is left"
echo passed
