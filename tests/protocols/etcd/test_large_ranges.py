"""Ranges that are longer than one reply of the leader."""
from collections.abc import Callable, Iterator

import grpc
import pytest
from _cluster import Node
from _etcd import NO_PROXY, PATIENCE, WITH_PORT, Refused, Routes, b64, plain, prefix, serving
from etcd3 import etcdrpc

KEYS = [f"k{number:03}" for number in range(34)]
VALUE_BYTES = 1_000_000
Read = Callable[..., etcdrpc.RangeResponse]


@pytest.fixture(scope="module")
def routes(start_node: Callable[..., Node]) -> Routes:
    made = serving(start_node(**WITH_PORT).etcd)
    for key in KEYS:
        made.put(key, key.ljust(VALUE_BYTES))
    return made


@pytest.fixture(scope="module")
def read(routes: Routes) -> Iterator[Read]:
    options = [*NO_PROXY, ("grpc.max_receive_message_length", -1)]
    with grpc.insecure_channel("%s:%d" % routes.address, options) as channel:
        stub = etcdrpc.KVStub(channel)
        yield lambda **more: stub.Range(
            etcdrpc.RangeRequest(key=b"k", range_end=b"l", **more), PATIENCE
        )


def keys_of(response: etcdrpc.RangeResponse) -> list[str]:
    assert all(one.value == one.key.ljust(VALUE_BYTES) for one in response.kvs)
    return [one.key.decode() for one in response.kvs]


@pytest.mark.parametrize("limit", [0, 33, 34, 10_000])
def test_a_long_range_comes_whole_up_to_its_limit(read: Read, limit: int) -> None:
    found = read(limit=limit)
    assert keys_of(found) == KEYS[: limit or None]
    assert (found.more, found.count) == (limit == 33, len(KEYS))


def test_a_long_range_follows_its_revision_and_its_filter(read: Read) -> None:
    found = read(revision=len(KEYS), min_mod_revision=3)
    assert keys_of(found) == KEYS[1:-1]
    assert (found.count, found.header.revision) == (len(KEYS) - 1, len(KEYS) + 1)


def test_a_long_range_comes_as_json(routes: Routes) -> None:
    found = routes.ask("kv/range", prefix("k") | {"limit": 33})
    assert [plain(one["key"]) for one in found["kvs"]] == KEYS[:33]
    assert found["kvs"][-1]["value"] == b64(KEYS[32].ljust(VALUE_BYTES))
    assert (found["more"], found["count"], found["header"]["revision"]) == (True, "34", "35")


def test_a_long_range_in_another_order_is_refused(routes: Routes) -> None:
    with pytest.raises(Refused, match="etcd-response-bytes-max"):
        routes.ask("kv/range", prefix("k") | {"sort_order": "DESCEND"})
