"""Nodes reach the store of the scheduled backups with the keys that one command has given them, and
a store that fails loses nothing."""
import pathlib
import stat

import pytest
from _backup import ask, done, http, refused, resp, write
from _cli import REFUSED, USAGE
from _cluster import fetch
from _store import EMPTY, LOST, Proxy, WebDav, environment, is_listing
from _tap import PATIENCE, poll

pytestmark = pytest.mark.together

TOKEN = "the-token-of-the-store"
FAULTS = [404, 404, 404, None, 500, LOST, EMPTY]


def tickets_of(node):
    return list(pathlib.Path(node.data).glob("stores/*"))


def store_errors(cluster):
    return sum(node.metric("asterias_backup_store_errors_total") for node in cluster.running())


def test_a_remote_that_fails_loses_nothing_and_its_token_stays_secret(
    start_cluster, scratch_directory
):
    faults = []

    def fault(request):
        next_one = faults.pop(0) if faults else None
        return None if next_one == EMPTY and not is_listing(request) else next_one

    def has_met_faults():
        """Depending on the requests that they hit, rclone may hide all faults from the node."""
        if not faults:
            if store_errors(cluster):
                return True
            faults.extend(FAULTS)
        write(cluster, ("INCR", "traffic"))
        return False

    cluster, target = start_cluster(nodes=1), "rclone:far:bucket/shop"
    with (server := WebDav()).serve(), Proxy(server.port, fault) as proxy:
        env = server.environment(proxy.server_address[1])
        env["RCLONE_CONFIG_FAR_BEARER_TOKEN"] = TOKEN
        write(cluster, ("SET", "before", 1))
        done("backup", "schedule", target, "--unencrypted", *http(cluster), env=env)
        faults += FAULTS
        write(cluster, ("SET", "during", 2))
        joined = cluster.add_node()
        (ticket,) = poll(
            lambda: tickets_of(joined), PATIENCE, "the keys on a node that joined later"
        )
        assert TOKEN.encode() in ticket.read_bytes()
        assert stat.S_IMODE(ticket.stat().st_mode) == 0o600
        poll(has_met_faults, PATIENCE, "the end of the faults")
        done("backup", "now", *http(cluster))
        new = start_cluster(nodes=1)
        done("restore", target, "--to", "latest", *resp(new), env=env)
        assert ask(new, ("MGET", "before", "during")) == [[b"1", b"2"]]
        for node in cluster.nodes:
            assert TOKEN not in node.log() + fetch(node.http, "/v1/backup")
        done("backup", "schedule", "--off", *http(cluster))
        poll(lambda: not any(map(tickets_of, cluster.nodes)), PATIENCE, "the end of the keys")


@pytest.mark.namespaces
@pytest.mark.cluster(nodes=1)
def test_a_directory_that_a_node_does_not_share_is_refused(cluster, tmp_path):
    (shared := tmp_path / "mount").mkdir()
    cluster.nodes.append(other := cluster.new_node())
    hide = f'mount -t tmpfs -o size=1m none {shared} && exec "$@"'
    other.prefix = ["unshare", "--mount", "sh", "-c", hide, "sh"]
    cluster.revive(other)
    words = ("backup", "schedule", shared / "backups", "--unencrypted", *http(cluster))
    refused(REFUSED, "not shared by all nodes", *words)
    assert not done("backup", "status", *http(cluster))["scheduled"]
    assert tickets_of(cluster.nodes[0]) == []


@pytest.mark.cluster(nodes=1)
def test_a_remote_that_the_nodes_cannot_take_is_named(cluster):
    words = ("backup", "schedule", "rclone:far:bucket", "--unencrypted", *http(cluster))
    refused(USAGE, "does not exist", *words, env=environment())
    refused(USAGE, "has the type local", *words, env=environment(type="local"))
