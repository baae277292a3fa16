"""A command without --node finds the cluster of `asterias dev`, and never another cluster.

The tests that need the default ports run in a network of their own.
"""
import json
import os
import signal
import time

import pytest
from _cli import DONE, UNREACHABLE, Background, assert_ended
from _cluster import HOST, run
from _relay import Server


class WebServer(Server):
    """Answers each request with this body, and announces this length."""

    def __init__(self, body, length):
        super().__init__()
        self.answer = b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (length, body)

    def serve_client(self, client):
        client.recv(65536)
        client.sendall(self.answer)


class EndlessServer(Server):
    def serve_client(self, client):
        client.recv(65536)
        client.sendall(b"HTTP/1.1 200 OK\r\n\r\n")
        while True:
            client.sendall(b": ping\n\n")
            time.sleep(0.1)  # the pace of the stream


@pytest.mark.namespaces
def test_the_other_nodes_are_found_when_the_first_is_dead(workdir):
    with Background("dev", "--nodes", 3, "--json") as dev:
        os.kill(dev.next_json()["nodes"][0]["pid"], signal.SIGKILL)
        dev.stderr.readline()
        changes = ["keyspace create orders --copies 1", "keyspace drop orders"]
        for line in ("status", "kv put k v", "kv get k", *changes):
            assert_ended(run(*line.split()), DONE)


@pytest.mark.namespaces
def test_another_cluster_on_a_nearby_port_is_named_and_left_alone(workdir):
    ports = ["--resp-port", 21000, "--http-port", 8083, "--peer-port", 7500]
    with Background("dev", "--keyspace", "orders", "--json", *ports) as dev:
        there = ["--node", dev.next_json()["nodes"][0]["redis"]]
        assert_ended(run("kv", "put", "orders:1", "mine", *there), DONE)
        for line in ("status", "why", "keyspace drop orders --force"):
            assert_ended(run(*line.split()), UNREACHABLE, f"answers at {HOST}:8083")
        for line in ("kv put orders:1 yours", "bench --seconds 1"):
            assert_ended(run(*line.split()), UNREACHABLE)
        assert run("kv", "get", "orders:1", *there).stdout == "mine\n"


@pytest.mark.namespaces
def test_an_endless_answer_at_the_first_port_does_not_hold_a_command_up(workdir):
    with EndlessServer((HOST, 8080)), Background("dev", "--json", "--http-port", 8081) as dev:
        dev.next_json()
        assert_ended(run("status"), DONE)


def test_a_web_server_and_a_truncated_answer_are_not_taken_for_a_node():
    with WebServer(b"<html>hello</html>", 18) as web:
        for line in ("why", "status", "keyspace list", "replica list", "keyspace drop a --force"):
            done = run(*line.split(), "--node-address", "%s:%d" % web.address, "--json")
            assert done.returncode == UNREACHABLE
            assert "is not the HTTP port of" in json.loads(done.stdout)["error"]
    with WebServer(b"ok\n", 900) as web:
        done = run("why", "--node", "%s:%d" % web.address)
        assert_ended(done, UNREACHABLE, "the answer is incomplete")
