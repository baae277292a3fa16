"""The HTTP client of the command line: proxies, limits, and TLS."""
import json
import os
import pathlib
import ssl

import pytest
from _cli import DONE, FAILED, UNREACHABLE
from _cluster import fetch, run
from _relay import Relay, Server

pytestmark = pytest.mark.cluster(nodes=1)


class Web(Server):
    """Sends the pieces that `answer(path)` returns, and records the paths."""

    def __init__(self, answer):
        super().__init__()
        self.answer, self.paths = answer, []

    def serve_client(self, client):
        self.paths.append(client.recv(65536).split()[1].decode())
        for piece in self.answer(self.paths[-1]):
            client.sendall(piece)


def status(address, *options, **environment):
    node = "{}:{}".format(*address)
    return run("status", "--json", "--node", node, *options, env={**os.environ, **environment})


def test_a_reply_may_come_in_chunks(cluster):
    def chunked(path):
        body = fetch(cluster.nodes[0].http, path).encode()
        yield b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n"
        for chunk in (body[:2], body[2:], b""):
            yield b"%x\r\n%s\r\n" % (len(chunk), chunk)

    with Web(chunked) as proxy:
        result = status(proxy.address)
    assert result.returncode == DONE, result.stderr
    assert json.loads(result.stdout)["node"] == 1


@pytest.mark.parametrize("port, words", [("http", ["status"]), ("resp", ["kv", "put", "k", "v"])])
def test_a_proxy_chooses_its_certificate_by_sni(cluster, pki, port, words):
    contexts = {name: ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER) for name in ("client", "localhost")}
    for name, context in contexts.items():
        context.load_cert_chain(pki / f"{name}.crt", pki / f"{name}.key")
    default, names = contexts["client"], set()

    def choose(connection, name, _):
        names.add(name)
        connection.context = contexts.get(name, default)

    default.sni_callback = choose
    with Relay(getattr(cluster.nodes[0], port), tls=default) as proxy:
        words = [*words, "--tls-ca", pki / "ca.crt", "--node"]
        run(*words, f"localhost:{proxy.address[1]}", code=DONE)
        by_address = run(*words, f"127.0.0.1:{proxy.address[1]}")
        assert "refused: IP address mismatch" in by_address.stderr
    assert names == {"localhost", None}


def test_proxies_of_the_environment_and_redirects_are_not_followed(cluster):
    with Web(lambda _: []) as elsewhere:
        url = "http://{}:{}/".format(*elsewhere.address)
        proxies = {"http_proxy": url, "all_proxy": url, "no_proxy": "", "NO_PROXY": ""}
        assert status(cluster.nodes[0].http, **proxies).returncode == DONE
        with Web(lambda _: [f"HTTP/1.1 307 Moved\r\nLocation: {url}\r\n\r\n".encode()]) as moved:
            assert status(moved.address).returncode == UNREACHABLE
        assert not elsewhere.paths


def test_a_reply_has_a_limit():
    def huge(path):
        yield b"HTTP/1.1 200 OK\r\n\r\n"
        yield from [b"ok\n"] if path == "/livez" else 65 * [bytes(2**20)]

    with Web(huge) as server:
        result = status(server.address)
    assert result.returncode == UNREACHABLE
    assert "longer than 64 MiB" in result.stderr


def test_tls_is_checked_as_on_the_redis_port(locked, pki, monkeypatch):
    authority, name, own = locked.tls[:2], locked.tls[2:4], locked.tls[4:]
    for tls, text in (
        ([*name, *own], "authority with --tls-ca FILE"),
        (["--tls-ca", pki / "client.crt", *name, *own], "of the node was refused"),
        ([*authority, *own], "refused: IP address mismatch"),
        ([*authority, *own, "--tls-name", "other"], "refused: hostname mismatch"),
        ([*authority, *own, "--tls-name", "my node"], "refused: hostname mismatch"),
        ([*authority, *own, "--tls-name", "localhost:80/"], "refused: hostname mismatch"),
        ([*authority, *name], "certificate required"),
    ):
        result = locked.ask("status", port=locked.node.http, tls=tls)
        assert (result.returncode, text in result.stderr) == (UNREACHABLE, True), result.stderr
    monkeypatch.setenv("SSL_CERT_FILE", str(pki / "ca.crt"))
    for tls in ([*name, *own], ["--tls-no-verify", "--tls-name", "my node", *own]):
        result = locked.ask("status", port=locked.node.http, tls=tls)
        assert result.returncode == DONE, result.stderr


def test_only_a_request_needs_libcurl(node, tmp_path):
    assert "libcurl" not in pathlib.Path(f"/proc/{node.process.pid}/maps").read_text("utf-8")
    (tmp_path / "libcurl.so.4").touch()
    result = status(node.http, LD_LIBRARY_PATH=str(tmp_path))
    assert result.returncode == FAILED
    assert "apt-get install libcurl4" in result.stderr
