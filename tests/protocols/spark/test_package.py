"""The logic of python/pyspark_asterias against real nodes, without Spark."""
import contextlib
import datetime
import decimal
import json

import pytest
from _cluster import ROOT, run
from _locks import surely
from _programs import needs_sandbox
from _tap import PATIENCE, poll
from _topics import create, read_all
from _users import add_user, close, password_of
from pyspark_asterias import reading, staging
from pyspark_asterias.connection import Access, AsteriasError, Connection, encode
from pyspark_asterias.launch import INSTALL, check_java, file_settings, properties
from pyspark_asterias.options import Options
from pyspark_asterias.pipes import line_of, piped
from pyspark_asterias.rows import KeyspaceTarget, TopicTarget, bytes_of
from pyspark_asterias.staging import Ledger, stage_rows


def connect(cluster, **more):
    return Connection(Access(",".join("%s:%d" % node.resp for node in cluster.nodes), **more))


def staged(connection, target, rows):
    return stage_rows(connection, "spark:", map(target.commands, rows))


def write(connection, name, target, rows):
    stages = [staged(connection, target, rows)]
    Ledger(connection, "spark:", name).publish(0, stages, target.prefix.decode())


def rows_of(connection, keyspace, columns, prefix=""):
    """A list for each partition."""
    read = lambda one: reading.keyspace_rows(
        connection, keyspace, one, prefix, columns
    )  # noqa: E731
    return [sum(read(one), []) for one in reading.partitions_of(connection, keyspace)]


@pytest.mark.cluster(nodes=1)
def test_keys_come_back_by_partition(cluster):
    cluster.keyspace("create", "k", "--partitions", 2)
    with connect(cluster) as link:
        link.call("SET", "kk", "of default")
        strings = {b"%d\xff" % i: b"v%d" % i for i in range(2500)}
        rows = [{"key": key, "value": value} for key, value in strings.items()]
        write(link, "strings", KeyspaceTarget(link, "k", ["key", "value"]), rows)
        hashes = KeyspaceTarget(link, "k", ["key", "n", "more"])
        write(link, "old", hashes, [{"key": key, "n": 1, "more": 1} for key in "gh"])
        nulls = {"key": "g", "n": None, "more": None}
        write(link, "new", hashes, [{"key": "h", "n": [True], "more": None}, nulls])

        first, second = rows_of(link, "k", ["value"])
        assert len(first) > 1000 and len(second) > 1000
        assert sorted(first + second) == sorted(strings.items())
        assert sum(rows_of(link, "k", ["n", "more"]), []) == [(b"h", b"[true]", None)]
        assert len(sum(rows_of(link, "k", [], "24"), [])) == 111
        assert rows_of(link, "default", ["value"], "k") == [[(b"kk", b"of default")]]

        old = reading.partitions_of(link, "k")[0]
        cluster.divide(3, "k")
        with pytest.raises(AsteriasError, match="partitions have changed"):
            list(reading.key_pages(link, "k", old, b"k:"))
        for name in ("missing", "@topics", f"k~{old}"):
            with pytest.raises(AsteriasError, match="no such keyspace"):
                KeyspaceTarget(link, name, ["key", "value"])


@pytest.mark.cluster(nodes=1)
def test_records_come_back_by_range(cluster, node):
    create(node, "t", "PARTITIONS", 2)
    with connect(cluster) as link:
        traced = TopicTarget(link, "t", ["value", "headers"], {"traceparent": "job"})
        for own, wanted in ([], b"job"), ([("traceparent", b"own")], b"own"):
            (command,) = traced.commands({"value": 1, "headers": own})
            assert command[3:] == ("HEADER", b"traceparent", wanted)
        target = TopicTarget(link, "t", ["value", "partition", "timestamp", "headers"])
        time = lambda i: datetime.datetime.fromtimestamp(i, datetime.timezone.utc)  # noqa: E731
        headers = [{"key": "h", "value": b"1"}]
        rows = [dict(value=i, partition=1, timestamp=time(i), headers=headers) for i in range(1200)]
        write(link, "all", target, rows)
        start, end = reading.offsets_at(link, "t", "@5000"), reading.bounds(link, "t", "stable")
        assert reading.ranges("t", start, end) == [("1", 5, 1200)]
        records = sum(reading.topic_records(link, "t", ("1", 5, 1100)), [])
        assert [int(record["value"]) for record in records] == list(range(5, 1100))
        assert (records[0]["time_ms"], records[0]["headers"]) == (5000, [b"h", b"1"])

        surely(node, "TOPIC.TRIM", "t", "1:1190")
        with pytest.raises(AsteriasError, match="failOnDataLoss"):
            list(reading.topic_records(link, "t", ("1", 5, 1200)))
        assert len(sum(reading.topic_records(link, "t", ("1", 5, 1200), True), [])) == 10
        with pytest.raises(AsteriasError, match="ends at 1200"):
            list(reading.topic_records(link, "t", ("1", 1199, 1300)))
        with pytest.raises(AsteriasError, match="new checkpoint"):
            reading.ranges("t", {"1": 1300}, end)

        for row in ({"value": None}, {"value": 1, "partition": 2}, {"value": 2**20 * "x"}):
            with pytest.raises(AsteriasError):
                staged(link, target, 1500 * [{"value": 1}] + [row])
        assert link.call("KEYS", "spark:rows:*") == []


@pytest.mark.cluster(nodes=1, keyspaces=["k"])
def test_the_changes_of_a_keyspace_are_rows(cluster):
    cluster.keyspace("set", "k", "--history", "on")
    with connect(cluster) as link:
        with pytest.raises(AsteriasError, match="--from-keyspace k"):
            reading.topic_of_changes(link, "k")
        words = "TOPIC.CREATE changes KEYSPACE k".split()
        poll(lambda: surely(cluster.nodes[0], *words) in (0, 1), PATIENCE, "the topic is created")
        assert reading.topic_of_changes(link, "k") == "changes"
        link.pipeline([("SET", "k:a", b"\xff"), ("DEL", "k:a"), ("SET", "k:b", 5000 * "x")])
        records = poll(
            lambda: (found := read_all(cluster.nodes[0], "changes"))[2:] and found, PATIENCE, "3"
        )
        rows = [row for record in records for row in reading.change_of(record, 2, True)]
        assert [(row["key"], row["value"]) for row in rows] == [(b"a", b"\xff"), (b"a", None)]
        with pytest.raises(AsteriasError, match="longer than 4 KiB"):
            reading.change_of(records[2], 2, False)


@pytest.mark.cluster(nodes=1, keyspaces=["a", "b"])
def test_a_second_target_with_the_same_name_is_not_skipped(cluster):
    with connect(cluster) as link:
        first, second = (KeyspaceTarget(link, name, ["key", "value"]) for name in "ab")
        write(link, "same", first, [{"key": 1, "value": 1}])
        with pytest.raises(AsteriasError, match="own writeId"):
            write(link, "same", second, [{"key": 1, "value": 1}])
        assert link.call("KEYS", "spark:rows:*") == []


@pytest.mark.cluster(nodes=1, keyspaces=["a"])
def test_the_rows_of_a_dropped_keyspace_do_not_land_in_default(cluster):
    with connect(cluster) as link:
        target = KeyspaceTarget(link, "a", ["key", "value"])
        stages = [staged(link, target, [{"key": 1, "value": 1}])]
        cluster.keyspace("drop", "a")
        poll(
            lambda: isinstance(link.pipeline([("ASTERIAS.KEYS", "a")])[0], AsteriasError),
            PATIENCE,
            "drop",
        )
        with pytest.raises(AsteriasError, match="the keyspace a"):
            Ledger(link, "spark:", "late").publish(0, stages, "a:")
        assert link.call("GET", "a:1") is None


def test_numbers_are_written_as_spark_writes_them():
    assert bytes_of(decimal.Decimal("0E-10")) == b"0.0000000000"
    assert bytes_of([float("nan"), {"a": float("-inf")}, 1.5]) == b'["NaN",{"a":"-Infinity"},1.5]'


@pytest.mark.cluster(nodes=1)
def test_a_keyspace_of_the_mode_ap_is_refused_before_staging(cluster):
    cluster.keyspace("create", "loose", "--mode", "ap")
    with connect(cluster) as link, pytest.raises(AsteriasError, match="has the mode ap"):
        KeyspaceTarget(link, "loose", ["key", "value"])


@pytest.mark.cluster(nodes=1)
def test_a_failed_write_names_the_way_out(cluster):
    with connect(cluster) as link:
        with pytest.raises(AsteriasError, match="part of the rows.*writeId"):
            staging.publish_unnamed(link, [("spark:rows:flushed", 1)], "")
    close(cluster)
    add_user(cluster.nodes[0], "job", "--role", "writer", "--keys", "own:*")
    with connect(cluster, user="job", password=password_of("job")) as job:
        with pytest.raises(AsteriasError, match="NOPERM.*stagingPrefix"):
            stage_rows(job, "spark:", [[("SET", "own:a", 1)]])


class Died(BaseException):
    pass


def test_a_batch_counts_once_wherever_its_driver_dies(cluster, monkeypatch):
    """Batch n dies behind its nth exchange, and then runs again with its rows reversed."""
    monkeypatch.setattr(staging, "CHUNK_COMMANDS", 2)
    create(cluster.nodes[0], "out", "PARTITIONS", 2)
    exchange, left = Connection.pipeline, [None]

    def mortal(self, commands):
        if left[0] is not None and left[0] < 0:
            raise Died
        replies = exchange(self, commands)
        left[0] = None if left[0] is None else left[0] - 1
        return replies

    monkeypatch.setattr(Connection, "pipeline", mortal)
    wanted, batch, has_died = [], 0, True
    with connect(cluster) as link:
        target, ledger = TopicTarget(link, "out", ["value"]), Ledger(link, "spark:", "query")
        while has_died:
            rows = [{"value": b"%d.%d" % (batch, i)} for i in range(5)]
            wanted += [row["value"] for row in rows]
            stages = [staged(link, target, rows[:3]), staged(link, target, rows[3:])]
            if batch == 4:
                cluster.leader().kill()
            left[0], has_died = batch, False
            try:
                ledger.publish(batch, stages, "out")
            except Died:
                has_died = True
            left[0] = None
            if batch % 2:
                ledger.abandon(stages)
            ledger.publish(batch, [staged(link, target, rows[::-1])], "out")
            batch += 1
        assert batch > 8
        assert json.loads(link.call("GET", ledger.key))["stages"] == []
    assert sorted(one["value"] for one in read_all(cluster.running()[0], "out")) == sorted(wanted)


@pytest.mark.cluster(nodes=1)
def test_staged_commands_pass_no_right(cluster, node):
    close(cluster)
    add_user(node, "job", "--role", "writer", "--keys", "own:*")
    with connect(cluster, user="root", password=password_of("root")) as root:
        root.call("MSET", "own:a", 1, "private", 1)
        with connect(cluster, user="job", password=password_of("job")) as job:

            def apply(link, text, prefix="own:"):
                job.call("SET", "own:staged", text)
                return link.pipeline([("ASTERIAS.APPLY", "own:staged", prefix)])[0]

            good = encode(["SET", "own:b", 1])
            assert "NOPERM" in str(apply(job, good + encode(["SET", "private", 2]), ""))
            for bad in ("FLUSHALL", "SET private 2", "DEL own:a private", "EVAL own:a 0", "SET"):
                assert "may hold only" in str(apply(root, good + encode(bad.split())))
            assert "whole requests" in str(apply(root, good + good[:-3]))
            assert "staged-commands-max" in str(apply(root, 5001 * good))
            assert "WRONGTYPE" in str(apply(root, good + encode(["HSET", "own:a", 1, 1])))
            assert root.call("MGET", "own:b", "private") == [None, b"1"]
            assert apply(job, good) == 1 and job.call("ASTERIAS.APPLY", "own:staged", "own:") == 0

            assert rows_of(job, "default", [], "own:") == [
                [(b"own:a",), (b"own:b",), (b"own:staged",)]
            ]
            with pytest.raises(AsteriasError, match="NOPERM"):
                rows_of(job, "default", [])
    with pytest.raises(AsteriasError, match="login as job"), connect(
        cluster, user="job", password="x"
    ) as link:
        link.call("PING")


def test_mistakes_in_options_are_named():
    for given, words in (
        ({}, "either"),
        ({"topic": "t", "KeySpace": "k"}, "either"),
        ({"topic": "t", "topik": "t"}, "topik"),
        ({"topic": "t", "nodes": "a:b"}, "10.0.0.1:6379"),
        ({"topic": "t", "TLS": "yes"}, "true or false"),
    ):
        with pytest.raises(AsteriasError, match=words):
            options = Options(given)
            options.allow([])
            options.access()
    assert Options({"topic": "t", "nodes": "a, [::1]:7"}).access().addresses == [
        ("a", 6379),
        ("::1", 7),
    ]
    assert properties({"a": " \\\né"}) == "a=\\u0020\\u005c\\u000a\\u00e9\n"


def test_a_cluster_without_files_is_reported():
    assert "--s3-port" in file_settings(Access("127.0.0.1:6379"), [])["spark.hadoop.fs.defaultFS"]


def test_a_failing_program_is_reported_with_its_last_lines():
    lines = [line_of(b"a\tb", b"\xff\n")] * 50_000
    assert list(piped("cat", lines, {}, "")) == [b"a b\t\xff "] * 50_000
    assert len(list(piped("head -n $N", lines, {"N": "1"}, ""))) == 1
    with pytest.raises(
        AsteriasError, match=r"mapper of x has ended with exit code 3.*\n91\n(.*\n)*100$"
    ):
        list(piped("seq 100 >&2; exit 3", lines, {}, "the mapper of x"))
    with pytest.raises(ZeroDivisionError):
        list(piped("cat", (b"%d" % (1 // i) for i in (1, 0)), {}, ""))


@pytest.mark.parametrize(
    "version, hadoop, refused",
    [("21.0.10", "3.4.2", ""), ("25", "3.4.3", ""), ("25", "3.4.2", "25"), ("1.8", "3.4.2", "8")],
)
def test_a_java_that_cannot_work_is_named(tmp_path, monkeypatch, version, hadoop, refused):
    (tmp_path / "jars").mkdir()
    (tmp_path / f"jars/hadoop-client-api-{hadoop}.jar").touch()
    (tmp_path / "java").write_text(f"#!/bin/sh\necho 'openjdk version \"{version}\"' >&2\n")
    (tmp_path / "java").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    named = pytest.raises(AsteriasError, match=f"{tmp_path}/java is Java {refused},")
    with named if refused else contextlib.nullcontext():
        check_java(str(tmp_path))


def test_the_messages_give_the_installation_of_the_manual():
    for path in ("docs/guide/spark.md", "src/tool/spark/spark.cc"):
        assert INSTALL in (ROOT / path).read_text(), path


@needs_sandbox
@pytest.mark.cluster(nodes=1, options=["--jobs"])
def test_spark_down_stops_only_the_jobs_of_spark(node):
    door = "--node-address", "%s:%d" % node.http, "--json"
    for name in "spark/master", "spark/nightly":
        assert run("run", *door, "--name", name, "--detach", "--", "sleep", "600").returncode == 0
    assert json.loads(run("spark", "down", *door).stdout)["stopped"] == 1
    assert "spark/nightly" in run("ps", *door).stdout
