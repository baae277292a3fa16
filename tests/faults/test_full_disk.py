"""Nodes on small file systems that fill up: deleting keys frees space, writes resume, and a node
starts however often it is killed."""
import os
import pathlib
import subprocess
import time

import pytest
from _cli import FAILED, REFUSED, asterias, finished, line_of
from _clock import WallClock
from _cluster import Cluster, run
from _consul import Consul
from _http import Http
from _locks import fields, surely
from _programs import JOBS, job, needs_sandbox, show
from _resp import Error, attempt
from _sandbox import MIB, Volume, put_on_volumes
from _tap import LONG_PATIENCE, PATIENCE, poll

pytestmark = [pytest.mark.namespaces, pytest.mark.long]

VOLUME_MIB = 600
LEFT = 20 * MIB  # less than a node's reserve
ENOUGH = 85 * MIB  # writes resume at the reserve and an eighth, which is 68 MiB
LIFE_SECONDS = 3600  # no key expires before the test moves the clock
NOISE = os.urandom(MIB - 8)  # it cannot be compressed


def value(at):
    return NOISE + b"%08d" % at


class SmallNode:
    """A cluster of one on a small volume, and the keys that it must have."""

    def __init__(self, start_cluster, *options, prefix=(), **doors):
        self.cluster = Cluster(1, options=options, **doors)
        self.cluster.nodes[0].prefix = list(prefix)
        (self.volume,) = put_on_volumes(self.cluster, VOLUME_MIB)
        (self.node,) = start_cluster(self.cluster).nodes
        self.kept = {}  # the number of each key's value

    def call(self, *words):
        with self.node.resp_client(PATIENCE) as client:
            return attempt(client, *words)

    def accepts(self, *words):
        """Whether the node accepts a write. The full disk is the only reason to refuse one."""
        if isinstance(reply := self.call(*words), Error):
            assert reply.code == "TRYAGAIN" and "Delete keys" in str(reply)
        return not isinstance(reply, Error)

    def has_room(self):
        return self.accepts("SET", "probe", value(0))

    def fill(self, prefix, *options):
        """Writes new keys and returns them. A compaction takes space for a moment, so the disk
        counts as full after a second of refusals."""
        keys, accepted_at = {}, time.monotonic()

        def is_full():
            nonlocal accepted_at
            while self.accepts("SET", key := f"{prefix}{len(keys)}", value(len(keys)), *options):
                keys[key], accepted_at = len(keys), time.monotonic()
            return time.monotonic() - accepted_at > 1

        poll(is_full, 2 * LONG_PATIENCE, "a full disk")
        self.kept |= {} if options else keys
        return list(keys)

    def delete(self, keys):
        for key in keys:
            assert self.call("DEL", key) == 1
            del self.kept[key]

    def restart(self):
        self.node.start()
        self.cluster.wait_ready()

    def check_keys(self):
        for key, at in self.kept.items():
            assert self.call("GETRANGE", key, len(NOISE), -1) == b"%08d" % at, key

    def resumes(self, after):
        poll(self.has_room, PATIENCE, f"a write after {after}, at {self.volume.free() >> 20} MiB")
        self.check_keys()


@pytest.fixture
def small(start_cluster):
    return SmallNode(start_cluster)


def test_init_refuses_a_disk_that_is_too_small(tmp_path):
    volume = Volume(f"{tmp_path}/small", 200)
    made = run("init", "--data", f"{volume.path}/data")
    assert made.returncode == REFUSED and "needs 512 MiB" in made.stderr
    assert not os.path.exists(f"{volume.path}/data")


def test_a_full_node_survives_kills_and_resumes_after_del_expiry_and_flushall(
    start_cluster, tmp_path
):
    clock = WallClock(tmp_path)
    small = SmallNode(start_cluster, prefix=clock.prefix())
    small.delete(small.fill("a")[::8])
    small.resumes("DEL of every eighth key")

    small.fill("b")
    # A new user is refused like any write, unless a compaction has just made room.
    is_added = small.accepts("ACL", "SETUSER", "shop", "on")
    assert (small.call("ACL", "GETUSER", "shop") is not None) == is_added
    for key in list(small.kept)[:5]:
        small.node.kill()
        small.restart()
        small.delete([key])
    small.check_keys()

    # Writes that were under way, and the starts, have taken a part of the reserve.
    missing = (ENOUGH - small.volume.free()) // MIB
    small.delete(list(small.kept)[:max(missing, 20)])
    small.resumes("DEL of a few keys")
    expiring = small.fill("c", "EX", LIFE_SECONDS)
    assert not expiring or small.call("EXISTS", *expiring) == len(expiring)
    clock.set(time.time() + 2 * LIFE_SECONDS)
    small.resumes("the expiry of keys")

    small.fill("d")
    assert small.call("FLUSHALL") == "OK"
    small.kept = {}
    small.resumes("FLUSHALL")
    poll(lambda: small.volume.free() > 300 * MIB, PATIENCE, "free space")


def test_a_full_disk_keeps_no_user_right_or_password_alive(small):
    with small.node.resp_client(PATIENCE) as client:
        for number in range(130):  # so many users lie in pages
            rules = ["on", ">old", "+@all", "~*"] if number < 3 else []
            client.call("ACL", "SETUSER", f"u{number}", *rules)
    small.volume.fill(LEFT)
    poll(lambda: not small.has_room(), PATIENCE, "a full disk")
    assert not small.accepts("ACL", "SETUSER", "new", "on")
    assert small.call("ACL", "DELUSER", "u0") == 1
    assert small.call("ACL", "SETUSER", "u1", "-@write") == "OK"
    assert small.call("ACL", "SETUSER", "u2", "resetpass", ">new") == "OK"
    small.node.kill()
    small.restart()
    poll(lambda: small.call("AUTH", "u2", "new") == "OK", PATIENCE, "the new password")
    assert [small.call("AUTH", user, "old").code for user in ("u0", "u2")] == 2 * ["WRONGPASS"]
    assert b"no permissions" in small.call("ACL", "DRYRUN", "u1", "SET", "k", "v")
    # A series of changes ends before it has used up the space for deletions.
    poll(lambda: not small.has_room(), PATIENCE, "a full disk")
    keys = [f"~{number:0900}" for number in range(200)]
    changes = (("ACL", "SETUSER", "u1", "resetkeys", f"~{n}", *keys) for n in range(60))
    assert not all(small.accepts(*change) for change in changes)
    assert small.accepts("DEL", "probe")


def test_a_refused_change_of_the_catalogue_is_not_called_unknown(small):
    small.volume.fill(LEFT)
    poll(lambda: not small.has_room(), PATIENCE, "a full disk")
    refusal = asterias(small.node, "keyspace", "create", "cart", code=FAILED)
    assert "nothing was done" in refusal and "unknown" not in refusal


def test_a_full_disk_refuses_new_services_of_consul_and_keeps_the_others_current(start_cluster):
    small = SmallNode(start_cluster, consul=True)
    consul = Consul(small.node.consul)
    consul.register("web", Check={"TTL": f"{LIFE_SECONDS}s"})
    small.volume.fill(LEFT)
    poll(lambda: not small.has_room(), PATIENCE, "a full disk")
    poll(lambda: not small.accepts("SERVICE.LINK", "www", "web"), PATIENCE, "a refusal by @names")
    refusal = consul.ask("PUT", "agent/service/register", {"Name": "new"})
    assert refusal.status == 500 and b"disk of the leader is full" in refusal.body
    consul.put("agent/check/pass/service:web")
    assert consul.statuses("web") == ["passing"]
    consul.put("agent/maintenance?enable=true")
    consul.put("agent/service/deregister/web")
    assert consul.ids("web") == consul.ids("new") == []


def test_a_restore_that_has_stopped_at_a_full_disk_can_be_cancelled(small):
    backups = f"{small.cluster.directory}/backups"
    for at in range(100):  # a compaction can take the free space for a moment
        poll(lambda: small.accepts("SET", f"r{at}", value(at)), PATIENCE, "a write")
    asterias(small.node, "backup", backups, "--rate", 0)
    assert small.call("FLUSHALL") == "OK"
    command = line_of(small.node, "restore", backups, "--rate", "4MiB", "--timeout", 3)
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as restore:
        restore.stderr.readline()  # the first line of progress: a part is loaded

        def has_stopped():
            small.volume.fill(LEFT)  # also takes what a compaction frees meanwhile
            return restore.poll() is not None

        poll(has_stopped, PATIENCE, "the end of the restore")
        errors = restore.stderr.read()
    assert "disk of the leader is full" in errors and "--cancel" in errors
    small.volume.fill(LEFT)
    cancelled = finished(small.node, "restore", backups, "--cancel", "--timeout", PATIENCE)
    assert (cancelled.stdout, cancelled.stderr) == (b"Cancelled the restore of default.\n", b"")
    assert small.call("KEYS", "*") == []
    small.volume.clear()
    small.resumes("the cancelled restore")


def test_a_crash_loop_takes_no_more_of_a_full_disk_with_each_start(small):
    small.fill("a")
    segments = []
    for _ in range(15):
        small.node.kill()
        small.volume.fill(45 * MIB)  # below the reserve, even if a compaction has freed space
        small.restart()
        segments.append(small.node.metric("asterias_journal_segments"))
    small.volume.clear()
    # The free space would say little, since it rises and falls with each compaction.
    assert min(segments[-5:]) <= segments[0] + 3, segments
    small.check_keys()


def test_a_full_node_keeps_no_part_of_a_refused_upload_and_deleted_files_free_space(small):
    def stats():
        return fields(small.call("FILE.STATS"))

    content, count = 4 * NOISE, 0
    assert small.accepts("FILE.CREATE", "b")
    while small.accepts("FILE.PUT", f"b/{count}", content):
        count += 1
    poll(lambda: stats()["writing"] == stats()["garbage"] == 0, PATIENCE, "the collector")
    assert stats()["files"] == count
    for at in range(0, count, 2):
        assert small.call("FILE.GET", f"b/{at}") == content
        assert small.call("FILE.DELETE", f"b/{at}") == 1
    for at in range(15):
        poll(lambda: small.accepts("FILE.PUT", f"b/new{at}", content), PATIENCE, "an upload")


@needs_sandbox
def test_jobs_leave_the_reserve_alone_and_run_end_and_are_erased_on_a_full_disk(start_cluster):
    if pathlib.Path("/proc/self/uid_map").read_text().split()[2] == "1":
        pytest.skip("this user namespace has no second user for jobs")
    small = SmallNode(start_cluster, *JOBS, "--jobs-lease", "8s")
    node, shell = small.node, ["--", "sh", "-c"]

    def is_registered():
        return "127.0.0.1" in str(surely(node, "SERVICE.FIND", "NAME", "web"))

    def is_full():
        small.volume.fill(LEFT)
        return not small.has_room()

    def lines_of_output():
        return job(node, "logs", "web").stdout.count("\n")

    serve = "python3 -m http.server $PORT --bind 127.0.0.1 & while sleep 0.1; do date +%s%N; done"
    job(node, "run", "--name", "web", "--restart", "--port", *shell, serve)
    poll(is_registered, PATIENCE, "the service")
    hog = "for n in $(seq 700); do head -c 1M /dev/zero >> /data/a; sleep 0.02; done"
    small.volume.fill(200 * MIB)
    killed = job(node, "run", "--name", "hog", "--directory", *shell, hog, code=137)
    assert "nearly full" in killed.stderr
    assert small.has_room()

    poll(is_full, PATIENCE, "a full disk")
    goal = lines_of_output() + 100  # they take longer than the lease
    poll(lambda: lines_of_output() >= goal, PATIENCE, "further output")
    assert is_registered()
    assert show(node, "web")["copies"][0]["restarts"] == 0
    assert "web" in job(node, "ps").stdout
    job(node, "kill", "web")
    job(node, "kill", "hog", "--erase")
    small.resumes("the erasure")


def reports_full_disk(node):
    """Whether both `asterias why` and the readiness probe name the full disk."""
    why = run("why", "--node", "{}:{}".format(*node.http)).stdout
    ready = Http(node).ask("GET", "/readyz?verbose").body.decode()
    return "disk is full" in why and "Delete keys" in why and "disk is full" in ready


def test_three_nodes_write_with_one_full_disk_and_read_and_delete_with_three(start_cluster):
    cluster = Cluster()
    volumes = put_on_volumes(cluster, VOLUME_MIB)
    leader = start_cluster(cluster).leader()
    volumes[leader.index].fill(LEFT)

    def has_handed_over():  # a node looks at its disk only when it writes
        cluster.written(leader, "0")
        return cluster.leader() is not leader

    poll(has_handed_over, PATIENCE, "another leader")
    poll(lambda: reports_full_disk(leader), PATIENCE, "the report of the full node")
    for node in cluster.nodes:
        poll(lambda: cluster.written(node, "1"), PATIENCE, f"a write through {node}")

    with cluster.nodes[0].resp_client() as client:
        client.call("MSET", "kept", "1", "deleted", "1")
        for volume in volumes:
            volume.fill(LEFT)
        text = "disk of the leader is full. Delete keys"
        poll(lambda: text in str(attempt(client, "SET", "more", "1")), PATIENCE, "a refusal")
        assert (client.call("GET", "kept"), client.call("DEL", "deleted")) == (b"1", 1)
    for node in cluster.nodes:
        poll(lambda: reports_full_disk(node), PATIENCE, f"the report of {node}")
    for volume in volumes:
        volume.clear()
    cluster.expect_serving(PATIENCE)
