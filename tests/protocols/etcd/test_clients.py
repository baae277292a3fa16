"""etcdctl and python3-etcd3 work unmodified, through every node."""
import json
import queue
import signal

import pytest
from _cluster import fetch
from _etcd import NO_PROXY, WITH_PORT, Running, etcdctl, etcdctl_command, serving
from _tap import PATIENCE, poll

# isort: split
import etcd3


def ports_of(cluster):
    return [serving(node.etcd).address for node in cluster.nodes]


@pytest.mark.cluster(**WITH_PORT)
def test_etcdctl_reads_writes_and_watches(cluster):
    ports = ports_of(cluster)
    first, second, third = ([port] for port in ports)
    assert etcdctl(first, "put", "app/a", "1") == "OK\n"
    with Running(etcdctl_command(third, "watch", "app/", "--prefix", "--rev=2")) as watch:
        assert watch.read(3) == ["PUT", "app/a", "1"]
        script = 'value("app/a") = "1"\n\nput app/a 2\nput other x\n\n\n'
        assert etcdctl(second, "txn", stdin=script).startswith("SUCCESS")
        assert etcdctl(third, "get", "app/a", "--rev=2") == "app/a\n1\n"
        assert etcdctl(ports, "del", "app/", "--prefix") == "1\n"
        assert watch.read(6) == ["PUT", "app/a", "2", "DELETE", "app/a", ""]
    assert etcdctl(first, "compaction", "4") == "compacted revision 4\n"
    assert "has been compacted" in etcdctl(first, "get", "app/a", "--rev=2")
    assert "has been compacted" in etcdctl(first, "watch", "app/a", "--rev=2")

    lease = etcdctl(first, "lease", "grant", "600").split()[1]
    assert etcdctl(second, "put", "held", "x", f"--lease={lease}") == "OK\n"
    assert "TTL(600)" in etcdctl(third, "lease", "keep-alive", "--once", lease)
    assert "attached keys([held])" in etcdctl(third, "lease", "timetolive", "--keys", lease)
    assert "revoked" in etcdctl(first, "lease", "revoke", lease)
    assert etcdctl(first, "get", "held") == ""
    assert (cluster.nodes[0].call("DBSIZE"), cluster.nodes[0].call("FLUSHALL")) == (0, "OK")
    assert etcdctl(first, "get", "other") == "other\nx\n"

    urls = [["http://%s:%d" % port] for port in ports]

    def members():
        listed = json.loads(etcdctl(first, "member", "list", "-w", "json"))["members"]
        return sorted(member.get("clientURLs", []) for member in listed)

    poll(lambda: members() == sorted(urls), PATIENCE, "the URLs of all members")
    assert etcdctl(first, "endpoint", "health", "--cluster").count("is healthy") == 3
    status = json.loads(etcdctl(second, "endpoint", "status", "-w", "json"))[0]["Status"]
    assert status["leader"] in (1, 2, 3) and status["header"]["revision"] == 6
    assert etcdctl(first, "alarm", "list") == ""
    assert json.loads(fetch(ports[0], "/health", PATIENCE))["health"] == "true"
    assert "run asterias node" in etcdctl(first, "member", "remove", "3")


@pytest.mark.cluster(**WITH_PORT)
def test_etcdctl_locks_and_elects(cluster):
    ports = ports_of(cluster)
    routes = serving(ports[0])

    def start(port, *words):
        return Running(etcdctl_command([port], *words))

    with start(ports[0], "lock", "job", "--ttl=600") as holder:
        held = holder.read()[0]
        with start(ports[1], "lock", "job", "--ttl=600") as waiter:
            poll(lambda: len(routes.keys()) == 2, PATIENCE, "the key of the second client")
            assert waiter.lines.empty()
            holder.process.send_signal(signal.SIGINT)
            assert waiter.read()[0] != held and held not in routes.keys()
    with start(ports[0], "elect", "chief", "ann") as ann:
        assert ann.read(2)[1] == "ann"
        with start(ports[1], "elect", "chief", "bob") as bob, start(
            ports[2], "elect", "--listen", "chief"
        ) as observer:
            assert observer.read(2)[1] == "ann"
            ann.process.send_signal(signal.SIGINT)
            assert (bob.read(2)[1], observer.read(2)[1]) == ("bob", "bob")


# The library's thread of watches raises when its client is closed.
@pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")
@pytest.mark.cluster(nodes=1, shards=2, **WITH_PORT)
def test_python_etcd3(cluster):
    host, port = ports_of(cluster)[0]
    with etcd3.client(host, port, timeout=PATIENCE, grpc_options=NO_PROXY) as client:
        seen = queue.Queue()
        watch = client.add_watch_prefix_callback("k/", seen.put, prev_kv=True)
        large = bytes(range(256)) * 5000
        client.put("k/1", large)
        assert client.replace("k/1", large, "small") and not client.replace("k/1", "other", "x")
        events = seen.get(timeout=PATIENCE).events
        events += [] if len(events) == 2 else seen.get(timeout=PATIENCE).events
        assert [(e.value, e.prev_value) for e in events] == [(large, b""), (b"small", large)]
        client.cancel_watch(watch)
        lease = client.lease(600)
        client.put("k/2", "leased", lease)
        assert lease.refresh()[0].TTL == 600 and lease.keys == [b"k/2"]
        found = client.get_prefix("k/", sort_order="descend")
        assert [value for value, _ in found] == [b"leased", b"small"]
        with client.lock("job", ttl=600) as lock:
            assert lock.is_acquired()
        assert client.status().leader.name == "node-1"
