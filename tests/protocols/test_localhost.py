"""A node on 127.0.0.1 also listens on ::1, and starts where it cannot."""
import socket
import subprocess

import dns.message
import dns.query
import pytest
from _cluster import DOORS, Cluster
from _resp import Resp
from _tap import PATIENCE

# It runs the node in a network without IPv6, until a write succeeds.
WITHOUT_IPV6 = """
echo 1 >/proc/sys/net/ipv6/conf/lo/disable_ipv6; ip link set lo up
"$@" & node=$!
until [ "$(redis-cli -p $0 set k v)" = OK ]; do kill -0 $node || exit 1; sleep 0.02; done
kill -9 $node
"""


def test_every_port_answers_on_both_addresses_unless_one_is_taken():
    cluster = Cluster(nodes=1, shards=2, **dict.fromkeys(DOORS, True))
    (node,) = cluster.nodes
    try:
        taken = socket.create_server(("::1", node.amqp[1]), family=socket.AF_INET6)
    except OSError:
        pytest.skip("this machine has no IPv6")
    with taken, cluster:
        for door in "http", *DOORS:
            socket.create_connection(("::1", getattr(node, door)[1]), 10).close()
        with Resp(("::1", node.resp[1])) as client:
            assert client.call("SET", "k", "v") == "OK"
        question = dns.message.make_query("web.service.asterias.", "A")
        assert dns.query.udp(question, "::1", timeout=10, port=node.dns[1]).id == question.id
        assert f"[::1]:{node.amqp[1]}: the port is taken" in node.log()


def test_a_machine_without_ipv6_starts():
    if subprocess.run(["unshare", "-rn", "true"], capture_output=True).returncode != 0:
        pytest.skip("there are no network namespaces")
    cluster = Cluster(nodes=1, dns=True)
    (node,) = cluster.nodes
    cluster.found()
    script = ["bash", "-c", WITHOUT_IPV6, str(node.resp[1]), *node.command()]
    done = subprocess.run(
        ["unshare", "-rn", *script], capture_output=True, text=True, timeout=PATIENCE
    )
    assert done.returncode == 0 and "[::1]" not in done.stderr, done.stderr
    cluster.__exit__(None)
