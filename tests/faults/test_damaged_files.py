"""The files of a node are damaged while it is down, and automatic repair is off. If the node has
lost data that it acknowledged, it refuses to start and names the file. Otherwise it has every key.
The other two nodes serve all the while."""
import os
import random
import shutil

import pytest
from _cluster import run
from _damage import Patient, flip, serves
from _tap import PATIENCE, poll, seed_or

pytestmark = [pytest.mark.together, pytest.mark.long]

CONTENT = {f"key{i}": b"value%d." % i * 50 for i in range(300)}
SEED = seed_or(20)


def new_patient(start):
    cluster = start(options=["--repair", "off"])
    for i, pair in enumerate(CONTENT.items()):
        cluster.nodes[i % 3].call("SET", *pair)
    return Patient(cluster, CONTENT)


@pytest.fixture(scope="module")
def shared_patient(start_shared):
    return new_patient(start_shared)


@pytest.fixture
def patient(shared_patient):
    shared_patient.heal()
    return shared_patient


def test_a_flipped_bit_in_an_acknowledged_record_is_named_by_file_and_offset(patient):
    prng = random.Random(SEED)
    for _ in range(12):
        path, written = patient.journal()
        offset, bit = prng.randrange(64, written * 8 // 10), 1 << prng.randrange(8)
        flip(path, offset, bit)
        patient.refuses(path.name, "offset")
        patient.heal()


def test_a_flipped_bit_in_the_header_of_a_segment_is_refused(patient):
    path, _ = patient.journal()
    flip(path, 20)
    patient.refuses(path.name)


def test_a_torn_write_after_the_last_record_is_cut_off(patient):
    path, written = patient.journal()
    with open(path, "r+b") as file:
        file.seek((written + 7) // 8 * 8 + 64)  # the last record may end in zeros
        file.write(random.Random(SEED).randbytes(3000))
    patient.start()
    patient.check(patient.node)


def test_a_lost_segment_is_refused(patient):
    path, _ = patient.journal()
    path.unlink()
    patient.refuses("journal", path.name, "missing")


def test_a_lost_journal_is_refused(patient):
    shutil.rmtree(patient.path("journal-0"))
    patient.refuses("journal", "lost")


def test_a_lost_engine_is_rebuilt_from_the_journal_or_refused(patient):
    shutil.rmtree(patient.path("engine"))
    patient.start()
    if serves(patient.cluster, patient.node):
        patient.check(patient.node)
    else:
        assert "engine" in patient.node.log()
        patient.node.kill()


def test_a_flipped_bit_anywhere_in_the_identity_is_refused(patient):
    path = patient.path("identity")
    for offset in range(0, path.stat().st_size, 7):
        flip(path, offset)
        patient.refuses("identity")
        flip(path, offset)


@pytest.mark.parametrize("size", [100, 3, 0])
def test_a_truncated_identity_is_refused(patient, size):
    os.truncate(patient.path("identity"), size)
    patient.refuses("identity")


@pytest.mark.parametrize(
    "part, texts",
    [
        ("journal-0", ["belongs to node ", "not to node "]),
        ("", ["the address of this node in its cluster is"]),
    ],
    ids=["journal", "directory"],
)
def test_the_files_of_another_node_are_refused(patient, part, texts):
    shutil.rmtree(patient.path(part))
    shutil.copytree(f"{patient.cluster.nodes[1].data}/{part}", patient.path(part))
    patient.refuses(*texts)


def test_an_old_copy_of_the_directory_is_refused_each_time(patient):
    patient.start()
    patient.check(patient.node)
    patient.node.kill()
    newest = patient.path("identity").read_bytes()
    shutil.rmtree(patient.node.data)
    shutil.copytree(patient.healthy, patient.node.data)
    patient.refuses("is an old copy", "must not take part again", patient.node.data)
    patient.refuses("is an old copy")
    patient.path("identity").write_bytes(newest)


def test_an_empty_directory_is_refused_with_the_option_to_replace_the_node(patient):
    shutil.rmtree(patient.node.data)
    patient.refuses("--replace 3")


def test_with_undamaged_files_all_nodes_have_every_key(patient):
    patient.cluster.expect_serving()
    patient.start()
    patient.check(*patient.cluster.nodes)


def test_an_empty_disk_replaces_a_node_by_the_steps_of_the_first_release(start_cluster):
    patient = new_patient(start_cluster)
    cluster, (first, second, node) = patient.cluster, patient.cluster.nodes
    members = {member["peer"]: member["node"] for member in first.status()["members"]}
    number = str(members["%s:%d" % node.peer])

    def change_replicas(verb):
        for keyspace in ("default", "system"):
            order = ["--keyspace", keyspace, "--node", number, "--node-address"]
            run("replica", verb, *order, "%s:%d" % first.http, timeout=PATIENCE, code=0)

    shutil.move(node.data, f"{node.data}.old")
    node.options = [*node.options, "--replace", number]
    change_replicas("remove")
    node.start()
    poll(lambda: cluster.answers(node), PATIENCE, "the new node")
    change_replicas("add")
    patient.check(node)
    cluster.expect_serving()

    second.kill()  # from here on, a write needs the new node
    cluster.expect_serving()
    patient.check(node)
    second.start()

    node.kill()
    shutil.move(node.data, f"{node.data}.new")
    shutil.move(f"{node.data}.old", node.data)
    patient.refuses("is an old copy", "--replace")
    shutil.rmtree(node.data)
    shutil.move(f"{node.data}.new", node.data)
    cluster.revive(node)
    patient.check(node)
