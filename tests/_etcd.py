"""Clients of an etcd port, and Debian's etcd as a peer."""
import base64
import contextlib
import http.client
import json
import os
import pathlib
import queue
import ssl
import subprocess
import tempfile
import threading
from collections.abc import Iterator, Sequence
from typing import IO, Any

from _background import Child
from _cluster import HOST, PATIENT, free_ports
from _tap import PATIENCE, poll

os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"  # its handlers may hang when a test starts a process

Address = tuple[str, int]
Message = dict[str, Any]
# For Cluster: a command outlasts a machine that stands still for some seconds.
WITH_PORT: dict[str, Any] = {"etcd": True, "options": PATIENT}
NO_PROXY = [("grpc.enable_http_proxy", 0)]


def b64(text: str | bytes) -> str:
    return base64.b64encode(text.encode() if isinstance(text, str) else text).decode()


def plain(text: str) -> str:
    return base64.b64decode(text).decode()


ALL_KEYS = {"key": b64("\0"), "range_end": b64("\0")}


def prefix(text: str) -> Message:
    return {"key": b64(text), "range_end": b64(text[:-1] + chr(ord(text[-1]) + 1))}


class Refused(Exception):
    def __init__(self, code: int, message: str) -> None:
        super().__init__(code, message)
        self.code, self.message = code, message


class Routes:
    """The JSON routes, on one connection."""

    def __init__(
        self, address: Address, token: str = "", tls: ssl.SSLContext | None = None
    ) -> None:
        self.address = address
        self.headers = {"Authorization": token} if token else {}
        self.link = http.client.HTTPConnection(*address, timeout=PATIENCE)
        if tls:
            self.link = http.client.HTTPSConnection(*address, timeout=PATIENCE, context=tls)

    def ask(self, route: str, request: Message | None = None) -> Message:
        try:
            self.link.request("POST", f"/v3/{route}", json.dumps(request or {}), self.headers)
            response = self.link.getresponse()
            answer: Message = json.loads(response.read())
        except (OSError, http.client.HTTPException):
            self.link.close()
            raise
        if response.status != 200:
            raise Refused(answer["code"], answer["message"])
        return answer

    def serves(self) -> bool:
        with contextlib.suppress(OSError, http.client.HTTPException, Refused):
            return bool(self.ask("kv/range", {"key": b64("ready")}))
        return False

    def put(self, key: str, value: str = "", **more: Any) -> int:
        answer = self.ask("kv/put", {"key": b64(key), "value": b64(value), **more})
        return int(answer["header"]["revision"])

    def keys(self, **more: Any) -> dict[str, str]:
        found = self.ask("kv/range", ALL_KEYS | more).get("kvs", [])
        return {plain(one["key"]): plain(one.get("value", "")) for one in found}

    def login(self, name: str, password: str) -> str:
        return str(self.ask("auth/authenticate", {"name": name, "password": password})["token"])

    def watch(self, *requests: Message) -> "Stream":
        link = http.client.HTTPConnection(*self.address, timeout=PATIENCE)
        link.request("POST", "/v3/watch", "".join(map(json.dumps, requests)), self.headers)
        return Stream(link)

    def create_watch(self, request: Message) -> "Stream":
        stream = self.watch({"create_request": request})
        assert stream.next()["created"]
        return stream


class Stream:
    """The responses of /v3/watch."""

    def __init__(self, link: http.client.HTTPConnection) -> None:
        self.link, self.response = link, link.getresponse()

    def next(self) -> Message:
        line = json.loads(self.response.readline())
        if "error" in line:
            raise Refused(line["error"]["grpc_code"], line["error"]["message"])
        result: Message = line["result"]
        return result

    def events_until(self, revision: int) -> list[Message]:
        events: list[Message] = []
        while not events or int(events[-1]["kv"]["mod_revision"]) < revision:
            response = self.next()
            assert not response.get("canceled"), response
            events += response.get("events", [])
        return events


def serving(address: Address, tls: ssl.SSLContext | None = None) -> Routes:
    routes = Routes(address, tls=tls)
    poll(routes.serves, PATIENCE, f"the etcd port {address[1]}")
    return routes


def etcdctl_command(addresses: list[Address], *words: object, scheme: str = "http") -> list[str]:
    endpoints = ",".join(f"{scheme}://{host}:{port}" for host, port in addresses)
    patience = [f"--command-timeout={PATIENCE}s", f"--dial-timeout={PATIENCE}s"]
    return ["etcdctl", f"--endpoints={endpoints}", *patience, *map(str, words)]


def etcdctl(addresses: list[Address], *words: object, stdin: str = "", scheme: str = "http") -> str:
    """What it has printed, on both streams."""
    command = etcdctl_command(addresses, *words, scheme=scheme)
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)
    return done.stdout + done.stderr


class Running:
    """A program that goes on, and the lines that it prints."""

    def __init__(self, command: list[str]) -> None:
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)
        self.lines: queue.Queue[str] = queue.Queue()
        threading.Thread(target=self.collect, args=[self.process.stdout], daemon=True).start()

    def collect(self, output: IO[str]) -> None:
        for line in output:
            self.lines.put(line.rstrip("\n"))

    def read(self, count: int = 1) -> list[str]:
        return [self.lines.get(timeout=PATIENCE) for _ in range(count)]

    def __enter__(self) -> "Running":
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait()


@contextlib.contextmanager
def real_etcd(pki: pathlib.Path | None = None, options: Sequence[str] = ()) -> Iterator[Address]:
    """With a folder of certificates(), it takes only TLS."""
    port, peer_port = free_ports(2)
    url, peer = f"{'https' if pki else 'http'}://{HOST}:{port}", f"http://{HOST}:{peer_port}"
    with tempfile.TemporaryDirectory(prefix="asterias-etcd-") as data:
        command = ["etcd", "--data-dir", data, "--name", "peer", f"--initial-cluster=peer={peer}"]
        command += ["--listen-client-urls", url, "--advertise-client-urls", url]
        command += ["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, *options]
        if pki:
            command += [f"--cert-file={pki}/server.crt", f"--key-file={pki}/server.key"]
        with Child(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL):
            tls = ssl.create_default_context(cafile=pki / "ca.crt") if pki else None
            serving((HOST, port), tls)
            yield HOST, port
