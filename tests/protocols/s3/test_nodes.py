"""Transfers on the S3 port while nodes die."""
import contextlib
import http.client
import os

import pytest
from _s3 import MIB, client, content, make_bucket, send
from _tap import PATIENCE, poll


@pytest.mark.cluster(s3=True)
def test_one_request_outlives_the_leader_and_a_lone_node_says_that_it_cannot_serve(cluster):
    s3, data = client(cluster.nodes[0]), os.urandom(12 * MIB)
    make_bucket(s3, "big")
    s3.put_object(Bucket="big", Key="first", Body=data)
    leader = cluster.leader("@files")
    gateway, other = [node for node in cluster.nodes if node is not leader]
    with contextlib.closing(http.client.HTTPConnection(*gateway.s3, timeout=PATIENCE)) as link:
        link.request("PUT", "/big/k", data[: 6 * MIB], {"Content-Length": len(data)})
        received = "asterias_s3_received_bytes_total"
        poll(lambda: gateway.metric(received) >= 6 * MIB, PATIENCE, "half of the body")
        assert send(other, "HEAD", "/big/k")[0] != 200
        leader.kill()
        link.send(data[6 * MIB :])
        response = link.getresponse()
        assert response.status == 200, response.read()
    assert content(client(other), "big", "k") == data
    other.kill()
    status, _, body = send(gateway, "GET", "/big/k")
    assert status == 503 and b"ServiceUnavailable" in body
