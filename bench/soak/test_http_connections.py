"""One node with its default settings holds many HTTP connections, and serves beside them."""
import http.client
import time

import pytest
from _cluster import Cluster, Node
from _http import Http
from _idle import allow_descriptors, pss
from _tap import equal, expect

KIB_EACH_MOST = 32
WATCHED_SECONDS = 5


def viewer(node: Node) -> http.client.HTTPResponse:
    api = Http(node)
    api.send("GET", "/v1/events")
    stream = api.link.getresponse()
    equal(stream.status, 200, "status of a stream")
    return stream


def read_all(streams: list[http.client.HTTPResponse]) -> None:
    for stream in streams:
        expect(stream.read1(), "a stream has ended")


@pytest.mark.soak("http_connections")
def test_connections(idle: int = 10_000, viewers: int = 1000) -> None:
    """10,000 idle HTTP connections and 1,000 event streams take at most 32 KiB each."""
    expect(allow_descriptors() >= 16_384, "this needs 16,384 descriptors (ulimit -Hn)")
    with Cluster(nodes=1) as cluster:
        node = cluster.nodes[0]
        Http(node).call("SET", "k", "v" * 256)
        empty = pss(node.process.pid)
        apis = [Http(node) for _ in range(idle)]
        for api in apis:
            api.call("GET", "k")
        with_idle = pss(node.process.pid)
        streams = [viewer(node) for _ in range(viewers)]
        end = time.monotonic() + WATCHED_SECONDS
        while time.monotonic() < end:
            read_all(streams)
        with_streams = pss(node.process.pid)
        cluster.expect_serving()
        for api in apis:  # this fails on a connection that the node has closed
            api.call("PING")
    each = (with_idle - empty) / idle / 1024, (with_streams - with_idle) / viewers / 1024
    print(
        f"figure: {idle} idle connections of {each[0]:.1f} KiB, {viewers} event streams of "
        f"{each[1]:.1f} KiB; the node has {with_streams >> 20} MiB (PSS)"
    )
    expect(max(each) <= KIB_EACH_MOST, f"more than {KIB_EACH_MOST} KiB each")
