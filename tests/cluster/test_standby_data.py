"""What a standby site has of its primary's data: whole transactions, changing keyspaces, and rings.
The long checks promote during a move or without a node, and copy again after a gap."""
import os
import random

import pytest
from _background import beside, counts_until
from _cli import REFUSED
from _cluster import PATIENT, run
from _resp import Error, send
from _sites import Standby, await_copy, site
from _tap import PATIENCE, poll

OPTIONS = ("--moment-interval", "50ms", *PATIENT)
ACCOUNTS = [f"{keyspace}:{number}" for keyspace in ("north", "south") for number in range(3)]
PASSING = (OSError, Error)


def start_standby(start_cluster, primary, options=OPTIONS, **arguments):
    token = site(primary, "invite")["token"]
    standby = start_cluster(Standby(token, options=options, **arguments))
    await_copy(standby)
    return standby


def catch_up(primary, standby):
    mark = primary.running()[0].call("INCR", "mark")
    there = standby.running()[0]
    poll(
        lambda: int(there.call("GET", "mark") or 0) == mark, PATIENCE, "the mark", ignoring=PASSING
    )


def content(node):
    """Returns all keys with their values."""
    keys = sorted(node.call("KEYS", "*"))
    return dict(zip(keys, send(node.resp, [("DUMP", key) for key in keys]), strict=True))


def total(client):
    return sum(int(value or 0) for value in client.call("MGET", *ACCOUNTS))


def transfers(node):
    """Moves money between keyspaces, and churns a list that is too large for one record."""

    def task(stop):
        with node.resp_client(PATIENCE) as client:
            client.call("RPUSH", "south:log", *range(300))
            for number in counts_until(stop):
                payer, payee = random.sample(ACCOUNTS, 2)
                for words in (["MULTI"], ["DECR", payer], ["INCR", payee]):
                    client.call(*words)
                for words in (["RPUSH", "south:log", number], ["LPOP", "south:log"], ["EXEC"]):
                    client.call(*words)

    return task


def audits(node):
    def task(stop):
        with node.resp_client(PATIENCE) as client:
            for _ in counts_until(stop):
                assert total(client) == 0
                assert client.call("LLEN", "south:log") in (0, 300)

    return task


def test_a_standby_shows_whole_transactions_while_keyspaces_change(start_cluster):
    primary = start_cluster(nodes=1, keyspaces=["north", "south"], options=OPTIONS)
    first = primary.nodes[0]
    send(first.resp, [("SET", f"{name}:k{i}", i) for name in ("south", "cart") for i in range(300)])
    standby = start_standby(start_cluster, primary, nodes=1, shards=2)
    second = standby.nodes[0]
    with beside(transfers(first), audits(second)):
        primary.divide(2, "south")
        primary.keyspace("create", "cart", "--move")
        catch_up(primary, standby)
        assert second.call("GET", "cart:k7") == b"7"
        primary.keyspace("drop", "cart", "--force")
        primary.keyspace("create", "cart")
        first.call("SET", "cart:new", "1")
    catch_up(primary, standby)
    assert content(second) == content(first)
    assert second.call("DBSIZE") == first.call("DBSIZE")


def test_a_switch_and_back_keeps_rings_and_copies_nothing_again(start_cluster):
    primary = start_cluster(nodes=1, options=OPTIONS)
    primary.keyspace("create", "likes", "--mode", "ap")
    standby = start_standby(start_cluster, primary, nodes=1)
    for number in range(2):
        old, new = primary.nodes[0], standby.nodes[0]
        old.call("SADD", "likes:post", number)
        old.call("HSET", f"hash{number}", *range(600))
        copies = old.metric("asterias_standby_copies_total")
        site(standby, "promote")
        primary, standby = standby, primary
        assert new.call("SCARD", "likes:post") == number + 1
        catch_up(primary, standby)
        assert old.metric("asterias_standby_copies_total") == copies
        assert [old.call("HLEN", f"hash{n}") for n in range(number + 1)] == [300] * (number + 1)


@pytest.mark.soak("standby", shows="a move goes on after a forced promotion in its middle")
def test_a_move_goes_on_after_a_forced_promotion(start_cluster):
    primary = start_cluster(nodes=1, keyspaces=["north", "south"], options=OPTIONS)
    first = primary.nodes[0]
    keys = [f"south:k{i:06}" for i in range(200_000)]
    for at in range(0, len(keys), 1000):
        first.call("MSET", *(word for key in keys[at : at + 1000] for word in (key, key)))
    standby = start_standby(start_cluster, primary, nodes=1)
    second = standby.nodes[0]
    with beside(transfers(first), audits(second)):
        order = ("keyspace", "set", "south", "--partitions", 4, "--timeout", 1)
        run(*order, "--node-address", "{}:{}".format(*first.http))  # the move outlasts the command
        poll(
            lambda: first.metric("asterias_keyspace_moved_bytes_total") > 200_000,
            PATIENCE,
            "the move",
        )
    first.call("DEL", *keys[:1000])  # the new partitions have these keys already
    catch_up(primary, standby)
    first.kill()
    site(standby, "promote", "--force", "--yes")
    standby.divide(4, "south")
    assert second.metric("asterias_keyspace_moved_bytes_total") > 0
    assert second.call("EXISTS", *keys[:1000]) == 0
    for at in range(1000, len(keys), 1000):
        assert second.call("EXISTS", *keys[at : at + 1000]) == 1000
    with second.resp_client() as client:
        assert total(client) == 0 and client.call("LLEN", "south:log") == 300


@pytest.mark.soak("standby", shows="a standby follows, and is promoted, while one node is down")
def test_a_standby_does_without_one_node_in_the_modes_sync_and_ap(start_cluster):
    primary = start_cluster(options=OPTIONS)
    primary.keyspace("create", "likes", "--mode", "ap")
    primary.keyspace("create", "books", "--mode", "sync")
    standby = start_standby(start_cluster, primary)
    first, second, late = primary.nodes[0], standby.nodes[0], standby.nodes[2]
    late.kill()
    first.call("SET", "books:1", "paid")
    first.call("SADD", "likes:post", "ann")
    catch_up(primary, standby)
    assert second.call("GET", "books:1") == b"paid"
    poll(lambda: second.call("SCARD", "likes:post") == 1, PATIENCE, "the ring", ignoring=PASSING)
    assert "node 3" in site(standby, "promote", code=REFUSED)["error"]
    for node in primary.nodes:
        node.kill()
    site(standby, "promote", "--force", "--yes")
    standby.revive(late)

    def is_written_to_all_copies():
        words = (("ASTERIAS.CONSISTENCY", "w=3,strict"), ("SADD", "likes:post", "bob"))
        return not any(isinstance(reply, Error) for reply in send(late.resp, words))

    poll(is_written_to_all_copies, PATIENCE, "the late copy")
    assert late.call("SCARD", "likes:post") == 2


@pytest.mark.soak("standby", shows="a standby copies a group again after a gap in the stream")
def test_a_standby_that_was_away_too_long_copies_again(start_cluster):
    small = (*OPTIONS, "--stream-retained-bytes-max", "1MiB", "--log-retained-bytes-max", "1MiB")
    primary = start_cluster(nodes=1, keyspaces=["north", "south"], options=small)
    first = primary.nodes[0]
    first.call("HSET", "hash", *range(600))
    first.call("SET", "gone", "1")
    standby = start_standby(start_cluster, primary, nodes=1)
    second = standby.nodes[0]
    second.kill()
    first.call("HDEL", "hash", 0)
    first.call("DEL", "gone")
    for number in range(3000):
        first.call("SET", f"large{number % 100}", os.urandom(200_000))
    standby.revive(second)
    with beside(transfers(first), audits(second)):
        catch_up(primary, standby)
    catch_up(primary, standby)
    assert second.metric("asterias_standby_copies_total") > 0
    assert content(second) == content(first)
