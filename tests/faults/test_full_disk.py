#!/usr/bin/python3
"""A node on a small file system that its clients have filled: deleting makes room, writes go on,
and the node starts however often it is killed.

    full_disk.py [--mib N]

Needs root (or user namespaces) and mounts: it runs in namespaces of its own, which end with it.
Where that cannot be had it is skipped, and says so."""
import argparse
import contextlib
import os
import pathlib
import subprocess
import time
import urllib.error

from _cluster import ASTERIAS, Cluster, fetch, run
from _locks import fields, surely
from _programs import JOBS, job, lacks_sandbox, show
from _resp import Error
from _sandbox import MIB, Unavailable, Volume, enter
from _tap import Claims, equal, expect, poll

VALUE = MIB
LEFT = 20 * MIB  # less than the reserve, on a disk that somebody else has filled
LIFE_MS = 6000  # of keys that expire, and longer than it takes to write them
SECONDS = 15  # until writes go on; a node takes one or two


NOISE = os.urandom(VALUE - 8)  # no compression makes it smaller


def value(at):
    return NOISE + f"{at:08d}".encode()


class Disk:
    """One node on a volume, and what a client does to it."""

    def __init__(self, cluster, volume):
        self.cluster = cluster
        self.node = cluster.nodes[0]
        self.volume = volume
        self.kept = {}  # key: its last bytes

    def fill(self, prefix, *more):
        """Writes until that stays refused, not only while a compaction takes space: how many keys
        there are."""
        at = 0
        refused_since = None
        with self.node.resp_client(30) as client:
            while refused_since is None or time.monotonic() - refused_since < 1:
                key = f"{prefix}{at}"
                try:
                    client.call("SET", key, value(at), *more)
                except Error as error:
                    self.is_refusal(error)
                    refused_since = refused_since or time.monotonic()
                    time.sleep(0.05)  # between two tries
                    continue
                refused_since = None
                self.kept[key] = f"{at:08d}".encode()
                at += 1
        return at

    @staticmethod
    def is_refusal(error):
        expect(str(error).startswith("TRYAGAIN"), error)
        expect("Delete keys" in str(error), error)

    def takes(self):
        try:
            with self.node.resp_client(30) as client:
                return client.call("SET", "probe", value(0)) == "OK"
        except Error as error:
            self.is_refusal(error)
            return False

    def goes_on(self, after):
        begun = time.monotonic()
        poll(self.takes, SECONDS, f"writes go on after {after}")
        print(f"  writes go on {time.monotonic() - begun:.1f} s after {after}", flush=True)

    def delete(self, keys):
        with self.node.resp_client(30) as client:
            for key in keys:
                equal(client.call("DEL", key), 1, f"DEL {key}")
                self.kept.pop(key)

    def check(self):
        """Every key that is left has its value."""
        with self.node.resp_client(30) as client:
            for key, end in self.kept.items():
                equal(client.call("GETRANGE", key, str(VALUE - 8), "-1"), end, key)


def deletions(disk):
    """after DEL of some keys a full node takes writes again"""
    count = disk.fill("a")
    print(f"  full with {count} MiB, {disk.volume.free() // MIB} MiB are free", flush=True)
    disk.delete([f"a{at}" for at in range(0, count, 8)])
    disk.goes_on("DEL of every eighth key")
    disk.check()


def kills(disk):
    """a node killed five times on its full disk starts each time, and serves reads and deletions"""
    disk.fill("b")
    left = [key for key in disk.kept if key.startswith("a")]
    for at in range(5):
        disk.node.kill()
        disk.node.start()
        disk.cluster.wait_ready(20)
        disk.delete([left[at]])
    disk.check()


def expiry(disk):
    """after keys expired a full node takes writes again"""
    disk.delete([key for key in disk.kept if key.startswith("a")][:20])
    disk.goes_on("DEL of 20 keys")
    disk.fill("c", "PX", LIFE_MS)
    disk.kept = {key: end for key, end in disk.kept.items() if not key.startswith("c")}
    disk.goes_on("the last writes, which expire")
    disk.check()


def flush(disk):
    """after FLUSHALL a full node takes writes again, and most of the disk is free"""
    disk.fill("d")
    with disk.node.resp_client(30) as client:
        equal(client.call("FLUSHALL"), "OK")
    disk.kept = {}
    disk.goes_on("FLUSHALL")
    poll(lambda: disk.volume.free() > 300 * MIB, SECONDS, "space is free")


def restore(disk):
    """a restore that has stopped at a full disk can be cancelled there"""
    source = [f"{disk.cluster.directory}/backups", "--node", "{}:{}".format(*disk.node.resp)]
    with disk.node.resp_client(30) as client:
        for at in range(100):
            client.call("SET", f"r{at}", value(at))
    equal(run("backup", *source, "--rate", 0).returncode, 0)
    with disk.node.resp_client(30) as client:
        client.call("FLUSHALL")
    command = [ASTERIAS, "restore", *source, "--rate", "4MiB", "--timeout", "3"]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as restoring:
        restoring.stderr.readline()  # its progress: a part is loaded

        def stopped():
            disk.volume.fill(LEFT)  # also what a compaction frees meanwhile
            return restoring.poll() is not None

        poll(stopped, 60, "the restore gives up")
        told = restoring.stderr.read()
    expect("disk of the leader is full" in told and "--cancel" in told, told)
    disk.volume.fill(LEFT)
    cancelled = run("restore", *source, "--cancel", "--timeout", SECONDS)
    equal((cancelled.stdout, cancelled.stderr), ("Cancelled the restore of default.\n", ""))
    with disk.node.resp_client(30) as client:
        equal(client.call("KEYS", "*"), [])
    disk.volume.clear()
    disk.goes_on("the cancelled restore")


def crash_loop(disk):
    """a node killed fifteen times as soon as it serves takes no more of its full disk each time"""
    disk.fill("e")
    segments = []
    for _ in range(15):
        disk.node.kill()
        disk.volume.fill(45 * MIB)  # below the reserve, also if a compaction has made room
        disk.node.start()
        disk.cluster.wait_ready(20)
        segments.append(int(disk.node.metric("asterias_journal_segments")))
    disk.volume.clear()
    print(f"  segments of the journal after each start: {segments}", flush=True)
    # Free space says little: it rises and falls with each compaction.
    expect(min(segments[-5:]) <= segments[0] + 3, "each start takes more of the disk")
    disk.check()


def files(disk):
    """a full node refuses an upload and keeps none of it, and deleted files make room"""
    content = 4 * NOISE
    with disk.node.resp_client(60) as client:

        def stores(path):
            try:
                return bool(client.call("FILE.PUT", path, content))
            except Error as error:
                disk.is_refusal(error)
                return False

        client.call("FILE.CREATE", "b")
        count = 0
        while stores(f"b/{count}"):
            count += 1
        figures = lambda: fields(client.call("FILE.STATS"))  # noqa: E731
        poll(lambda: figures()["writing"] == figures()["garbage"] == 0, 60, "the collector")
        equal(figures()["files"], count, "files")
        for at in range(0, count, 2):
            expect(client.call("FILE.GET", f"b/{at}") == content, f"b/{at} differs")
            equal(client.call("FILE.DELETE", f"b/{at}"), 1)
        for at in range(15):
            poll(lambda: stores(f"b/new{at}"), 120, "uploads go on")


def programs(disk):
    """programs leave the reserve alone, and on a full disk they run, end and are erased"""
    node, shell = disk.node, ["--", "sh", "-c"]
    serve = "python3 -m http.server $PORT --bind 127.0.0.1 & while sleep 0.1; do date +%s%N; done"
    job(node, "run", "--name", "web", "--restart", "--port", *shell, serve)
    found = lambda: "127.0.0.1" in str(surely(node, "SERVICE.FIND", "NAME", "web"))  # noqa: E731
    poll(found, 60, "the service")
    hog = "for n in $(seq 700); do head -c 1M /dev/zero >> /data/a; sleep 0.02; done"
    disk.volume.fill(200 * MIB)
    done = job(node, "run", "--name", "hog", "--directory", *shell, hog, code=137)
    expect("nearly full" in done.stderr, done.stderr)
    expect(disk.takes(), "the store refuses writes")

    def refuses():
        disk.volume.fill(LEFT)
        return not disk.takes()

    poll(refuses, SECONDS, "a full disk")
    lines = lambda: job(node, "logs", "web").stdout.count("\n")  # noqa: E731
    goal = lines() + 100  # which take longer than the lease
    poll(lambda: lines() >= goal, 120, "further output")
    expect(found(), "the service is gone")
    equal(show(node, "web")["copies"][0]["restarts"], 0, "restarts")
    expect("web" in job(node, "ps").stdout, "ps")
    job(node, "kill", "web")
    job(node, "kill", "hog", "--erase")
    disk.goes_on("the erasure")


def says(node, word):
    """What the node says about its disk, to an operator and to a probe."""
    why = run("why", "--node", "{}:{}".format(*node.http)).stdout
    try:
        ready = fetch(node.http, "/readyz?verbose")
    except urllib.error.HTTPError as error:
        ready = error.read().decode()
    return word in why and "Delete keys" in why and word in ready


def one_of_three(cluster, volumes):
    """where one disk of three is full, writes go on, and why and /readyz name it"""
    leader = cluster.leader()
    volumes[leader.index].fill(LEFT)

    def handed_over():  # a node that writes nothing does not look at its disk
        cluster.written(leader, "0")
        return cluster.leader() is not leader

    poll(handed_over, SECONDS, "the full leader hands over")
    poll(lambda: says(leader, "disk is full"), SECONDS, "the full node says so")
    for node in cluster.nodes:
        poll(lambda: cluster.written(node, "1"), SECONDS, f"a write through {node}")


def all_of_three(cluster, volumes):
    """where all disks are full, writes are refused in words, reads and deletions are served"""
    with cluster.nodes[0].resp_client() as client:
        client.call("SET", "kept", "1")
        client.call("SET", "deleted", "1")
        for volume in volumes:
            volume.fill(LEFT)

        def refused():
            try:
                return client.call("SET", "more", "1") != "OK"
            except Error as error:
                return "disk of the leader is full. Delete keys" in str(error)

        poll(refused, SECONDS, "writes are refused")
        equal(client.call("GET", "kept"), b"1")
        equal(client.call("DEL", "deleted"), 1)
        for node in cluster.nodes:
            poll(lambda: says(node, "disk is full"), SECONDS, f"{node} says so")
        for volume in volumes:
            volume.clear()
        poll(lambda: cluster.written(cluster.nodes[0], "2"), SECONDS, "writes go on")
    cluster.expect_serving(SECONDS)


def small(directory):
    """a disk that is too small is refused in words"""
    volume = Volume(f"{directory}/small", 200)
    try:
        made = run("init", "--data", f"{volume.path}/data")
        equal(made.returncode, 5, "exit code")
        expect("needs 512 MiB" in made.stderr, made.stderr)
        expect(not os.path.exists(f"{volume.path}/data"), "it was made nevertheless")
    finally:
        volume.end()


@contextlib.contextmanager
def on_volumes(nodes, mib, options=()):
    """A cluster whose nodes live on small file systems."""
    cluster = Cluster(nodes, options=options)
    volumes = []
    for node in cluster.nodes:
        volumes.append(Volume(node.data, mib))
        cluster.when_ended.append(volumes[-1].end)
        node.log_to = f"{cluster.directory}/n{node.index + 1}.log"
        node.data += "/data"
    with cluster:
        yield cluster, volumes


def main():
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("--mib", type=int, default=600)
    options = parser.parse_args()
    try:
        enter()
    except Unavailable as error:
        print(f"skip full_disk needs namespaces and mounts: {error}")
        return
    claims = Claims()
    with on_volumes(1, options.mib) as (cluster, volumes):
        print(f"  data on {volumes[0].kind}", flush=True)
        claims.run([small], cluster.directory)
        disk = Disk(cluster, volumes[0])
        claims.run([deletions, kills, expiry, flush, restore, crash_loop], disk)
        if claims.failed:
            raise SystemExit(1)  # keeps the logs
    with on_volumes(1, options.mib) as (cluster, volumes):
        claims.run([files], Disk(cluster, volumes[0]))
        if claims.failed:
            raise SystemExit(1)
    # A user namespace with one user has no other one for programs.
    if not lacks_sandbox() and pathlib.Path("/proc/self/uid_map").read_text().split()[2] != "1":
        with on_volumes(1, options.mib, [*JOBS, "--jobs-lease", "8s"]) as (cluster, volumes):
            claims.run([programs], Disk(cluster, volumes[0]))
            if claims.failed:
                raise SystemExit(1)
    with on_volumes(3, options.mib) as (cluster, volumes):
        claims.run([one_of_three, all_of_three], cluster, volumes)
        if claims.failed:
            raise SystemExit(1)
    claims.end()


if __name__ == "__main__":
    main()
