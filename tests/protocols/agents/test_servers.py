"""Agents with servers: the registry, the copy of the names, and the spool."""
import contextlib
import socket
import socketserver
import threading
import types

import pytest
from _cluster import free_ports, run
from _names import await_records, instances, records, register
from _resp import Error
from _secure import SecureCluster, text_of
from _tap import PATIENCE, poll

pytestmark = pytest.mark.cluster(nodes=1)


def waiting(agent):
    return {each["name"]: each for each in agent.ask("spool")["destinations"]}


def await_trouble(agent, name, text):
    poll(lambda: text in waiting(agent).get(name, {}).get("trouble", ""), PATIENCE, text)


def pairs(reply):
    return dict(zip(reply[::2], reply[1::2], strict=True))


def bodies(client, queue):
    taken = client.call("QUEUE.TAKE", queue, "COUNT", 99) or []
    return [pairs(each)[b"body"].decode() for each in taken]


def values(client, topic):
    page = pairs(client.call("TOPIC.READ", topic, "FROM", "earliest"))
    return [pairs(record)[b"value"].decode() for record in page[b"records"]]


def test_the_agent_that_reaches_servers_reports_its_site(node, agents):
    flags = ("--site", "west", "--tag", "role=web", "--probe-interval", "100ms")
    first, second, _ = agents.start(3, *flags)
    agents.start(1, *flags, "--node", text_of(node.http))

    def count(name, where):
        return len(instances(node, "NAME", name, "WHERE", where))

    poll(
        lambda: count("agents/west", "role=web,state=alive,neighbours") == 4,
        PATIENCE,
        "all are there",
    )
    first.kill()
    second.stop()
    poll(lambda: count("agents/west/dead", "name=a0") == 1, PATIENCE, "one is dead")
    poll(lambda: count("agents/west", "role") == 2, PATIENCE, "two are left")
    first.start()
    poll(lambda: count("agents/west/dead", "role") == 0, PATIENCE, "none is dead")


def test_dns_answers_after_a_restart_without_servers_and_catches_up(node, agents):
    register(node, "web", "w1", "10.0.0.7", 80)
    assert run("service", "link", "www", "web", "--node", text_of(node.resp)).returncode == 0
    place = types.SimpleNamespace(dns=("127.0.0.1", free_ports(1)[0]))
    (agent,) = agents.start(1, "--node", text_of(node.resp), "--dns-port", place.dns[1])
    await_records(place, "web.service.asterias.", ["10.0.0.7"])
    register(node, "web", "w2", "10.0.0.8", 80)
    await_records(place, "web.service.asterias.", ["10.0.0.7", "10.0.0.8"])
    agent.stop()
    node.call("SERVICE.DEREGISTER", "web", "w1")
    node.kill()
    agent.start()
    assert {"10.0.0.7", "10.0.0.8"} <= set(records(place, "www.service.asterias.", tcp=True))
    node.start()
    await_records(place, "web.service.asterias.", ["10.0.0.8"])


def test_the_spool_outlives_servers_and_agent_with_a_login_and_tls(agents):
    with SecureCluster(nodes=1) as cluster:
        node, operator = cluster.nodes[0], cluster.operator
        operator.does("queue", "create", "jobs")
        operator.does("topic", "create", "log", "--partitions", 3)
        (agents.folder / "ca").write_text(operator.does("profile", "authority"))
        (agents.folder / "password").write_text("wrong")
        login = ("--tls-ca", "ca", "--user", "admin", "--password-file", "password")
        (agent,) = agents.start(1, "--node", text_of(node.resp), *login)
        sent = [str(number) for number in range(60)]
        agent.json("peers", "send", "--queue", "jobs", sent[0])
        agent.json("peers", "send", "--topic", "log", "--key", "k", sent[0])
        await_trouble(agent, "jobs", "WRONGPASS")
        node.kill()
        for body in sent[1:]:
            agent.ask("QUEUE.PUT", "jobs", body)
            agent.ask("TOPIC.APPEND", "log", body, "KEY", "k")
        (agents.folder / "password").write_text(operator.does("profile", "password"))
        node.start()
        for left in range(50, -1, -10):
            agent.kill()
            agent.start()
            poll(
                lambda n=left: all(e["waiting"] <= n for e in waiting(agent).values()),
                PATIENCE,
                left,
            )
        with cluster.login.connect(node) as client:
            assert bodies(client, "jobs") == values(client, "log") == sent


class Swallower(socketserver.BaseRequestHandler):
    """Passes requests on. While `swallows` is set, it hangs up on the reply to a message."""

    def handle(self):
        with contextlib.suppress(OSError), socket.create_connection(self.server.node) as node:
            while request := self.request.recv(65536):
                node.sendall(request)
                reply = node.recv(65536)
                if self.server.swallows and b"ASTERIAS.REQUEST" in request:
                    return
                self.request.sendall(reply)


@contextlib.contextmanager
def swallowing(node):
    relay = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Swallower)
    relay.node, relay.swallows, relay.daemon_threads = node.resp, True, True
    threading.Thread(target=relay.serve_forever, daemon=True).start()
    with relay:
        try:
            yield relay
        finally:
            relay.shutdown()


def test_a_lost_reply_doubles_nothing_although_the_topic_grows(node, agents):
    with swallowing(node) as relay, node.resp_client() as client:
        client.call("QUEUE.CREATE", "jobs")
        client.call("TOPIC.CREATE", "log", "PARTITIONS", 1)
        (agent,) = agents.start(1, "--node", text_of(relay.server_address))
        agent.ask("QUEUE.PUT", "jobs", "one")
        agent.ask("TOPIC.APPEND", "log", "one", "KEY", "k")
        poll(lambda: bodies(client, "jobs"), PATIENCE, "the message arrives")
        poll(lambda: values(client, "log"), PATIENCE, "the record arrives")
        assert len(waiting(agent)) == 2
        agent.kill()
        client.call("TOPIC.ALTER", "log", "PARTITIONS", 7)
        relay.swallows = False
        agent.start()
        poll(lambda: not waiting(agent), PATIENCE, "the spool is empty")
        assert (bodies(client, "jobs"), values(client, "log")) == ([], ["one"])


def test_a_refused_or_damaged_message_holds_up_only_its_own_queue(node, agents):
    (agent,) = agents.start(1, "--node", text_of(node.resp), "--spool-size", "64KiB")
    with pytest.raises(Error, match="ERR"):
        agent.ask("QUEUE.PUT", "late", "x", "DELAY", "soon")
    with pytest.raises(Error, match="--spool-size"):
        agent.ask("QUEUE.PUT", "late", 70_000 * "x")
    node.call("QUEUE.CREATE", "late", "MAXLEN", 1)
    node.call("QUEUE.PUT", "late", "first")
    numbers = [agent.ask("QUEUE.PUT", "late", body)["message"] for body in "abc"]
    (damaged,) = (agent.data / "spool").glob(f"{numbers[1]}-*")
    damaged.write_bytes(damaged.read_bytes()[:-1] + b"x")
    with node.resp_client() as client:
        agent.ask("QUEUE.PUT", "other", "x")
        poll(lambda: bodies(client, "other"), PATIENCE, "the other queue is served")
        await_trouble(agent, "late", "FULL")
        client.call("QUEUE.CREATE", "late", "MAXLEN", 9)
        await_trouble(agent, "late", "damaged")
        agent.json("peers", "skip", waiting(agent)["late"]["next"])
        poll(lambda: not waiting(agent), PATIENCE, "the spool is empty")
        assert bodies(client, "late") == ["first", "a", "c"]


@pytest.mark.parametrize(
    "setting, strict, lax, trouble",
    [("max.message.bytes", 1024, 9999, "larger"), ("cleanup.policy", "compact", "delete", "key")],
)
def test_a_refusal_whose_reply_was_lost_ends_with_its_cause(
    node, agents, setting, strict, lax, trouble
):
    with swallowing(node) as relay, node.resp_client() as client:
        client.call("TOPIC.CREATE", "log", "PARTITIONS", 1, "SET", setting, strict)
        (agent,) = agents.start(1, "--node", text_of(relay.server_address))
        agent.ask("TOPIC.APPEND", "log", 2000 * "x")
        await_trouble(agent, "log", "closed")
        relay.swallows = False
        await_trouble(agent, "log", trouble)
        client.call("TOPIC.ALTER", "log", "SET", setting, lax)
        poll(lambda: not waiting(agent), PATIENCE, "the spool is empty")
        assert values(client, "log") == [2000 * "x"]
