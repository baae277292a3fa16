"""One replica has a wrong row, and then leads. Nothing is destroyed, and the replica is rebuilt."""
import os
import pathlib
import subprocess
from collections.abc import Callable

import pytest
from _cli import CHECK_FAILED, DONE, asterias, await_why, finished, told
from _cluster import Cluster, Node, run
from _locks import surely
from _packs import hand_over, stop, upload
from _tap import PATIENCE, poll

pytestmark = [pytest.mark.together, pytest.mark.cluster(options=["--balance", "off"])]
Rows = dict[bytes, bytes]
OWN_KEY = 21  # where an element's own key begins
RECORD_VALUE = 19
FACET_HEAD = RECORD_VALUE + 15
CHECKSUM_MARK = bytes.fromhex("a55cfffe")


def change_rows(cluster: Cluster, node: Node, engine: str, change: Callable[[Rows], Rows]) -> None:
    """Writes the rows that `change` returns, with the engine's own checksums. If it returns none,
    the rows are only in the journal so far, and the node runs once more."""
    ldb = ["ldb", f"--db={node.data}/{engine}", "--ignore_unknown_options", "--hex"]

    def is_changed() -> bool:
        stop(cluster, node)
        lines = subprocess.check_output([*ldb, "scan"], text=True).splitlines()
        rows = {bytes.fromhex(w[0][2:]): bytes.fromhex(w[-1][2:]) for w in map(str.split, lines)}
        changed = change(rows)
        for key, value in changed.items():
            subprocess.check_output([*ldb, "put", "0x" + key.hex(), "0x" + value.hex()])
        cluster.revive(node)
        return bool(changed)

    poll(is_changed, PATIENCE, "the rows in the engine")


def flipped(value: bytes, at: int, bit: int) -> bytes:
    return value[:at] + bytes([value[at] ^ 1 << bit]) + value[at + 1 :]


def elements(rows: Rows, table: bytes) -> list[bytes]:
    return [key for key in rows if key[:1] == b"e" and key[OWN_KEY:].startswith(table)]


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def move_leader(node: Node, keyspace: str) -> None:
    """Unlike hand_over(), this allows a repair to take the leadership away again at once."""
    words = ["replica", "transfer", "--keyspace", keyspace, "--node", node.status()["node"]]
    door = "{}:{}".format(*node.http)
    poll(lambda: run(*words, "--node-address", door).returncode == DONE, PATIENCE, "a new leader")


def keyspace_of(node: Node, prefix: str) -> str:
    """Returns the keyspace with this prefix that has the most records."""
    found = [one for one in told(node, "verify")["keyspaces"] if one["keyspace"].startswith(prefix)]
    return str(max(found, key=lambda one: one["records"])["keyspace"])


def await_rebuild(node: Node, keyspace: str) -> None:
    def is_reported() -> bool:
        findings = finished(node, "why").stdout.decode().splitlines()
        return any(keyspace in line and "was rebuilt" in line for line in findings)

    poll(is_reported, PATIENCE, f"the repair of {keyspace}")
    await_why(node, DONE, "All is well")


def test_garbage_that_only_the_leader_has_drops_no_chunk(shared_cluster: Cluster) -> None:
    first, victim, _ = shared_cluster.nodes
    content = upload(first, "kept", 1)

    def list_as_garbage(rows: Rows) -> Rows:
        (held,) = elements(rows, b"h")
        (head,) = (key for key in rows if key == b"d" + held[1:7] + b"store")
        record = rows[head][:-8] if rows[head].endswith(CHECKSUM_MARK) else rows[head]
        ends = [at for at in range(FACET_HEAD, len(record)) if record[at] < 128]  # of varints
        entry = varint(1) + varint(int.from_bytes(held[-8:], "big")) + varint(len(content))
        return {
            head: flipped(record, ends[6], 0),  # the number of garbage blobs
            held[:OWN_KEY] + b"g" + (1).to_bytes(8, "big"): entry,
        }

    hand_over(shared_cluster, "@files", first)
    change_rows(shared_cluster, victim, "engine", list_as_garbage)
    move_leader(victim, "@files")
    poll(
        lambda: victim.metric("asterias_file_collected_blobs_total")
        or victim.metric("asterias_scrub_differences_total"),
        PATIENCE,
        "a round of the collector",
    )
    assert surely(first, "FILE.GET", "b/kept") == content
    await_rebuild(first, "@files")


def test_an_append_does_not_spread_a_wrong_start_of_its_partition(shared_cluster: Cluster) -> None:
    first, victim, _ = shared_cluster.nodes
    surely(first, "TOPIC.CREATE", "orders", "PARTITIONS", 1)
    for number in range(6):
        surely(first, "TOPIC.APPEND", "orders", f"order-{number}")
    keyspace = keyspace_of(first, "@topics.")

    def raise_start(rows: Rows) -> Rows:
        heads = [key for key in elements(rows, b"p") if key[OWN_KEY + 11 :] == b"h"]
        return {key: flipped(rows[key], 0, 2) for key in heads}

    change_rows(shared_cluster, victim, "engine/bulk", raise_start)
    move_leader(victim, keyspace)
    surely(first, "TOPIC.APPEND", "orders", "order-6")
    asterias(first, "verify")
    read = str(surely(first, "TOPIC.READ", "orders", "FROM", 0))
    assert [number for number in range(7) if f"order-{number}" not in read] == []
    await_rebuild(first, keyspace)


def test_a_wrong_row_reaches_neither_a_backup_nor_a_consumer(
    shared_cluster: Cluster, tmp_path: pathlib.Path
) -> None:
    first, victim, _ = shared_cluster.nodes
    surely(first, "FILE.CREATE", "notes")
    surely(first, "FILE.PUT", "notes/small", "amount=1000")
    surely(first, "TOPIC.CREATE", "bills", "PARTITIONS", 1)
    surely(first, "TOPIC.APPEND", "bills", "amount=1000")
    keyspaces = {"@files"}

    def change_amount(rows: Rows) -> Rows:
        found = {key: rows[key] for key in elements(rows, b"") if b"amount=1000" in rows[key]}
        groups = {int.from_bytes(key[1:5], "big") + 1 for key in found}
        keyspaces.update(g["keyspace"] for g in first.status()["groups"] if g["group"] in groups)
        return {key: value.replace(b"=1000", b"=9000") for key, value in found.items()}

    change_rows(shared_cluster, victim, "engine", change_amount)
    move_leader(victim, "@files")
    assert finished(first, "backup", tmp_path / "backup").returncode != DONE
    await_rebuild(first, "@files")
    change_rows(shared_cluster, victim, "engine/bulk", change_amount)
    (keyspace,) = keyspaces - {"@files"}
    move_leader(victim, keyspace)
    assert "amount=1000" in str(surely(first, "TOPIC.READ", "bills", "FROM", 0))
    await_rebuild(first, keyspace)


def test_two_equal_wrong_rows_do_not_outvote_the_right_one(cluster: Cluster) -> None:
    first, *wrong = cluster.nodes
    surely(first, "FILE.CREATE", "notes")
    surely(first, "FILE.PUT", "notes/small", "amount=1000")
    stop(cluster, *wrong)
    for node in wrong:
        ldb = ["ldb", f"--db={node.data}/engine", "--ignore_unknown_options", "--hex"]
        right, changed = b"=1000".hex().upper(), b"=9000".hex().upper()
        lines = subprocess.check_output([*ldb, "scan"], text=True).splitlines()
        ((key, _, value),) = (line.split() for line in lines if right in line)
        subprocess.check_output([*ldb, "put", key, value.replace(right, changed)])
    cluster.revive(*wrong)

    def faulty() -> list[int]:
        (files, *_) = told(first, "verify", "@files", code=CHECK_FAILED)["keyspaces"]
        return list(files["faulty"])

    assert poll(faulty, PATIENCE, "the verdict") == [2, 3]
    await_why(first, CHECK_FAILED, "@files", "damaged")


def test_a_read_does_not_delete_a_key_for_a_wrong_deadline(shared_cluster: Cluster) -> None:
    first, victim, _ = shared_cluster.nodes
    surely(first, "SET", "session", "open", "EX", 86_400)

    def expire(rows: Rows) -> Rows:
        (key,) = (key for key in rows if key[:1] == b"d" and key.endswith(b"session"))
        at = RECORD_VALUE + 5  # the highest byte of the deadline that is not 0
        return {key: flipped(rows[key], at, rows[key][at].bit_length() - 1)}

    change_rows(shared_cluster, victim, "engine", expire)
    move_leader(victim, "default")
    assert surely(first, "GET", "session") is None
    asterias(first, "verify", "default")
    assert surely(first, "GET", "session") == b"open"
    await_rebuild(first, "default")


def test_a_wrong_checksum_in_a_pointer_to_a_pack_is_repaired(shared_cluster: Cluster) -> None:
    first, victim, _ = shared_cluster.nodes
    content = upload(first, "packed", 1)
    keyspaces = set()

    def misname(rows: Rows) -> Rows:
        key = max(elements(rows, b"c"), key=lambda key: key[OWN_KEY:])
        keyspaces.add(int.from_bytes(key[1:5], "big") + 1)
        return {key: flipped(rows[key], len(rows[key]) - 1, 0)}

    change_rows(shared_cluster, victim, "engine/bulk", misname)
    (keyspace,) = (one["keyspace"] for one in first.status()["groups"] if one["group"] in keyspaces)
    move_leader(victim, keyspace)
    assert surely(first, "FILE.GET", "b/packed") == content
    await_rebuild(first, keyspace)


def test_verify_reads_and_compares_the_replicas_of_an_ap_keyspace(shared_cluster: Cluster) -> None:
    first, victim, _ = shared_cluster.nodes
    asterias(first, "keyspace", "create", "cart", "--mode", "ap")
    value = os.urandom(16).hex().encode()
    surely(first, "SET", "cart:one", value)
    surely(first, "HSET", "cart:many", *range(600))

    def result(code: int) -> tuple[str, list[int], list[int]]:
        (cart,) = told(first, "verify", "cart", code=code)["keyspaces"]
        return cart["state"], cart["sound"], cart["faulty"]

    assert "cart: 3 replicas are equal" in asterias(first, "verify")

    def change_cell(rows: Rows) -> Rows:
        assert result(CHECK_FAILED)[0] == "incomplete"  # the node is down
        keys = [key for key in elements(rows, b"k") if value in rows[key]]
        return {key: flipped(rows[key], rows[key].index(value), 0) for key in keys}

    change_rows(shared_cluster, victim, "engine", change_cell)
    poll(lambda: result(CHECK_FAILED) == ("faulty", [1, 3], [2]), PATIENCE, "the damage")
    await_why(first, CHECK_FAILED, "cart", "the replica on node 2 is damaged")
