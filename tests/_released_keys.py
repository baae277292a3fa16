"""Keys of every type, with deadlines. This stores them with $ASTERIAS, for tests/released:

    /usr/bin/python3 tests/_released_keys.py ARCHIVE.tar.xz
"""
import os
import sys

from _cli import told
from _cluster import Cluster
from _released import ask_all, differences, pack
from _resp import Error
from _tap import PATIENCE

DEADLINE = 4_102_444_800_000  # 2100-01-01, in Unix milliseconds
YEAR = 365 * 24 * 3_600_000
REQUEST = ("ASTERIAS.REQUEST", "client-a", "7", "INCR", "once")


def expired(cluster):
    """Counts the keys that the nodes have deleted at their deadline since they started."""
    return sum(node.metric("asterias_expired_keys_total") for node in cluster.nodes)


def strings(part):
    """Returns commands that set, change and remove deadlines, and the keys that they leave."""
    commands, left = [], {}
    for i in range(part, 3000, 2):
        soon, late = DEADLINE + i, DEADLINE + YEAR
        # Each kind of key has a first deadline, a later command, and a final deadline.
        kinds = {"plain": (None, [], None), "gone": (soon, [], soon)}
        if i % 10 < 2:
            kinds["written-again"] = soon, ["SET", f"value of written-again:{i} " * 3], None
            kinds["persisted"] = soon, ["PERSIST"], None
            kinds["prolonged"] = soon, ["PEXPIREAT", late], late
            kinds["shortened"] = late, ["PEXPIREAT", soon], soon
            kinds["deleted"] = soon, ["DEL"], None
        for kind, (first, later, final) in kinds.items():
            key = f"{kind}:{i}".encode()
            value = b"value of %s " % key * 3
            initial = "first" if kind == "written-again" else value
            commands.append(("SET", key, initial, *(["PXAT", first] if first else [])))
            if later:
                commands.append((later[0], key, *later[1:]))
            if kind != "deleted":
                left[key] = (value, final)
    return commands, left


def collections(part):
    """Like `strings`, for a small and a large value of each type, and for a long string."""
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
    """Writes half of the keys before a restart, and the other half before a kill -9."""
    listed = {0: {b"once": (b"1", None)}, 5: {}}
    cluster = Cluster(nodes=1)
    (node,) = cluster.nodes
    node.data = f"{cluster.directory}/deadlines/node-1"
    os.makedirs(node.data)
    with cluster:
        for part in (0, 1):
            for database, keys in listed.items():
                commands, left = (collections if database else strings)(part)
                with node.resp_client(PATIENCE) as client:
                    replies = ask_all(client, [("SELECT", database), *commands])
                assert not [reply for reply in replies if isinstance(reply, Error)]
                keys.update(left)
            if part == 0:
                told(node, "config", "set", "replace-after", "1h")
                assert node.terminate() == 0
                node.options = ["--shards", "2", "--zone", "a"]
                cluster.revive(node)
        assert node.call(*REQUEST) == 1
        assert differences(node, listed) == []
        node.kill()
        pack(archive, cluster.directory, "deadlines", listed)


if __name__ == "__main__":
    write(sys.argv[1])
