#!/usr/bin/python3
"""Data directories of released versions open with this program: every key, value, deadline and
database is there, a numbered request is not done twice, and keys whose deadline passes are deleted
although no client reads them.

    compat_data.py                          every archive in tests/released
    compat_data.py write ARCHIVE.tar.xz     makes one with the program at hand ($ASTERIAS)
"""
import os
import sys
import time

from _backup import done, http, resp
from _cluster import Cluster
from _released import (
    Released,
    archives,
    ask_all,
    clusters_in,
    content,
    content_at,
    differences,
    pack,
    unpack_backups,
)
from _resp import Error
from _tap import Claims, equal, expect, poll

DEADLINE = 4_102_444_800_000  # 2100-01-01, in Unix milliseconds
YEAR = 365 * 24 * 3_600_000
REQUEST = ("ASTERIAS.REQUEST", "client-a", "7", "INCR", "once")


def expect_same(cluster, wanted):
    for node in cluster.nodes:
        wrong = differences(node, wanted)
        expect(not wrong, f"{node}: {len(wrong)} differences: {'; '.join(wrong[:5])}")


def expired(cluster):
    """How many keys the nodes have deleted because of their deadline since they started."""
    return sum(node.metric("asterias_expired_keys_total") for node in cluster.nodes)


def finalize(node):
    with node.resp_client() as client:
        client.call("SELECT", 11)
        (refused,) = ask_all(client, [("SADD", "new", "member")])
        expect("asterias upgrade finalize" in str(refused), f"before: {refused}")
        done("upgrade", "finalize", "--node", "%s:%d" % node.http)
        poll(lambda: ask_all(client, [("SADD", "new", "member")]) == [1], 10, "a new set")


def restored_anew(backups, wanted):
    with Cluster(nodes=1) as new:
        done("restore", *backups, *resp(new))
        expect_same(new, wanted)
        with new.nodes[0].resp_client() as client:
            equal(client.call(*REQUEST), 1, "the reply to a numbered request")


def keeps_its_abilities(cluster, backups, wanted):
    """The release had finalized this cluster, so none of this waits for the next finalize."""
    expect("30min" in str(done("config", "list", *http(cluster))), "the stored setting is gone")
    done("config", "set", "replace-after", "1h", *http(cluster))
    keyspaces = done("keyspace", "list", *http(cluster))["keyspaces"]
    equal([keyspace["name"] for keyspace in keyspaces if keyspace["evict"]], ["cache"], "caches")
    done("keyspace", "set", "cache", "--bytes-max", "1GiB", "--evict", *http(cluster))
    done("restore", *backups, "--keyspace", "cart", "--as", "beside", *resp(cluster))
    with cluster.nodes[0].resp_client() as client:
        equal(client.call("SADD", "beside:set-3000", "new"), 1)
        equal(client.call("SCARD", "beside:set-3000"), 3001)
    done("keyspace", "drop", "beside", "--force", *http(cluster))
    node = cluster.add_node()
    expect_same(cluster, wanted)
    done("node", "remove", node.index + 1, *http(cluster))
    cluster.nodes.pop().kill()
    equal(done("upgrade", *http(cluster))["level"], 2, "level")
    expect(done("upgrade", "finalize", *http(cluster))["finalized"], "it is not finalized")
    expect_same(cluster, wanted)


def check(claims, archive, name):
    wanted = content(archive, name)
    about = f"{archive.name}, {name}"
    deadlines = [at for keys in wanted.values() for _, at in keys.values() if at]
    with Released(archive, name) as cluster:
        with claims.claim(f"{about}: every key, value, deadline and database is there"):
            expect_same(cluster, wanted)
        with claims.claim(f"{about}: a numbered request is not done twice"):
            for node in cluster.nodes:
                with node.resp_client() as client:
                    equal(client.call(*REQUEST), 1, f"the reply of {node}")
        if archive.name.startswith("a61f4af"):
            with claims.claim(f"{about}: new types are stored after asterias upgrade finalize"):
                finalize(cluster.nodes[-1])
        if backups := unpack_backups(archive, cluster.directory):
            with claims.claim(f"{about}: its encrypted backup is restored into a new cluster"):
                restored_anew(backups, wanted)
            with claims.claim(f"{about}: it restores, grows and stores sets before a finalize"):
                keeps_its_abilities(cluster, backups, wanted)
        for at in sorted(
            {DEADLINE + (deadline - DEADLINE) // YEAR * YEAR for deadline in deadlines}
        ):
            now = at + YEAR // 2
            passed = sum(1 for deadline in deadlines if deadline <= now)
            with claims.claim(f"{about}: {passed} keys are deleted after their deadline, unread"):
                cluster.clock.set(now / 1000)
                poll(lambda: expired(cluster) >= passed, 120, f"{passed} keys deleted")
                expect_same(cluster, content_at(wanted, now))
                equal(expired(cluster), passed, "deleted keys")
        cluster.expect_alive()
        if claims.failed:
            raise SystemExit(1)  # keeps the data


# ------------------------------------------------------------------------------------------- write


def lives(part):
    """Commands that give keys deadlines and take them away, and what is there afterwards."""
    late = DEADLINE + YEAR
    commands, left = [], {}

    def add(key, deadline, *steps):
        value = f"value of {key} ".encode() * 3
        for step in steps:
            commands.append(tuple(value if word is None else word for word in step))
        if deadline != 0:
            left[key.encode()] = (value, deadline)

    for i in range(part, 3000, 2):
        key = f"plain:{i}"
        add(key, None, ("SET", key, None))
        key = f"gone:{i}"
        add(key, DEADLINE + i, ("SET", key, None, "PXAT", DEADLINE + i))
        if i % 10 > 1:
            continue
        key = f"written-again:{i}"
        add(key, None, ("SET", key, "first", "PXAT", DEADLINE + i), ("SET", key, None))
        key = f"persisted:{i}"
        add(key, None, ("SET", key, None, "PXAT", DEADLINE + i), ("PERSIST", key))
        key = f"prolonged:{i}"
        add(key, late, ("SET", key, None, "PXAT", DEADLINE + i), ("PEXPIREAT", key, late))
        key = f"shortened:{i}"
        sooner = DEADLINE + i
        add(key, sooner, ("SET", key, None, "PXAT", late), ("PEXPIREAT", key, sooner))
        key = f"deleted:{i}"
        add(key, 0, ("SET", key, None, "PXAT", DEADLINE + i), ("DEL", key))
    return commands, left


def collections(part):
    """The same for each type, small and large, and for a long string."""
    commands, left = [], {}
    for size in (5, 3500):
        names = [b"element %04d" % i for i in range(size)]
        never = DEADLINE + 50 * YEAR
        fields = [(name, b"v", never if i < 3 else -1) for i, name in enumerate(names)]
        scores = [(b"%d" % i, name) for i, name in enumerate(names)]
        for verb, words, elements in (
            ("HSET", [word for field in fields for word in field[:2]], fields),
            ("RPUSH", names, names),
            ("SADD", names, names),
            ("ZADD", sum(scores, ()), [word for pair in scores for word in pair[::-1]]),
            ("SET", [repr(names)], names),
        ):
            key = f"{verb}:{size}:{part}"
            commands += [(verb, key, *words), ("PEXPIREAT", key, DEADLINE + part * YEAR)]
            left[key.encode()] = (repr(elements).encode(), DEADLINE + part * YEAR)
        commands.append(("HPEXPIREAT", f"HSET:{size}:{part}", never, "FIELDS", 3, *names[:3]))
    return commands, left


def write(archive):
    """Half of the keys before a restart, half of them before kill -9."""
    listed = {0: {b"once": (b"1", None)}, 5: {}}
    cluster = Cluster(nodes=1)
    (node,) = cluster.nodes
    node.data = f"{cluster.directory}/deadlines/node-1"
    os.makedirs(node.data)
    with cluster:
        for part in (0, 1):
            for database, keys in listed.items():
                commands, left = (collections if database else lives)(part)
                with node.resp_client(60) as client:
                    client.call("SELECT", database)
                    for command, reply in zip(commands, ask_all(client, commands)):
                        expect(not isinstance(reply, Error), f"{command[:2]}: {reply}")
                keys.update(left)
            if part == 0:
                done("config", "set", "replace-after", "1h", "--node", "%s:%d" % node.http)
                equal(node.terminate(), 0, "exit code")
                node.options = ["--shards", "2", "--zone", "a"]
                node.start()
                cluster.wait_ready()
        with node.resp_client() as client:
            equal(client.call(*REQUEST), 1)
        wrong = differences(node, listed)
        expect(not wrong, f"not as written: {wrong[:5]}")
        node.kill()
        pack(archive, cluster.directory, "deadlines", listed)


def main():
    if sys.argv[1:2] == ["write"]:
        return write(sys.argv[2])
    claims = Claims()
    begin = time.monotonic()
    for archive in archives():
        for name in clusters_in(archive):
            check(claims, archive, name)
    print(f"  {time.monotonic() - begin:.0f} s")
    claims.end()


if __name__ == "__main__":
    main()
