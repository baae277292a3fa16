"""A value of every type that is registered keeps its content on each way that it can take."""
import json
import re

import pytest
from _cli import asterias
from _cluster import ROOT
from _flows import definition, ended, start
from _locks import fields, surely
from _mqtt import eventually
from _packs import logged_bucket
from _programs import JOBS, job, needs_sandbox, nodes_in, until
from _replicas import lead_from_snapshot
from _resp import send
from _sites import Standby, await_copy, site
from _tap import PATIENCE, poll

MANY = range(1, 201)  # more than the record of a key holds
PAIRS = [word for number in MANY for word in (number, f"m{number}")]
# By type: the commands that make a value at the key K, and the one that reads it.
SAMPLES = {
    "string": ([("SET", "K", 20_000 * "x")], ("GET", "K")),
    "hash": ([("HSET", "K", *PAIRS)], ("HGETALL", "K")),
    "list": ([("RPUSH", "K", *MANY, 2000 * "x")], ("LRANGE", "K", 0, -1)),
    "set": ([("SADD", "K", *MANY)], ("SMEMBERS", "K")),
    "zset": ([("ZADD", "K", *PAIRS)], ("ZRANGE", "K", 0, -1, "WITHSCORES")),
    "stream": (
        [
            *(("XADD", "K", number, "f", 10 * number * "x") for number in MANY),
            ("XGROUP", "CREATE", "K", "g", 0),
            ("XREADGROUP", "GROUP", "g", "c", "COUNT", 5, "STREAMS", "K", ">"),
            ("XDEL", "K", 3),
        ],
        ("XINFO", "STREAM", "K", "FULL", "COUNT", 0),
    ),
    "json": (
        [("JSON.SET", "K", "$", json.dumps({f"m{number}": 9 * [number / 7] for number in MANY}))],
        ("JSON.GET", "K"),
    ),
    "stream without entries": (
        [("XADD", "K", "MAXLEN", 0, 7, "f", "v")],
        ("XINFO", "STREAM", "K"),
    ),
}


def at(key, command):
    return [key if word == "K" else word for word in command]


def content(node, prefix="app:"):
    return send(node.resp, [at(prefix + name, read) for name, (_, read) in SAMPLES.items()])


def test_every_registered_type_has_a_sample():
    rows = (ROOT / "src/facet/types/types.def").read_text()
    names = set(re.findall(r"^DATA_TYPE\(\d+, \w+, (\w+),", rows, re.M))
    # Only facets reach the type `internal`, and their own tests take it through these ways.
    assert names and names - {"internal"} <= set(SAMPLES)


@pytest.mark.cluster(options=["--balance", "off", "--log-retained-bytes-max", "1MiB"])
def test_copies_moves_snapshots_backups_and_files_keep_every_type(cluster, start_cluster, tmp_path):
    leader = cluster.leader()
    with leader.resp_client() as client:
        for name, (commands, _) in SAMPLES.items():
            for command in commands:
                client.call(*at(f"made:{name}", command))
        wanted = content(leader, "made:")
        for name in SAMPLES:
            client.call("COPY", f"made:{name}", "copy")
            client.call("RENAME", "copy", f"app:{name}")
            payload = client.call("DUMP", f"made:{name}")
            client.call("RESTORE", f"made:{name}", 0, payload, "REPLACE")
        assert content(leader) == content(leader, "made:") == wanted

    heir = lead_from_snapshot(cluster, "default", 4 * [("SET", "filler", 2**20 * "x")])
    assert content(heir) == wanted

    asterias(cluster.nodes[0], "keyspace", "create", "app", "--move")
    assert content(leader) == wanted
    for out, back, name in (("backup", "restore", "backup"), ("export", "import", "all.rdb")):
        target = start_cluster(nodes=1)
        asterias(cluster.nodes[0], out, tmp_path / name)
        asterias(target.nodes[0], back, tmp_path / name)
        assert content(target.nodes[0]) == wanted, back


def test_restores_to_a_moment_and_a_standby_keep_every_type(start_cluster, tmp_path):
    """The first keys travel in a base or the first copy, and the others in entries."""
    source, target = start_cluster(nodes=1), start_cluster(nodes=1)
    (node,) = source.nodes

    def make(prefix):
        for name, (commands, _) in SAMPLES.items():
            send(node.resp, [at(prefix + name, command) for command in commands])

    make("first:")
    asterias(node, "backup", "schedule", tmp_path / "store", "--unencrypted")
    standby = start_cluster(Standby(site(source, "invite")["token"], nodes=1))
    asterias(node, "backup", "now")
    await_copy(standby)
    make("later:")
    wanted = [content(node, prefix) for prefix in ("first:", "later:")]
    asterias(node, "backup", "now")
    asterias(target.nodes[0], "restore", tmp_path / "store", "--to", "latest")
    site(standby, "promote")
    for copy in target, standby, source:
        assert [content(copy.nodes[0], prefix) for prefix in ("first:", "later:")] == wanted


@pytest.mark.cluster(options=["--balance", "off", "--log-retained-bytes-max", "1MiB"])
def test_a_copy_from_a_snapshot_goes_on_with_runs_and_messages(cluster, node):
    steps = [{"signal": "go"}, {"sleep": "1ms"}, {"queue": "q", "body": "second"}]
    start(node, "f", *steps)
    surely(node, "QUEUE.PUT", "q", "first")
    large = json.dumps(10**6 * "x")
    for keyspace, filler in {
        "@flows": ("FLOW.START", "filler", definition({"sleep": "1h"}), "INPUT", large),
        "@queues": ("QUEUE.PUT", "filler", large),
    }.items():
        lead_from_snapshot(cluster, keyspace, 4 * [filler])
    surely(node, "FLOW.SIGNAL", "f", "r", "go")
    assert ended(node, "f")["state"] == "completed"
    taken = surely(node, "QUEUE.PEEK", "q", "COUNT", 9)
    assert [fields(one)["body"] for one in taken] == [b"first", b"second"]


@pytest.mark.cluster(options=["--balance", "off", "--log-retained-bytes-max", "1MiB"])
def test_a_copy_from_a_snapshot_has_the_files_and_their_chunks(cluster):
    node, large = cluster.nodes[0], bytes(range(251)) * 33_000  # a chunk for each group
    logged_bucket(node)
    surely(node, "FILE.PUT", "b/kept", large)
    for keyspace, filler in {
        "@files": 200 * [("FILE.PUT", "b/filler", 16_000 * "x")],
        "@files.1": 2 * [("FILE.PUT", "b/filler", len(large) * "x")],
    }.items():
        lead_from_snapshot(cluster, keyspace, filler)
    assert surely(node, "FILE.GET", "b/kept") == large


@pytest.mark.cluster(mqtt=True, options=["--balance", "off", "--log-retained-bytes-max", "1MiB"])
def test_mqtt_sessions_outlast_snapshots_and_backups_but_no_drop(cluster, start_cluster, tmp_path):
    node = cluster.nodes[0]
    client = eventually(node.mqtt, "lamp", clean=False)
    client.subscribe("set")
    client.publish("set", "waits")
    client.publish("state", "kept", retain=True)
    large = ("filler", 2**22 * "x")
    heir = lead_from_snapshot(cluster, "@mqtt", lambda: client.publish(*large, retain=True))
    assert surely(node, "FLUSHALL") == "OK"
    target = start_cluster(nodes=1, mqtt=True)
    asterias(cluster.nodes[0], "backup", tmp_path / "backup")
    asterias(target.nodes[0], "restore", tmp_path / "backup")
    for one in (target.nodes[0], heir):
        client = eventually(one.mqtt, "lamp", clean=False)
        client.subscribe("state")
        assert client.resumed and client.payloads(2) == ["waits", "kept"]
    cluster.keyspace("drop", "@mqtt", "--force")
    assert client.rest() and not eventually(node.mqtt, "lamp", clean=False).resumed


@needs_sandbox
@pytest.mark.cluster(
    options=["--balance", "off", "--log-retained-bytes-max", "1MiB", *JOBS, "--jobs-lease", "60s"]
)
def test_a_copy_from_a_snapshot_keeps_programs_running(cluster, node):
    job(node, "run", "-d", "--name", "once", "--", "sh", "-c", "echo up; exec sleep 300")
    poll(lambda: job(node, "logs", "once").stdout, PATIENCE, "the start")
    large = json.dumps({"command": ["true"], "inputs": {"a": 10**6 * "x"}})
    filler = 4 * [("JOB.CRON", "filler", "@yearly", large), ("JOB.KILL", "filler")]
    lead_from_snapshot(cluster, "@jobs", filler)
    until(node, "once", lambda now: nodes_in(now, "running"))
    assert json.loads(job(node, "kill", "once", "--json").stdout)["exit_code"] == 143
    assert job(node, "logs", "once").stdout == "up\n"
