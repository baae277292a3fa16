"""A real redis-server, with which tests compare Asterias."""
import contextlib
import socket
import subprocess
import tempfile

from _background import Child
from _cluster import HOST, free_ports
from _tap import PATIENCE, poll


@contextlib.contextmanager
def redis_server(*options, program="redis-server"):
    """Runs a server that saves nothing by itself, and yields its address."""
    (port,) = free_ports(1)
    with tempfile.TemporaryDirectory() as directory:
        words = ["--bind", HOST, "--port", port, "--save", "", "--dir", directory, *options]
        command = [program, *map(str, words)]
        with Child(command, stdout=subprocess.DEVNULL):
            poll(lambda: listens(port), PATIENCE, "redis-server")
            yield HOST, port


def listens(port):
    with socket.socket() as probe:
        return probe.connect_ex((HOST, port)) == 0
