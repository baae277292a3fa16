"""Compares the commands of Redis 7.2 to 8.8 with Redis 8.8 from conda-forge, and moves their data
to that server and back. The drawn commands leave out what docs/reference/redis.md lists as
differences."""
import pathlib
import random
import subprocess
from collections.abc import Iterator
from typing import Any

import pytest
from _background import Child
from _cluster import ASTERIAS, Cluster
from _rdb import redis
from _redis_8_replies import WAYS, check_replies
from _resp import Error, Resp, attempt, send
from _tap import poll
from conda import installed_prefix

pytestmark = pytest.mark.soak("redis8", shows="the commands and files of Redis 8.8 are the same")

Address = tuple[str, int]
Words = list[str]

# `a/b/-` is one of these words, or nothing for `-`, and `:` joins words. Capitals are drawn.
LINES = """
    set K V ifeq:V/ifne:V/ifdeq:DIGEST/ifdne:DIGEST/nx/- get/- pxat:FAR/keepttl/-
    delex K ifeq:V/ifne:V/ifdeq:DIGEST/ifdne:DIGEST/-; digest K; pexpiretime K; get K
    msetex 2 K V K V nx/xx/- pxat:FAR/keepttl/-; bitop diff/diff1/andor/one K K K K/-
    increx K byint:N/byfloat:N/byfloat:0.5/- lbound:N/- ubound:N/- saturate/- DATED
    zadd Z N V; zrem Z V; zrank Z V withscore; zrevrank Z V withscore
    zunion/zinter 2 Z Z weights:N:N/- aggregate count withscores
    hsetex H fnx/fxx/- pxat:FAR/keepttl/- fields 1 V V; hgetdel H fields 1 V
    hgetex H persist/pxat:FAR fields 1 V; hpexpiretime H fields 2 V V
    xadd S NEW f v; xadd S NEW f v; xadd S NEW f v; xadd S RULE maxlen:30/minid:ID NEW f v
    xtrim S maxlen:20/minid:ID RULE; xdelex S RULE ids 2 ID ID; xackdel S G RULE ids 2 ID ID
    xgroup create S G 0 mkstream; xgroup delconsumer S G C; xack S G ID ID; xread streams S +
    xreadgroup group G C count:1/count:3/- claim:3600000/- streams S >
    xreadgroup group G C count:2 claim:3600000 streams S >
    xnack S G silent/fail/fatal ids 2 ID ID retrycount:2/-/- force/-/-
    xclaim S G C 0/3600000 ID justid/-; xautoclaim S G C 3600000 0 count 2 justid/-
    xpending S G idle:3600000/- - + 99; xrange S - +
"""
KEYS = ["a", "b", "c", "z1", "z2", "h", "s"]


class Draw:
    def __init__(self, seed: int) -> None:
        self.prng, self.last = random.Random(seed), 0
        self.lines = [line for line in LINES.replace("\n", ";").split(";") if line.strip()]

    def expand(self, word: str) -> Words:
        self.last += word == "NEW"
        choices = {
            "K": "a b c",
            "Z": "z1 z2",
            "H": "h",
            "S": "s",
            "G": "g h",
            "C": "ann bob",
            "V": "v 1 2 -7",
            "N": "-9 -1 0 1 2 8",
            "FAR": "4000000000000 5000000000000",
            "DATED": "pxat:4000000000000 pxat:5000000000000:enx persist",
            "DIGEST": "f7042be43fb80714 0000000000000000",
            "RULE": "keepref delref acked acked",
            "NEW": str(self.last),
            "ID": str(max(self.last - int(self.prng.expovariate(1 / 8)), 1)),
        }
        return self.prng.choice(choices.get(word, word).split()).split(":")

    def command(self) -> Words:
        chosen = []
        for word in self.prng.choice(self.lines).split():
            one = self.prng.choice(word.split("/"))
            chosen += [] if one == "-" and word != "-" else one.split(":")
        return [part for word in chosen for part in self.expand(word)]


def timeless(words: Words, reply: Any) -> Any:
    """Without idle times, except for the -1 of a returned entry, and with one form of zero."""
    if isinstance(reply, Error):
        return str(reply)
    if words[0] == "xpending":
        return [[entry, owner, min(idle, 0), count] for entry, owner, idle, count in reply]
    if words[0] == "xreadgroup" and reply:
        return [entry[:2] + entry[3:] for entry in reply[0][1]]
    if words[0] in ("zunion", "zinter"):
        return [b"0" if item == b"-0" else item for item in reply]
    return reply


def content(address: Address) -> list[Any]:
    reads = [[name, key] for key in KEYS[:3] for name in ("get", "pexpiretime")]
    reads += [["zrange", key, "0", "-1", "withscores"] for key in KEYS[3:5]]
    reads += [[name, "h", "fields", "3", "v", "1", "2"] for name in ("hgetex", "hpexpiretime")]
    reads += [["xrange", "s", "-", "+"], ["xrange", "once", "-", "+"]]
    replies = [timeless(words, reply) for words, reply in zip(reads, send(address, reads))]
    pending = send(address, [["xpending", "s", group, "-", "+", "9999"] for group in "gh"])
    return replies + [[row[:2] + row[3:] for row in rows] for rows in pending]


@pytest.fixture(scope="module")
def programs() -> pathlib.Path:
    return installed_prefix("redis8", "redis-server=8.8", "redis-server") / "bin"


@pytest.fixture
def peer(programs: pathlib.Path, tmp_path: pathlib.Path) -> Iterator[Address]:
    with redis(tmp_path / "peer.rdb", programs / "redis-server") as address:
        yield address


@pytest.mark.parametrize("way", WAYS)
def test_the_recorded_replies_are_those_of_redis(peer: Address, way: str) -> None:
    with Resp(peer) as client:
        check_replies(client, way)


def test_random_commands_have_the_same_replies_and_redis_loads_their_result(
    cluster: Cluster,
    peer: Address,
    programs: pathlib.Path,
    tmp_path: pathlib.Path,
    seed: int,
    commands: int = 30_000,
) -> None:
    cluster.divide(4)
    draw, node = Draw(seed), cluster.nodes[0]
    with node.resp_client() as ours, Resp(peer) as theirs:
        for number in range(commands):
            words = draw.command()
            found, wanted = (timeless(words, attempt(one, *words)) for one in (ours, theirs))
            assert found == wanted, (number, words)
    file = tmp_path / "ours.rdb"
    download = [str(programs / "redis-cli"), "-p", str(node.resp[1]), "--rdb", str(file)]
    subprocess.run(download, check=True)
    subprocess.run([programs / "redis-check-rdb", file], check=True)
    with redis(file, programs / "redis-server") as loaded:
        assert content(loaded) == content(peer)


def test_an_import_follows_the_commands_of_redis(
    cluster: Cluster, peer: Address, seed: int, commands: int = 10_000
) -> None:
    draw, node = Draw(seed), cluster.nodes[0]
    send(peer, [["config", "set", "repl-diskless-sync-delay", "0"]])
    send(peer, [draw.command() for _ in range(commands // 10)])
    source, target = "redis://{}:{}".format(*peer), "{}:{}".format(*node.resp)
    with Child([ASTERIAS, "import", source, "--follow", "--node", target]):
        poll(lambda: send(node.resp, [["exists", "s"]]) == [1], 60, "the snapshot")
        repeated = 2 * [["xadd", "once", "idmp", "producer", "message", "*", "f", "v"]]
        send(peer, [*(draw.command() for _ in range(commands)), *repeated, ["set", "end", "1"]])
        poll(lambda: send(node.resp, [["exists", "end"]]) == [1], 120, "the last write")
        assert content(node.resp) == content(peer)
