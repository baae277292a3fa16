"""Commands that look at all keys, in scripts, functions and transactions: with several keyspaces
or partitions, their answer is whole or a refusal."""
import pytest
from _locks import code_of, surely
from _resp import send
from _users import close, logged_in

pytestmark = pytest.mark.cluster(nodes=1, keyspaces=["cache"], options=["--script-timeout", "30s"])
REFUSED = "CROSSKEYSPACE"
CALL = "return redis.call(unpack(ARGV))"
LIBRARY = """#!lua name=any
redis.register_function('call', function(_, words) return redis.call(unpack(words)) end)"""


def prepare(node, *keys):
    assert surely(node, "FUNCTION", "LOAD", LIBRARY) == b"any"
    for key in keys:
        assert surely(node, "SET", key, 1) == "OK"


def answer(node, home, *words):
    """It is the same in a script, in a function, and in a transaction over groups."""
    script = ("EVAL", CALL, 1, home, *words)
    others = [("EXISTS", "cache:other"), ("EXISTS", "other")]
    replies = [surely(node, *script), surely(node, "FCALL", "call", 1, home, *words)]
    whole = send(node.resp, [("MULTI",), *others, script, ("EXEC",)])[-1]
    replies.append(whole[-1] if isinstance(whole, list) else whole)
    first, *rest = (code_of(one) for one in replies)
    assert rest == [first, first]
    return first


def expect_listed(node, home, pattern, keys):
    assert answer(node, home, "KEYS", pattern) == keys, pattern
    scanned = answer(node, home, "SCAN", 0, "MATCH", pattern)
    assert scanned == (REFUSED if keys == REFUSED else [b"0", keys]), pattern


def test_a_script_lists_keys_only_if_no_other_keyspace_can_have_one(node):
    prepare(node, "page:1", "cache:1", "cached", "default:1")
    for home, pattern, keys in [
        ("k", "page:*", [b"page:1"]),
        ("k", "p*", [b"page:1"]),
        ("k", "de*", [b"default:1"]),
        ("k", "cached*", [b"cached"]),
        ("k", "cache", []),
        ("cache:k", "cache:*", [b"cache:1"]),
        ("cache:k", "c\\ache\\:?", [b"cache:1"]),
        *(("k", one, REFUSED) for one in ("*", "cache:*", "cache*", "ca?he:1", "*:1", "cache:1")),
        *(("cache:k", one, REFUSED) for one in ("*", "cache*", "page:*")),
    ]:
        expect_listed(node, home, pattern, keys)
    for words in ["DBSIZE"], ["SCAN", 0], ["FLUSHDB"], ["FLUSHALL"]:
        assert answer(node, "k", *words) == answer(node, "cache:k", *words) == REFUSED
    assert answer(node, "k", "INFO", "keyspace") == "ERR"
    assert answer(node, "cache:k", "RANDOMKEY") == b"cache:1"
    emptying = "redis.call('del', KEYS[1]) return redis.pcall('randomkey')"
    assert code_of(surely(node, "EVAL", emptying, 1, "cache:1")) == REFUSED
    assert surely(node, "EXISTS", "cache:1") == 1


def test_among_partitions_a_pattern_needs_the_hash_tag_of_its_script(cluster, node):
    prepare(node, "cart:{a}:1", "cart:{b}:1", "cache:1")
    cluster.divide(2)  # the slots of the two tags lie in different halves
    expect_listed(node, "{a}", "cart:{a}:*", [b"cart:{a}:1"])
    expect_listed(node, "{b}", "cart:{b}:1", [b"cart:{b}:1"])
    expect_listed(node, "cache:k", "cache:*", [b"cache:1"])
    for pattern in "cart:*", "cart:{b}:*", "cart:{a*", "cart:*{a}*":
        expect_listed(node, "{a}", pattern, REFUSED)
    surely(node, "RPUSH", "{a}:list", "a", "b")
    assert answer(node, "{a}", "SORT", "{a}:list", "BY", "nosort", "GET", "cart:{*}:1") == "ERR"


def test_a_user_of_one_keyspace_lists_all_its_keys(cluster, node):
    prepare(node, "page:1", "cache:1")
    close(cluster)
    with logged_in(node, "root") as root:
        for name, keys in ("narrow", ["~cache:*"]), ("wide", ["~cache:*", "~page:*"]):
            root.call("ACL", "SETUSER", name, "on", ">pw", "+@all", "-@admin", *keys)
    script = ("EVAL", CALL, 1, "cache:k", "KEYS", "*")
    assert send(node.resp, [("AUTH", "narrow", "pw"), script])[1] == [b"cache:1"]
    assert code_of(send(node.resp, [("AUTH", "wide", "pw"), script])[1]) == REFUSED


def test_a_transaction_gives_no_answer_from_one_keyspace_alone(node):
    prepare(node, "page:1", "cache:1")
    surely(node, "RPUSH", "list", 1)

    def last_reply(*words):
        whole = send(node.resp, [("MULTI",), ("EXISTS", "cache:1"), words, ("EXEC",)])[-1]
        return whole[-1] if isinstance(whole, list) else whole

    for words in ["KEYS", "*"], ["SCAN", 0], ["DBSIZE"], ["RANDOMKEY"]:
        assert code_of(last_reply(*words)) == "EXECABORT"
    assert "must be in the keyspace" in str(last_reply("SORT", "list", "GET", "cache:*"))
    assert b"asterias_keyspace_stale:1" in last_reply("INFO", "keyspace")
    assert last_reply("FLUSHALL") == "OK" and surely(node, "KEYS", "*") == []
