"""Pub/sub and the commands about clients work on a node under pressure, and across its shards."""
import select

import pytest
from _cluster import port_is_free
from _resp import encode, pipeline
from _tap import PATIENCE, SHORT_PATIENCE, poll

NAMES = 14_000  # of 1,000 bytes each, which is almost pubsub-names-bytes-max


def test_many_subscriptions_in_one_turn_of_the_event_loop_end_no_node(cluster, node):
    clients = [node.resp_client(PATIENCE) for _ in range(3)]
    for number, client in enumerate(clients):
        client.call("MULTI")
        for i in range(2):
            names = [b"%d-%d-%d" % (number, i, j) + b"x" * 985 for j in range(NAMES)]
            assert pipeline(client, ("SUBSCRIBE", *names), ("UNSUBSCRIBE",)) == 2 * ["QUEUED"]
    node.stop()  # so that it reads all transactions in one turn
    for client in clients:
        client.send(encode("EXEC"))
    node.carry_on()
    assert all(client.socket.recv(262144).startswith(b"*4\r\n") for client in clients)
    for client in clients:
        client.close()
    cluster.expect_serving()
    for other in cluster.nodes:
        with other.resp_client() as client:
            poll(
                lambda: client.call("PUBSUB", "CHANNELS") == [],
                SHORT_PATIENCE,
                f"no channels at {other}",
            )


def test_a_node_that_did_not_read_learns_of_a_subscription_later(cluster):
    here, _, there = cluster.nodes
    publisher, subscriber = here.resp_client(PATIENCE), here.resp_client()
    far_publisher, far_subscriber = there.resp_client(), there.resp_client()
    far_subscriber.call("SUBSCRIBE", "big")
    poll(
        lambda: publisher.call("PUBLISH", "big", "x") == 1, SHORT_PATIENCE, "the first subscription"
    )
    there.stop()
    for _ in range(50):  # fills the connection between the nodes
        publisher.call("PUBLISH", "big", b"x" * 4_000_000)
    subscriber.call("SUBSCRIBE", "late")
    there.carry_on()
    poll(
        lambda: far_publisher.call("PUBLISH", "late", "x") == 1,
        SHORT_PATIENCE,
        "the second subscription",
    )
    assert subscriber.reply() == [b"message", b"late", b"x"]
    cluster.expect_serving()


def test_an_orderly_stop_answers_a_running_transaction_that_asks_about_clients(cluster):
    node, *others = cluster.nodes
    queued = ["MULTI", "SET k v", "CLIENT INFO", "CLIENT KILL LADDR x:1"]
    with node.resp_client(PATIENCE) as client:
        for other in others:
            other.stop()
        client.send(b"".join(encode(*line.split()) for line in [*queued, "EXEC"]))
        assert [client.reply() for _ in queued] == ["OK", "QUEUED", "QUEUED", "QUEUED"]
        node.process.terminate()
        poll(lambda: port_is_free(node.resp[1]), SHORT_PATIENCE, "the end of its listener")
        for other in others:
            other.carry_on()
        written, info, killed = client.reply()
        assert (written, killed) == ("OK", 0) and b"laddr=127.0.0.1:%d " % node.resp[1] in info
        assert client.at_end()
    assert node.process.wait(SHORT_PATIENCE) == 0
    cluster.revive(node)
    cluster.expect_serving()


@pytest.mark.cluster(nodes=1, shards=2)
def test_monitor_and_client_pause_cover_all_shards(cluster):
    admin, monitor, *clients = [cluster.nodes[0].resp_client() for _ in range(10)]

    def is_monitored(client, name):
        client.call("ECHO", name)
        return select.select([monitor.socket], [], [], 0.1)[0] or monitor.unread

    def all_are_blocked():
        for client in clients:
            if select.select([client.socket], [], [], 0)[0]:  # its write preceded the pause
                assert client.reply() == "OK"
                client.send(encode("SET", "k", "v"))
        return b"blocked_clients:%d\r\n" % len(clients) in admin.call("INFO", "clients")

    assert monitor.call("MONITOR") == "OK"
    for number, client in enumerate(clients):
        poll(
            lambda: is_monitored(client, f"from {number}"), SHORT_PATIENCE, "a line for the monitor"
        )
        while f'"ECHO" "from {number}"' not in monitor.reply():
            pass
    assert admin.call("CLIENT", "PAUSE", 60000, "WRITE") == "OK"
    for client in clients:
        client.send(encode("SET", "k", "v"))
    poll(all_are_blocked, SHORT_PATIENCE, "the pause of all clients")
    assert admin.call("CLIENT", "UNPAUSE") == "OK"
    assert {client.reply() for client in clients} == {"OK"}
