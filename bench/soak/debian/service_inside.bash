# shellcheck shell=bash
# The part of service.sh that runs under the systemd of the bare Debian.
set -Eeuo pipefail
[[ -f /new.deb ]] || { echo "this script is for the container of ./dev soak service"; exit 1; }
source /shared.bash
trap 'echo "line $LINENO failed: $BASH_COMMAND"' ERR
trap '(($? == 0)) || { journalctl -u asterias -n 20; tail /shop.log; }' EXIT

# nspawn covers parts of /proc. A sandbox gets its own only if a whole one exists, as on a machine.
mount --mkdir -t proc proc /run/proc
# It also makes /proc/sys read-only, where bubblewrap sets a limit of its own user namespace.
mount --bind /run/proc/sys/user /proc/sys/user

asterias init --secure --data /var/lib/asterias/node >/dev/null
chown -R asterias: /var/lib/asterias/node
sed -i -E 's/^# ([a-z0-9-]+-port = )/\1/' /etc/asterias/node.toml
systemctl start asterias
await asterias kv put cart apples
for port in $(grep -oP '^\S+-port = \K\d+' /etc/asterias/node.toml); do
    : <"/dev/tcp/127.0.0.1/$port"
done
echo "figure: the unit serves a closed cluster with all ports of node.toml"

sed -n 's/^#   //p' /usr/share/asterias/jobs.conf | bash -e
systemctl restart asterias
await asterias run -- true
[[ "$(asterias run -- id -u)" == "$(id -u asterias)" ]]

/usr/share/doc/asterias/examples/shop/shop.py --node 127.0.0.1:8080 \
    --profile ~/.config/asterias/profile >/shop.log 2>&1 &
await grep 'The shop is open' /shop.log
is_shipped() { curl -sS -X PUT "127.0.0.1:8000/orders/$1" -d '{"item": "tea"}' | grep shipped; }
has_rows() { asterias sql shell shop <<<"select count(*) || ' sold' from sales" | grep "$1 sold"; }
books_agree() { curl -sS 127.0.0.1:8000/books | grep '"agree": true'; }
sell() {
    await is_shipped "$1"
    await has_rows "$1"
    await books_agree
}
sell 1
echo "figure: with jobs.conf it runs a program, PostgreSQL and the shop"

systemctl kill --kill-whom=main --signal=KILL asterias
sell 2
systemctl reload asterias
[[ "$(asterias kv get cart)" == apples ]]
[[ "$(systemctl show --value -p NRestarts asterias)" == 1 ]]
systemctl stop asterias
[[ "$(systemctl show --value -p Result asterias)" == success ]]
echo "figure: after kill -9 systemd restarts the node, the books agree, and it stops in time"
