"""The modes sync and async, whose primary has backups."""
from _locks import next_token
from _modes import create, number_of, patiently, start_again, with_evidence
from _resp import Error, attempt, refusal
from _tap import PATIENCE, poll

SHORT = ["--command-timeout", "1s"]


def await_reply(client, wanted, *words):
    poll(lambda: attempt(client, *words) == wanted, PATIENCE, f"{wanted} for {words}")


def test_sync_stops_without_a_copy_until_an_operator_goes_on(start_cluster):
    cluster = start_cluster(options=SHORT)
    create(cluster, "ledger", "--mode", "sync")
    away, stays = cluster.followers("ledger")
    number = number_of(away)
    with stays.resp_client() as client:

        def has_stopped():
            return "the mode sync" in str(attempt(client, "SET", "ledger:probe", "v"))

        await_reply(client, "OK", "SET", "ledger:1", "paid")
        away.kill()
        assert isinstance(attempt(client, "SET", "ledger:probe", "v"), Error)
        poll(has_stopped, PATIENCE, "a refusal that names the mode")
        await_reply(client, "OK", "SET", "other", "a majority is enough")

        cluster.keyspace("set", "ledger", "--without", number)
        await_reply(client, "OK", "SET", "ledger:2", "paid")
        assert patiently(client, "GET", "ledger:1")[1]["mode"] == "sync"

        cluster.keyspace("set", "ledger", "--without", "none")
        poll(has_stopped, PATIENCE, "a refusal again")
        start_again(away)
        await_reply(client, [b"paid", b"paid"], "MGET", "ledger:1", "ledger:2")


def test_async_acknowledges_alone_within_its_lag_and_may_lose_that(start_cluster):
    cluster = start_cluster(options=SHORT)
    create(cluster, "clicks", "--mode", "async", "--lag-max", "1h")
    keys = []

    def write_without_backups():
        """The primary, if it has acknowledged a write before it gave up its lead."""
        primary = cluster.leader("clicks")
        keys.append(f"clicks:{len(keys)}")
        with primary.resp_client() as client:
            await_reply(client, "OK", "SET", "clicks:before", "v")
            backups = [node for node in cluster.nodes if node is not primary]
            for node in backups:
                node.kill()
            reply, evidence = with_evidence(client, "SET", keys[-1], "v")
        primary.kill()
        for node in backups:
            start_again(node)
        if reply == "OK":
            assert evidence["mode"] == "async"
            return primary
        start_again(primary)
        return None

    primary = poll(write_without_backups, PATIENCE, "a write that the primary took alone")
    with cluster.running()[0].resp_client() as client:
        await_reply(client, "OK", "SET", "clicks:after", "v")
        start_again(primary)
        with primary.resp_client() as earlier:
            await_reply(earlier, b"v", "GET", "clicks:after")
            assert patiently(earlier, "GET", keys[-1])[0] is None

        for words in [
            ("MSET", "clicks:1", 1, "other", 2),
            ("ASTERIAS.FENCE", "job", next_token(primary, "job"), "SET", "clicks:1", 1),
        ]:
            assert refusal(client, *words).startswith("COORDINATION"), words

    cluster.keyspace("set", "clicks", "--lag-max", "50ms")
    primary = cluster.leader("clicks")
    for node in cluster.nodes:
        if node is not primary:
            node.kill()
    with primary.resp_client() as client:
        write = ("INCR", "clicks:n")
        poll(lambda: isinstance(attempt(client, *write), Error), PATIENCE, "the end of the lag")
