"""Partitions share a size limit, follow size and load, and show which keys stand out."""
import pytest
from _cluster import PATIENT, run
from _http import Http
from _resp import Error, attempt, send
from _tap import PATIENCE, poll

LIMIT = 400_000
VALUE = 1000 * "x"
pytestmark = pytest.mark.cluster(options=PATIENT)


def command(cluster, *words):
    return run(*words, "--node", "{}:{}".format(*cluster.nodes[0].http))


def described(cluster):
    return cluster.keyspace("describe", "default")["keyspaces"][0]


def size(cluster):
    def counted():
        parts = described(cluster)["usage"]["parts"]
        return all(part["is_exact"] for part in parts) and [part["bytes"] for part in parts]

    return sum(poll(counted, PATIENCE, "all partitions are counted"))


def limit(cluster, *options):
    cluster.divide(4)
    cluster.keyspace("set", "default", "--bytes-max", LIMIT, *options)
    size(cluster)


def fill(node, prefix, count):
    """Returns how many of the writes were refused."""
    with node.resp_client(PATIENCE) as client:
        replies = [attempt(client, "SET", f"{prefix}{i}", VALUE) for i in range(count)]
    refused = [reply for reply in replies if isinstance(reply, Error)]
    assert all(error.code == "OOM" for error in refused), refused
    return len(refused)


def test_one_partition_borrows_the_whole_limit_and_gives_it_back(cluster):
    limit(cluster)
    assert 0 < fill(cluster.nodes[0], "{one}", 400) < 20
    assert LIMIT - 1100 < size(cluster) <= LIMIT
    assert fill(cluster.nodes[1], "spread", 8) == 8
    send(cluster.nodes[2].resp, [("DEL", f"{{one}}{i}") for i in range(200)])
    assert fill(cluster.nodes[1], "spread", 200) == 0
    assert fill(cluster.nodes[2], "more", 8) > 0
    assert LIMIT - 1100 < size(cluster) <= LIMIT


def test_a_transaction_whose_parts_do_not_fit_together_is_refused(cluster):
    limit(cluster)
    with cluster.nodes[0].resp_client(PATIENCE) as client, pytest.raises(Error, match="^OOM"):
        client.call("MSET", *(word for key in "abcd" for word in (key, LIMIT // 3 * "x")))


def test_no_key_is_evicted_for_a_partition_that_is_away(start_cluster):
    cluster = start_cluster(options=["--balance", "off", *PATIENT])
    cluster.keyspace("create", "c", "--copies", 1, "--partitions", 3)
    cluster.keyspace("set", "c", "--bytes-max", LIMIT, "--evict")
    parts = cluster.keyspace("describe", "c")["keyspaces"][0]["usage"]["parts"]
    # The tag b lies in the first partition.
    own = cluster.leader(parts[0]["name"])
    away = next(n for n in (cluster.leader(part["name"]) for part in parts) if n is not own)
    away.kill()
    assert fill(own, "c:{b}", 350) == 0
    assert send(own.resp, [("EXISTS", *(f"c:{{b}}{i}" for i in range(350)))]) == [350]


def test_a_cache_lends_what_is_free_and_takes_it_back(cluster):
    limit(cluster, "--evict")
    assert fill(cluster.nodes[0], "{one}", 350) == 0
    assert send(cluster.nodes[0].resp, [("DBSIZE",)]) == [350]
    assert fill(cluster.nodes[1], "spread", 600) == 0
    poll(lambda: 0.9 * LIMIT < size(cluster) <= 1.02 * LIMIT, PATIENCE, "the cache is about full")
    parts = described(cluster)["usage"]["parts"]
    assert all(part["bytes"] > LIMIT / 6 for part in parts), parts


@pytest.mark.cluster(nodes=1, options=[*PATIENT, "--split-bytes", "256KiB"])
def test_auto_splits_by_size(cluster):
    send(cluster.nodes[0].resp, [("SET", f"k{i}", VALUE) for i in range(600)])
    cluster.keyspace("set", "default", "--partitions", "auto")
    poll(lambda: described(cluster)["partitions"] >= 3, PATIENCE, "it is split")
    assert described(cluster)["partitions_auto"]
    assert send(cluster.nodes[0].resp, [("DBSIZE",)]) == [600]


@pytest.mark.cluster(nodes=1, options=[*PATIENT, "--split-load", "10"])
def test_a_hot_key_is_named_only_to_users(cluster, node):
    cluster.divide(2)

    def is_blamed():
        send(node.resp, [("INCR", "hot\x1b") for _ in range(200)])
        return "more partitions would not help" in command(cluster, "why").stdout

    poll(is_blamed, PATIENCE, "why names the cause")
    text = command(cluster, "keyspace", "describe", "default").stdout
    assert "Hot: key hot\\x1b, 100 %" in text and "8192-16383" in text
    hottest = Http(node).ask("GET", "/v1/keyspace?usage=1").ok()["keyspaces"][0]["usage"]["hottest"]
    assert hottest and all("name" not in key for key in hottest)


@pytest.mark.cluster(nodes=1, options=PATIENT)
def test_a_dry_run_tells_what_would_move_and_revisions_rise_over_the_move(cluster, node):
    def revision(key):
        return Http(node).command("SET", key, VALUE).ok()["revision"]

    last = max(revision(f"cart:{i}") for i in range(100))

    def plan():
        return cluster.keyspace("set", "default", "--partitions", 4, "--dry-run")

    poll(lambda: 100_000 < plan()["moved_bytes"] < 120_000, PATIENCE, "the size is known")
    assert plan()["moves"] == 1 and described(cluster)["partitions"] == 1
    for change in (("set", "default", "--partitions", 4), ("create", "cart", "--move")):
        cluster.keyspace(*change)
        before, last = last, revision("cart:0")
        assert last > before
