"""Each kind of byte in each file of a node is damaged in turn, and automatic repair is off. The
node either refuses to start and names the file, or every key is right through every node."""
import collections
import pathlib
import random

import pytest
from _cli import CHECK_FAILED, await_why
from _damage import (
    IDENTITY_FIELDS,
    RECORD_BYTES,
    RECORD_FIELDS,
    SEGMENT_FIELDS,
    Patient,
    cut,
    deleted,
    engine_places,
    flip,
    flipped,
    records,
    segments,
    whole_tables,
)
from _tap import PATIENCE, poll, seed_or

pytestmark = [pytest.mark.together, pytest.mark.long]

SOAK = pytest.mark.soak("damage", shows="damage to any kind of byte on disk is refused or harmless")
SEED, SAMPLE = seed_or(30), 8  # the short form damages this many places of each kind of file


def value_of(i, version):
    return (f"value {i} of {version}. " * 200).encode()


CONTENT = {f"key{i}": None if i % 10 == 7 else value_of(i, 2 if i % 3 else 1) for i in range(1000)}


@pytest.fixture(scope="module", params=["sample", pytest.param("all", marks=SOAK)])
def extent(request):
    return request.param


@pytest.fixture(scope="module")
def patient(start_shared, extent):
    """Its tables on disk have overwritten, deleted and untouched keys."""
    cluster = start_shared(options=["--memtable-mib", "1", "--repair", "off"])
    with cluster.nodes[0].resp_client() as client:
        for i, key in enumerate(CONTENT):
            client.call("SET", key, value_of(i, 1))
        for i, key in enumerate(CONTENT):
            if i % 3:
                client.call("SET", key, value_of(i, 2))
            if CONTENT[key] is None:
                client.call("DEL", key)
        for _ in range(100 if extent == "all" else 0):  # the journal gets several segments
            client.call("SET", "large", b"x" * (1 << 20))
    poll(lambda: whole_tables(f"{cluster.nodes[2].data}/engine"), PATIENCE, "a table of the engine")
    return Patient(cluster, CONTENT)


def journal_places(root):
    found = segments(root / "journal-0")
    for path in found:
        file, is_newest = path.relative_to(root), path == found[-1]
        title = "newest segment" if is_newest else "older segment"
        for field, at in SEGMENT_FIELDS:
            yield flipped(f"{title}, header, {field}", file, at, is_newest)
        yield cut(title, file, path.stat().st_size // 2, is_newest)
        yield cut(title, file, 0, is_newest)
        yield deleted(title, file, is_newest)
        yield from record_places(title, path, file, is_newest)


def record_places(title, path, file, is_newest):
    """Places in one record of each type. Later records prove that the record was synced."""
    synced = records(path)[:-2]
    for kind in sorted({record.type for record in synced}):
        of_kind = [record for record in synced if record.type == kind]
        record, name = of_kind[len(of_kind) // 2], f"{title}, {kind} record"
        body = record.offset + RECORD_BYTES
        for field, at in RECORD_FIELDS:
            yield flipped(f"{name}, {field}", file, record.offset + at, is_newest)
        if record.body:
            yield flipped(f"{name}, body", file, body + record.body // 2, is_newest, 0x80)
        if body + record.body < record.end:
            yield flipped(f"{name}, padding", file, record.end - 1, is_newest)


def identity_places(root):
    size = (root / "identity").stat().st_size
    for field, at in [*IDENTITY_FIELDS, ("keyspaces and starts", size * 3 // 4), ("end", size - 1)]:
        yield flipped(f"identity, {field}", "identity", at, True)
    for length in (size - 1, 13, 0):
        yield cut("identity", "identity", length, True)
    yield deleted("identity", "identity", True)


@pytest.mark.parametrize("places_in", [journal_places, identity_places, engine_places])
def test_damage_is_refused_or_harmless(patient, extent, places_in):
    places = list(places_in(pathlib.Path(patient.healthy)))
    chosen = places if extent == "all" else random.Random(SEED).sample(places, SAMPLE)
    verdicts = collections.Counter(map(patient.verdict, chosen))
    print(f"figure: {len(chosen)} {places_in.__name__.replace('_', ' ')}: {dict(verdicts)}")


def test_the_others_report_a_node_that_refuses_to_start_until_it_is_healed(patient):
    patient.heal()
    flip(patient.path("identity"), 20)
    patient.refuses("identity")
    parts = "2 of 3 replicas are up", f":{patient.node.peer[1]}: connect", "exit code 5"
    await_why(patient.cluster.nodes[0], CHECK_FAILED, *parts)
    patient.heal()
    patient.start()
    patient.check(*patient.cluster.nodes)
    patient.cluster.expect_serving()
