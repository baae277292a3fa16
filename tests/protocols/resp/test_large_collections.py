#!/usr/bin/python3
"""Large and busy collections, and keyspaces with a limit, on three real nodes."""
import redis

from _cluster import HOST, Cluster, fetch, run
from _redis8 import has_code
from _tap import Claims, equal, expect, poll


def client_of(node):
    return redis.Redis(*node.resp, socket_timeout=60)


def keyspace(node, *words):
    done = run("keyspace", *words, "--node-address", f"{HOST}:{node.http[1]}", timeout=30)
    equal(done.returncode, 0, done.stderr)
    return done.stdout


def size(cluster):
    """Of the default keyspace as its leader has counted it, or None."""
    groups = cluster.leader().status()["groups"]
    return next(group for group in groups if group["keyspace"] == "default").get("bytes")


def push(client, key, count):
    for first in range(0, count, 20_000):
        client.rpush(key, *range(first, min(first + 20_000, count)))


def long_commands(cluster):
    """a command on another key overtakes long commands, which all succeed"""
    node = cluster.followers()[0]
    other = client_of(node)
    push(other, "q", 200_000)
    busy = other.connection_pool.get_connection("")
    commands = [("LREM", "q", 1, "absent")] * 20 + [("INCR", "n")]
    busy.send_packed_command(busy.pack_commands(commands))
    equal(busy.read_response(), 0, "the first LREM")
    fetch(node.http, "/readyz")
    equal(other.incr("n"), 1, "the other client's INCR")
    equal([busy.read_response() for _ in range(20)], [0] * 19 + [2], "the pipeline")
    other.flushall()


def shrinking(cluster):
    """most of a sorted set, and half of a list, go with one command"""
    client = client_of(cluster.nodes[0])
    for first in range(0, 140_000, 10_000):
        client.zadd("z", {f"m{i}": i for i in range(first, first + 10_000)})
    equal(client.zremrangebyscore("z", 0, 134_999), 135_000)
    push(client, "q", 540_000)
    expect(client.ltrim("q", 135_000, 404_999), "LTRIM")
    leader = cluster.leader()
    leader.kill()
    leader.start()
    cluster.wait_ready()
    client = client_of(cluster.nodes[0])
    found = client.zcard("z"), client.zscore("z", "m7"), client.zrank("z", "m135007")
    equal(found, (5000, None, 7))
    equal(len(list(client.zscan_iter("z", count=1000))), 5000, "members by ZSCAN")
    equal((client.llen("q"), client.lindex("q", 0), client.lindex("q", -1)),
          (270_000, b"135000", b"404999"))
    client.flushall()


def exact_size(cluster):
    """a cache counts a large element once, and evicts nothing below its limit"""
    client = client_of(cluster.nodes[0])
    client.mset({"a": 1, "b": 2})
    push(client, "q", 2000)
    keyspace(cluster.nodes[0], "set", "default", "--bytes-max", "64MiB", "--evict")
    client.lpush("q", "x" * 1_000_000)
    usage = client.memory_usage("q")
    expect(1_000_000 < usage < 1_100_000, f"MEMORY USAGE says {usage}")
    poll(lambda: 1_000_000 < (size(cluster) or 0) < 1_100_000, 20, "the size of the keyspace")
    equal(client.exists("a", "b", "q"), 3)
    client.flushall()


def full_default(cluster):
    """a full default keyspace takes the cluster's orders, and a refused request later succeeds"""
    node = cluster.nodes[0]
    client = client_of(node)
    client.mset({f"key{i}": "v" * 1000 for i in range(200)} | {"cart:1": "v"})
    keyspace(node, "set", "default", "--bytes-max", "100KiB", "--no-evict")
    poll(lambda: size(cluster), 20, "the count")

    def request():
        both = client.pipeline(transaction=False)
        both.execute_command("ASTERIAS.REQUEST", "client", 1).incr("sold")
        return both.execute(raise_on_error=False)[1]

    expect(has_code(request(), "OOM"), "INCR in a full keyspace")
    keyspace(node, "create", "cart", "--move")
    equal(client.dbsize(), 201)
    keyspace(node, "drop", "cart", "--force")
    client.flushall()
    equal(request(), 1, "the same request with room")


def main():
    claims = Claims()
    # On a busy machine, its largest commands may take longer than the usual limit.
    with Cluster(options=["--command-timeout", "50s"]) as cluster:
        claims.run([long_commands, shrinking, exact_size, full_default], cluster)
    claims.end()


if __name__ == "__main__":
    main()
