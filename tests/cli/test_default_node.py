#!/usr/bin/python3
"""Commands without --node: whom they ask when the first node of `asterias dev` is silent, and that
it is never somebody else's cluster; and answers of what is no node. Needs the default ports, so it
runs in a network of its own; where that cannot be had it is skipped, and says so."""
import json
import os
import shutil
import signal
import socket
import sys
import tempfile
import threading

from _cluster import HOST, run
from _sandbox import Unavailable, enter
from _tap import Claims, equal, expect
from command_line import Process

DONE, FAILED, USAGE, UNREACHABLE, CHECK_FAILED, REFUSED = range(6)
PAGE = b"<html>hello</html>"


class Server:
    """Answers every connection on a port with these bytes, in pieces a moment apart."""

    def __init__(self, port, *pieces, pause=0.0):
        self.pieces, self.ended = pieces, threading.Event()
        self.pause = pause
        self.listener = socket.create_server((HOST, port))
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        while True:
            try:
                connection, _ = self.listener.accept()
            except OSError:
                return
            threading.Thread(target=self.answer, args=[connection], daemon=True).start()

    def answer(self, connection):
        with connection:
            try:
                connection.recv(65536)
                for piece in self.pieces:
                    connection.sendall(piece)
                    if self.ended.wait(self.pause):
                        return
            except OSError:
                pass  # whoever asked is gone

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.ended.set()
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()


def http(body, length=None):
    head = f"HTTP/1.1 200 OK\r\nContent-Length: {len(body) if length is None else length}\r\n\r\n"
    return head.encode() + body


def own_cluster(directory):
    """the first node is dead: the others of its cluster are found, for reads and for orders"""
    with Process("dev", "--nodes", 3, "--data", f"{directory}/own", "--json") as dev:
        card = json.loads(dev.stdout.readline())
        os.kill(card["nodes"][0]["pid"], signal.SIGKILL)
        dev.stderr.readline()
        for arguments in (["status"], ["kv", "put", "k", "v"], ["kv", "get", "k"],
                          ["keyspace", "create", "orders", "--copies", 1],
                          ["keyspace", "drop", "orders"]):
            done = run(*arguments)
            equal(done.returncode, DONE, f"{arguments} with {done.stderr}")


def other_cluster(directory):
    """another cluster beside it is not taken for it: nothing is read, written or dropped there"""
    ports = ["--resp-port", 21000, "--http-port", 8083, "--peer-port", 7500]
    with Process("dev", "--data", f"{directory}/other", "--keyspace", "orders", "--json", *ports) \
            as dev:
        dev.stdout.readline()
        there = ["--node", f"{HOST}:21000"]
        equal(run("kv", "put", *there, "orders:1", "mine").returncode, DONE)
        for arguments in (["status"], ["why"], ["keyspace", "drop", "orders", "--force"],
                          ["kv", "put", "orders:1", "yours"], ["bench", "--seconds", 1]):
            done = run(*arguments)
            equal(done.returncode, UNREACHABLE, f"{arguments} with {done.stdout} {done.stderr}")
            if arguments[0] in ("status", "why", "keyspace"):
                expect(f"answers at {HOST}:8083" in done.stderr, done.stderr)
        equal(run("kv", "get", *there, "orders:1").stdout, "mine\n")


def no_node(_):
    """a web server, and an answer that broke off, are no word of a node"""
    with Server(9000, http(PAGE)):
        for arguments in (["why"], ["status"], ["keyspace", "list"], ["replica", "list"],
                          ["keyspace", "drop", "orders", "--force"]):
            done = run(*arguments, "--node-address", f"{HOST}:9000", "--json")
            equal(done.returncode, UNREACHABLE, f"{arguments} with {done.stdout}")
            expect("is not the HTTP port of" in json.loads(done.stdout)["error"], done.stdout)
    with Server(9001, http(b"ok\n", 900)):
        done = run("why", "--node", f"{HOST}:9001")
        equal(done.returncode, UNREACHABLE, done.stdout)
        expect("the answer is incomplete" in done.stderr, done.stderr)


def endless(directory):
    """what answers for ever at the first port holds nobody up"""
    with Server(8080, b"HTTP/1.1 200 OK\r\n\r\n", *[b": ping\n\n"] * 600, pause=0.1):
        ports = ["--http-port", 8081]
        with Process("dev", "--data", f"{directory}/endless", "--json", *ports) as dev:
            dev.stdout.readline()
            equal(run("status").returncode, DONE)


def main():
    try:
        enter()
    except Unavailable as error:
        print(f"skip commands without --node need a network of their own: {error}")
        return
    claims = Claims()
    directory = tempfile.mkdtemp(prefix="asterias-test-")
    claims.run([own_cluster, other_cluster, no_node, endless], directory)
    if not claims.failed:
        shutil.rmtree(directory)
    claims.end()


if __name__ == "__main__":
    sys.exit(main())
