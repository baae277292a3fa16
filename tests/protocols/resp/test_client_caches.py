"""CLIENT TRACKING and keyspace notifications, across nodes."""
import threading

import pytest
import redis
from _cluster import run
from _redis_server import redis_server
from _resp import Resp, encode
from _tap import PATIENCE, poll


class Resp3(Resp):
    """Returns a push as a tuple, and a map as a list."""

    def __init__(self, node, *tracking):
        super().__init__(node.resp, 30)
        self.call("HELLO", 3)
        assert self.call("CLIENT", "TRACKING", "ON", *tracking) == "OK"

    def reply(self):
        while not self.unread:
            self._more()
        kind = self.unread[:1]
        if kind not in b"_>%":
            return super().reply()
        count = int(self._line()[1:] or 0) * (2 if kind == b"%" else 1)
        items = [self.reply() for _ in range(count)]
        return None if kind == b"_" else tuple(items) if kind == b">" else items


def test_a_cache_that_obeys_invalidations_ends_up_right(cluster):
    """Pipelined reads race with the writes of another node. An invalidation that overtook the reply
    that it concerns would leave an old value in the cache for good."""
    keys, cache = [b"a", b"b", b"c"], {}

    def write():
        with cluster.leader().resp_client() as client:
            for i in range(600):
                client.call("SET", keys[i % 3], i)

    with Resp3(cluster.followers()[0]) as reader:
        writer = threading.Thread(target=write)
        writer.start()
        asked = []
        while cache != {b"a": b"597", b"b": b"598", b"c": b"599"}:
            for key in set(keys) - set(cache) - set(asked):
                reader.send(encode("GET", key))
                asked.append(key)
            reply = reader.reply()
            if isinstance(reply, tuple):
                cache.pop(reply[1][0], None)
            else:
                cache[asked.pop(0)] = reply
        writer.join()


def test_a_cache_drops_everything_when_its_node_loses_the_leader(cluster):
    with Resp3(cluster.followers()[0], "BCAST", "PREFIX", "user:", "NOLOOP") as client:
        cluster.leader().kill()
        assert [client.reply(), client.reply()] == [(b"invalidate", None)] * 2
        assert client.call("SET", "user:own", 1) == "OK"
        cluster.leader().call("MSET", "user:1", 1, "cart:1", 1, "user:2", 2)
        assert client.reply() == (b"invalidate", [b"user:1", b"user:2"])


def test_a_keyspace_that_is_down_does_not_keep_a_cache_from_being_dropped(cluster):
    leader, (node, lost) = cluster.leader(), cluster.followers()
    door, number = "%s:%d" % node.http, lost.status()["node"]
    assert run("keyspace", "create", "side", "--on", number, "--node", door).returncode == 0
    cluster.wait_ready()
    with Resp3(node) as client:
        lost.kill()
        assert client.reply() == (b"invalidate", None)
        leader.kill()
        assert client.reply() == (b"invalidate", None)
        leader.start()
        assert client.reply() == (b"invalidate", None), "it may have read meanwhile"


@pytest.mark.cluster(nodes=1)
@pytest.mark.parametrize(
    "reads",
    [
        "XREAD BLOCK 1 STREAMS s 0",
        "MULTI|XLEN s|CLIENT CACHING NO|XLEN other|EXEC",
        "CLIENT CACHING NO|NOSUCH|XLEN s",
    ],
)
def test_every_way_to_read_is_tracked(node, reads):
    with Resp3(node, "OPTOUT") as client, node.resp_client() as writer:
        writer.call("XADD", "s", "*", "f", "v")
        for command in reads.split("|"):
            client.send(encode(*command.split()))
            client.reply()
        writer.call("XADD", "s", "*", "f", "v")
        assert client.reply() == (b"invalidate", [b"s"])


@pytest.mark.cluster(nodes=1)
def test_notifications_can_be_set_for_all_nodes(node):
    run("config", "set", "notify-keyspace-events", "Ex", "--node", "%s:%d" % node.http, code=0)
    with node.resp_client() as client:
        poll(
            lambda: client.call("CONFIG", "GET", "notify-*")[1] == b"xE",
            PATIENCE,
            "the node has it",
        )


COMMANDS = """
SET s 1|SET s 2 EX 100|INCR s|INCRBYFLOAT s 1.5|APPEND s 0|SETRANGE s 0 9|PERSIST s|GETEX s EX 50
GETSET s 1|SETNX s 2|SETEX t 100 v|MSET a 1 b 2|MSETNX c 1|GETDEL c|RENAME a c|COPY c d|MOVE d 1
EXPIRE b 100|EXPIRE b -1|UNLINK c absent|RPUSH l a b c d e f|LPUSHX l z|LINSERT l BEFORE a y
LSET l 0 x|LREM l 1 y|LTRIM l 0 5|BLPOP l 0|RPOPLPUSH l m|LMOVE l m LEFT RIGHT
LMPOP 2 absent l RIGHT|SORT m ALPHA STORE sorted|LPOP l 9|SORT l STORE sorted|HSET h f 1|HMSET h g 2
HSETNX h i 3|HINCRBY h f 1|HINCRBYFLOAT h f 0.5|HDEL h absent|HDEL h f g i|SADD p 1 2|SADD p 1
SMOVE p q 1|SUNIONSTORE u p q|SINTERSTORE u p q|SREM q 1|SPOP p|ZADD z 1 a 2 b 3 c 4 d 5 incr
ZADD z INCR 1 a|ZINCRBY z 1 b|ZRANGESTORE y z 0 1|ZUNIONSTORE y 1 z|ZPOPMAX z|BZPOPMIN z 0
ZMPOP 1 y MIN|ZREMRANGEBYRANK y 0 0|ZREMRANGEBYSCORE y -inf inf|ZREM z b c d|XADD t1 1 f v
XADD t1 MAXLEN 1 2 f v|XGROUP CREATE t1 g 0|XGROUP CREATECONSUMER t1 g c
XREADGROUP GROUP g c STREAMS t1 >|XACK t1 g 2|XGROUP SETID t1 g 0|XGROUP DELCONSUMER t1 g c
XGROUP DESTROY t1 g|XSETID t1 9|XDEL t1 2|SETBIT bits 1 1|BITFIELD bits SET u4 4 3
BITOP NOT not bits|PFADD hll a|GEOADD places 1 1 here
BITOP AND not absent|GEORADIUS places 50 50 1 m STORE bits
MULTI|SET x 1|DEL x|EXEC|SET e v PX 1
"""


def notifications(listening, writing):
    writer, subscriber = redis.Redis(*writing), redis.Redis(*listening).pubsub()
    redis.Redis(*listening).config_set("notify-keyspace-events", "KEA")
    subscriber.psubscribe("__key*__:*")

    def heard(seconds):
        return subscriber.get_message(ignore_subscribe_messages=True, timeout=seconds) or {}

    poll(lambda: writer.set("ready", 1) and heard(0.1), PATIENCE, "notifications come")
    writer.set("begin", 1)
    with Resp(writing) as client:
        for command in COMMANDS.strip().replace("\n", "|").split("|"):
            client.call(*command.split())
    events = []
    while events[-1:] != [(b"__keyevent@0__:expired", b"e")]:
        message = heard(20)
        events.append((message["channel"], message["data"]))
    return events[events.index((b"__keyspace@0__:begin", b"set")):]


def test_notifications_are_those_of_redis_whichever_node_writes(cluster):
    with redis_server() as address:
        wanted = notifications(address, address)
    listening, writing = cluster.followers()
    assert notifications(listening.resp, writing.resp) == wanted
