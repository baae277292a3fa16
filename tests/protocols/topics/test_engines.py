"""The records of topics lie in an engine of their own, which a node makes for its first topic."""
import pathlib

import pytest
from _cluster import run
from _locks import surely
from _tap import LONG_PATIENCE, PATIENCE
from _topics import create, read_all


def append(node, records):
    for record in records:
        request = ["ASTERIAS.REQUEST", record, 1]  # so that a repeated append counts once
        assert isinstance(surely(node, *request, "TOPIC.APPEND", "orders", record), list)


def write_tables(cluster, directory):
    """A backup makes each leader hand its entries to the engine, and an orderly end flushes it."""
    run("backup", directory, "--node", cluster.endpoints(), timeout=LONG_PATIENCE, code=0)
    for node in cluster.nodes:
        assert node.terminate(PATIENCE) == 0


def tables_hold(directory, text):
    """Neither engine compresses its youngest tables."""
    return any(text in table.read_bytes() for table in directory.glob("*.sst"))


@pytest.mark.cluster(nodes=1)
def test_the_bulk_engine_comes_with_the_first_topic_and_holds_only_records(cluster, node, tmp_path):
    main = pathlib.Path(node.data, "engine")
    bulk = main / "bulk"
    node.kill()
    cluster.revive(*cluster.nodes)
    assert surely(node, "SET", "key", "the value of a key") == "OK"
    assert main.is_dir() and not bulk.exists()

    create(node, "orders")
    append(node, ["the value of a record"])
    write_tables(cluster, tmp_path / "saved")
    assert tables_hold(bulk, b"the value of a record")
    assert not tables_hold(main, b"the value of a record")
    assert tables_hold(main, b"the value of a key")
    assert not tables_hold(bulk, b"the value of a key")


# With repairs, a node that has lost its records would get them back from the others unnoticed.
@pytest.mark.cluster(shards=2, options=["--repair", "off"])
def test_records_in_tables_and_in_the_journal_survive_the_kill_of_all_nodes(cluster, tmp_path):
    first, _, last = cluster.nodes
    records = [f"record {number:02}" for number in range(40)]
    create(first, "orders", "PARTITIONS", 2)
    append(first, records[:30])
    write_tables(cluster, tmp_path / "saved")
    cluster.revive(*cluster.nodes)
    append(first, records[30:])
    before = sorted(read_all(last, "orders"), key=lambda record: record["value"])
    assert [record["value"].decode() for record in before] == records

    cluster.restart(*cluster.nodes)
    assert sorted(read_all(last, "orders"), key=lambda record: record["value"]) == before
