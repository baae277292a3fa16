"""A closed cluster is recovered and changes its addresses, and stays closed with all its users."""
import pytest
from _cluster import free_ports, kill_together, run
from _resp import Error
from _secure import Login, SecureCluster, text_of
from _tap import PATIENCE, SHORT_PATIENCE, poll


def test_users_and_keys_outlive_new_addresses_and_a_recovery():
    with SecureCluster() as cluster:
        operator = cluster.operator
        *lost, survivor = cluster.nodes
        at = ("--node", text_of(survivor.http), "--profile", operator.profile)
        add = ("user", "add", "eve", "--role", "reader", *at)
        run(*add, input="eve's secret", env=operator.environment, code=0)
        operator.does("kv", "put", "k", "v", *at)

        kill_together(cluster.nodes)
        for node, port in zip(cluster.nodes, free_ports(3)):
            node.peer, node.join = (node.host, port), survivor
        cluster.revive(*cluster.nodes)
        listed = lambda: {node["peer"] for node in operator.asks("node", "list", *at)["nodes"]}
        poll(
            lambda: listed() == {text_of(n.peer) for n in cluster.nodes}, PATIENCE, "new addresses"
        )

        # After a restart, the survivor has its users only from its own disk.
        kill_together(cluster.nodes)
        survivor.start()
        poll(
            lambda: operator.tries("recover", "--dry-run", *at).returncode == 0, PATIENCE, "a plan"
        )
        order = ("recover", "--stopped", "1,2", *at)
        as_eve = operator.environment | {"ASTERIAS_PASSWORD": "eve's secret"}
        refused = run(*order, "--user", "eve", env=as_eve)
        assert refused.returncode == 5 and "NOPERM" in refused.stderr, refused.stderr
        assert operator.asks(*order)["outcome"] == "done"

        eve = Login(operator.does("profile", "authority"), "eve", "eve's secret")
        with eve.connect(survivor) as client:
            assert client.call("GET", "k") == b"v"
        with survivor.resp_client() as plain, pytest.raises(Error, match="TLS"):
            plain.call("PING")
        for node in lost:
            node.start()
        for node in lost:
            assert node.process.wait(SHORT_PATIENCE) == 5
            node.kill()
            assert f"{node} was given up" in node.log()[-600:]

        new = cluster.add_node("--join-token", cluster.token(*at))
        with eve.connect(new) as client:
            assert client.call("GET", "k") == b"v"
        cluster.expect_alive()
