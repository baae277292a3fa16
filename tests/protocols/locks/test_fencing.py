"""Once a holder has used its token in a group, no earlier holder changes anything there."""
import pytest
from _cluster import kill_together, run
from _http import Http
from _locks import asterias, code_of, lease, next_token, surely
from _released import FOLDER, Released
from _resp import encode
from _tap import poll


def fenced(node, token, *words):
    return code_of(surely(node, "ASTERIAS.FENCE", "job", token, *words))


def transaction(node, token, *commands):
    with node.resp_client(30) as client:
        words = [["MULTI"], ["ASTERIAS.FENCE", "job", token], *commands, ["EXEC"]]
        client.send(b"".join(encode(*one) for one in words))
        return code_of([client.reply() for _ in words][-1])


@pytest.mark.cluster(nodes=1, keyspaces=["cart"])
def test_every_way_to_a_key_refuses_an_earlier_token(cluster):
    node = cluster.nodes[0]
    old, new = next_token(node, "job"), next_token(node, "job")
    assert fenced(node, old, "SET", "k", "old") == "OK"
    assert fenced(node, new, "GET", "k") == b"old"  # a read is a use, too
    for words in (
        ["SET", "other", 1],
        ["BLPOP", "list", 0],
        ["EVAL", "return redis.call('set', 'k', 1)", 0],
        ["MSET", "k", 1, "cart:k", 1],
        ["RENAME", "k", "cart:k"],
    ):
        assert fenced(node, old, *words) == "FENCED", words
    numbered = ["ASTERIAS.REQUEST", "me", 1, "ASTERIAS.FENCE", "job", old, "DEL", "k"]
    assert code_of(surely(node, *numbered)) == "FENCED"
    assert transaction(node, old, ["SET", "cart:k", 1], ["SET", "k", 1]) == "FENCED"
    header = f"job {old.decode()}"
    Http(node).ask("PUT", "/v1/kv/k", "1", asterias_fence=header).refused(409, "FENCED")
    Http(node).command("FLUSHALL", asterias_fence=header).refused(400, "name their keys")
    Http(node).command("GET", "k", asterias_fence="job 7").refused(400, "26 digits")
    assert surely(node, "MGET", "k", "cart:k") == [b"old", None]

    assert surely(node, "ASTERIAS.FENCE", "another", old, "DEL", "k") == 1
    assert transaction(node, new, ["SET", "k", 2], ["RENAME", "k", "cart:k"]) == 3 * ["OK"]
    surely(node, "FLUSHALL")
    node.kill()
    node.start()
    cluster.wait_ready()
    assert [fenced(node, old, "SET", key, 1) for key in ("k", "cart:k")] == 2 * ["FENCED"]


@pytest.mark.cluster(nodes=1)
def test_marks_follow_the_keys_over_a_split_a_merge_and_a_move(cluster):
    node = cluster.nodes[0]
    first, second, third = (next_token(node, "job") for _ in range(3))
    assert fenced(node, second, "SET", "a", 1) == "OK"
    cluster.divide(4)
    assert {fenced(node, first, "SET", key, 1) for key in "abcdefgh"} == {"FENCED"}
    assert fenced(node, third, "SET", "b", 1) == "OK"  # the first partition
    assert fenced(node, second, "SET", "a", 2) == "OK"  # the last one
    cluster.divide(1)
    assert fenced(node, second, "SET", "a", 3) == "FENCED"
    asterias(node, "keyspace", "create", "cart")
    assert fenced(node, second, "SET", "cart:a", 1) == "FENCED"
    assert fenced(node, third, "SET", "cart:a", 1) == "OK"


def assert_all_has_ended(node, holder, token):
    assert fenced(node, token, "SET", "k", "old") == "FENCED"
    poll(lambda: code_of(surely(node, "LEASE.RENEW", holder)) == "NOLEASE", 60, "the lease ends")
    later = next_token(node, "job")
    assert later > token and fenced(node, later, "SET", "k", "new") == "OK"


@pytest.mark.cluster(nodes=1)
def test_a_restore_ends_all_leases_and_tokens(cluster, start_cluster, tmp_path):
    node = cluster.nodes[0]
    holder = lease(node)
    surely(node, "SET", "k", "saved")
    asterias(node, "backup", tmp_path / "b")
    token = surely(node, "LOCK.ACQUIRE", "job", holder)
    asterias(node, "restore", tmp_path / "b", "--keyspace", "default", "--as", "copy")
    assert fenced(node, token, "DEL", "k") == 1  # a copy beside it takes nothing back
    asterias(node, "keyspace", "drop", "copy", "--force")
    for target in (node, start_cluster(nodes=1).nodes[0]):
        asterias(target, "restore", tmp_path / "b")
        assert surely(target, "GET", "k") == b"saved"
        assert_all_has_ended(target, holder, token)


def test_a_recovery_ends_all_leases_and_tokens(cluster):
    *lost, survivor = cluster.nodes
    holder = lease(survivor)
    token = surely(survivor, "LOCK.ACQUIRE", "job", holder)
    poll(lambda: len(survivor.status()["groups"]) == 3, 60, "it has a copy of the locks")
    kill_together(lost)
    words = ["recover", "--stopped", "1,2", "--node", "%s:%d" % survivor.http]
    poll(lambda: run(*words).returncode == 0, 60, "the recovery")
    assert_all_has_ended(survivor, holder, token)


@pytest.mark.cluster(nodes=1)
def test_locks_that_are_dropped_come_back_with_higher_tokens(cluster):
    node = cluster.nodes[0]
    holder = lease(node)
    token = surely(node, "LOCK.ACQUIRE", "job", holder)
    with pytest.raises(AssertionError, match="--force"):
        asterias(node, "keyspace", "drop", "@locks")
    assert surely(node, "LOCK.TOKEN", "job", holder) == token
    asterias(node, "keyspace", "drop", "@locks", "--force")
    lease(node)
    assert_all_has_ended(node, holder, token)


def test_nothing_of_locks_is_stored_before_the_upgrade_is_finalized():
    with Released(FOLDER / "a61f4af.tar.xz", "one") as cluster:
        node = cluster.nodes[0]
        for words in (["LEASE.GRANT", 1000], ["ASTERIAS.FENCE", "job", 26 * "1", "SET", "k", 1]):
            assert "upgrade finalize" in str(surely(node, *words))
        asterias(node, "upgrade", "finalize")
        assert fenced(node, next_token(node, "job"), "SET", "k", 1) == "OK"
