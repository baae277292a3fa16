"""Real clients log in at the Redis port as the users of a node's configuration file."""
import signal
import socket

import pytest
import redis
from _cluster import Cluster, run
from _redis8 import has_code
from _resp import Resp
from _tap import PATIENCE, poll
from _users import configure_users, write_users

SECRET, OTHER = "correct horse", "battery staple"


@pytest.fixture
def node(start_cluster):
    cluster = Cluster(nodes=1)
    (node,) = cluster.nodes
    node.file = configure_users(node, {"default": SECRET, "bob": OTHER})
    node.prefix = ["prlimit", "--nofile=400"]
    start_cluster(cluster)
    return node


def cli(node, *words):
    done = run("-p", node.resp[1], "--no-auth-warning", *words, program="redis-cli")
    return (done.stdout + done.stderr).strip()


def test_redis_cli_and_redis_py_need_the_right_password(node):
    assert cli(node, "get", "k") == "NOAUTH Authentication required."
    assert cli(node, "-a", SECRET, "set", "k", "v") == "OK"
    assert cli(node, "--user", "bob", "-a", OTHER, "get", "k") == "v"
    refused = cli(node, "-a", OTHER, "get", "k")
    assert "WRONGPASS" in refused and "NOAUTH" in refused
    assert redis.Redis(*node.resp, username="bob", password=OTHER).get("k") == b"v"
    for wrong in ({}, {"password": OTHER}, {"username": "eve", "password": OTHER}):
        with pytest.raises(redis.RedisError) as raised:
            redis.Redis(*node.resp, **wrong).get("k")
        assert has_code(raised.value, "WRONGPASS") or "required" in str(raised.value)


def test_only_small_requests_are_read_before_the_login(node):
    for request, error in (
        (b"*11\r\n", "unauthenticated multibulk length"),
        (b"*2\r\n$4\r\nAUTH\r\n$16385\r\n", "unauthenticated bulk length"),
    ):
        with Resp(node.resp) as client:
            client.send(request)
            assert error in str(client.reply()) and client.at_end()


def test_sighup_reloads_the_users_unless_the_file_is_wrong_and_no_secret_is_shown(node):
    write_users(node.file, {"default": OTHER})
    node.process.send_signal(signal.SIGHUP)
    poll(lambda: cli(node, "-a", OTHER, "ping") == "PONG", PATIENCE, "the new password")
    assert "WRONGPASS" in cli(node, "-a", SECRET, "ping")
    shown = run("config", "--config", node.file).stdout
    assert "default" in shown.splitlines()[-1]

    node.file.write_text('[users]\ndefault = "plain"\n')
    node.process.send_signal(signal.SIGHUP)
    poll(lambda: "nothing was changed" in node.log(), PATIENCE, "the error in the log")
    assert cli(node, "-a", OTHER, "ping") == "PONG" and "plain" not in node.log()
    # A file that is empty, or was cut off before its users, must not open the port.
    for count, text in enumerate(("", "[users]\n", "insecure = true\n"), 1):
        node.file.write_text(text)
        node.process.send_signal(signal.SIGHUP)
        poll(lambda: node.log().count(" is empty") == count, PATIENCE, "the error in the log")
        assert "NOAUTH" in cli(node, "get", "k")

    client = redis.Redis(*node.resp, password=OTHER)
    shown += str(client.info()) + str(client.config_get("*")) + node.log()
    assert [word for word in (SECRET, OTHER, "scrypt") if word in shown] == []


def test_many_silent_clients_leave_descriptors_for_http_and_for_other_nodes(node):
    silent = [socket.create_connection(node.resp, 10) for _ in range(300)]
    # Connections are accepted in order, so the last one is refused after all others are handled.
    assert silent[-1].recv(100) == b"-ERR max number of clients reached\r\n"
    assert silent[-1].recv(100) == b""
    assert node.status(10.0) and "max_connections" not in node.log()
