"""Checks that the cost of a command follows what lives, and not what was deleted before."""
import argparse
import functools

import pytest
from _tap import equal
from soak.claims import Claims
from soak.churn import SECONDS, Churn, age
from soak.nodes import new_cluster
from soak.rounds import Rounds, send, terms

# One step of each type; its first command also fills the collection. {key} keeps {size} elements,
# from {old} to {new}. {brief} grows to that size, is left alone then, and expires.
STEPS = {
    "strings": """SET {key}:{new} {value}; DEL {key}:{old}; SET {key}:{middle} {value}; INCR {key}
        SET {brief}:{new} {value} PX 1000; GET {key}:{new}; GET {key}:{oldest}; GET {key}:{old}""",
    "hashes": """HSET {key} {new} {value}; HDEL {key} {old}; HSET {key} {middle} {value}
        HINCRBY {key} count 1; HSET {key} t{new} 1; HPEXPIRE {key} 100 FIELDS 1 t{new}
        HMGET {key} {oldest} {new}; HSCAN {key} 0 COUNT 10; HRANDFIELD {key}
        HSET {brief} {new} {value}; PEXPIRE {brief} 2000""",
    "lists": """RPUSH {key} {value}; LPOP {key}; LPUSH {key} {value}; RPOP {key}
        LSET {key} 10 {value}; RPUSH {key} {value}; LTRIM {key} -{size} -1
        LRANGE {key} 0 9; LRANGE {key} -10 -1; RPUSH {brief} {value}; PEXPIRE {brief} 2000""",
    "sets": """SADD {key} m{new}; SPOP {key}; SADD {key} a{new} z{new}; SREM {key} a{new} z{new}
        SISMEMBER {key} m{new}; SSCAN {key} 0 COUNT 10; SRANDMEMBER {key}
        SADD {brief} m{new}; PEXPIRE {brief} 2000""",
    "sorted sets": """ZADD {key} {new} m{new}; ZPOPMIN {key}; ZINCRBY {key} 1 m{new}
        ZADD {key} {new} best; ZINCRBY {key} 2 best; ZADD {key} +inf t{new}; ZPOPMAX {key}
        ZADD {key} {old} t{new}; ZREMRANGEBYRANK {key} 0 -{beyond}
        ZRANGE {key} 0 9; ZREVRANGE {key} 0 9; ZADD {brief} {new} m{new}; PEXPIRE {brief} 2000""",
    "streams": """XADD {key} MAXLEN {size} {new} job {value}
        XREADGROUP GROUP g c{turn} COUNT 1 STREAMS {key} >; XAUTOCLAIM {key} g other 0 0 COUNT 1
        XACK {key} g {middle}; XDEL {key} {middle}-{turn}; XPENDING {key} g; XPENDING {key} g - + 10
        XRANGE {key} - + COUNT 10; XREVRANGE {key} + - COUNT 10; XREAD STREAMS {key} {new}
        XADD {brief} MAXLEN ~ 10 * job {value}; PEXPIRE {brief} 2000""",
}


@pytest.mark.soak("leaderboard")
def test_leaderboard(claims: Claims, chosen: argparse.Namespace) -> None:
    """Pipelined ZINCRBY and ZREVRANGE on 500 members cause no error or election (5 min)."""
    with new_cluster(chosen) as cluster:
        members = " ".join(f"{n} {n}" for n in range(1, 501))
        equal(send(cluster.nodes[0], [f"ZADD z {members}"], True), [], "ZADD")
        before = terms(cluster)
        pipe = functools.partial(send, cluster.nodes[0], pipelined=True)
        rounds = Rounds(pipe, chosen.seconds or SECONDS)
        while rounds.elapsed() < rounds.seconds:
            rounds.send(1000 * ["ZINCRBY z 1 500", "ZREVRANGE z 0 9"])
        rounds.report("leaderboard")
        with claims.claim("leaderboard: no command fails"):
            rounds.expect_no_error()
        with claims.claim("leaderboard: there is no election"):
            equal(terms(cluster) - before, 0, "new terms")


@pytest.mark.soak("ageing")
def test_ageing(claims: Claims, chosen: argparse.Namespace) -> None:
    """Under steady churn on every type, cost, disk and memory do not grow (5 min)."""
    churns = [Churn(*kind, pipelined) for kind in STEPS.items() for pipelined in (True, False)]
    with new_cluster(chosen) as cluster:
        age(claims, cluster, "default", churns, chosen.rate / len(STEPS), chosen.seconds or SECONDS)
