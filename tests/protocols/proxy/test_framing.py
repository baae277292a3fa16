"""Generated odd requests, which the proxy and nginx must not frame differently.

Each stream of bytes goes to one echo service in three ways: through the proxy, through nginx, and
through the proxy and then nginx. A server may refuse a request that the other takes. If both take
it, they must find the same body, and the same start of the next request."""
import contextlib
import itertools
import os
import random
import re
import shutil
import socket

import pytest
from _background import Child
from _cluster import HOST, free_ports
from _tap import PATIENCE, SHORT_PATIENCE, poll

NGINX = shutil.which("nginx", path=os.environ["PATH"] + ":/usr/sbin")
CONFIG = """
daemon off; master_process off; pid nginx.pid; error_log stderr crit; events {}
http {
  access_log off; underscores_in_headers on;
  client_body_temp_path t; proxy_temp_path t; fastcgi_temp_path t; uwsgi_temp_path t;
  scgi_temp_path t;
  server { listen %s:%d; location / { proxy_pass http://%s:%d; proxy_ignore_client_abort on; } }
}
"""
HIDDEN = b"GET /hidden HTTP/1.1\r\nHost: a\r\n\r\n"
ODD_BYTES = b" \t\r\n\x00\x0b\x0c\x7f\x85\xa0_-:;,\"+0x"
ODD_LINES = [
    b"Content-Length: %d",
    b"Content-Length: 0",
    b"Content-Length: +%d",
    b"Content-Length: 000%d",
    b"Content-Length: %d, %d",
    b"Content-Length: 18446744073709551621",
    b"Content-Length:\r\n %d",
    b"Content_Length: 0",
    b"Transfer-Encoding: chunked",
    b"Transfer-Encoding: identity",
    b"Transfer-Encoding: chunked, identity",
    b"Transfer-Encoding: gzip, chunked",
    b"Transfer-Encoding:",
    b"Transfer_Encoding: chunked",
    b" Transfer-Encoding: chunked",
    b"A: b\nTransfer-Encoding: chunked",
    b"Connection: keep-alive, Content-Length, Transfer-Encoding",
    b"Connection: upgrade\r\nUpgrade: websocket",
    b"Expect: 100-continue",
    b"TE: chunked",
]


def chunks(chance, body):
    out = b""
    while body:
        size = chance.randint(1, len(body))
        form = chance.choice([b"%x", b"%X", b"00%x", b"%x;a=b", b'%x;a="\\""', b"%x ;a"])
        out, body = out + form % size + b"\r\n" + body[:size] + b"\r\n", body[size:]
    return out + b"0\r\n" + chance.choice([b"", b"A: b\r\n", b"Content-Length: 5\r\n"]) + b"\r\n"


def odd_request(chance, number):
    body = chance.choice([b"", b"abc", HIDDEN, b"0\r\n\r\n" + HIDDEN])
    if chance.random() < 0.5:
        lines = [b"Transfer-Encoding: " + chance.choice([b"chunked", b"ChunKed\t"])]
        body = chunks(chance, body)
    else:
        lines = [b"Content-Length: %d"]
    lines += [b"Host: a", *chance.choices(ODD_LINES, k=chance.choice([0, 0, 1, 1, 2]))]
    chance.shuffle(lines)
    method = chance.choice([b"GET", b"POST", b"PUT", b"DELETE", b"HEAD"])
    version = chance.choice([b"1.1"] * 5 + [b"1.0\r\nConnection: keep-alive"])
    first = chance.choice([b"", b"", b"\r\n"]) + method + b" /direct/%d HTTP/" % number + version
    headers = b"\r\n".join(lines).replace(b"%d", b"%d" % len(body))
    rest = bytearray(b"\r\n%s\r\n\r\n%s" % (headers, body))
    for _ in range(chance.choice([0, 0, 0, 1, 2])):
        at = chance.randrange(len(rest))
        rest[at : at + chance.randint(0, 1)] = chance.choices(ODD_BYTES, k=chance.randint(0, 1))
    return first + rest


def echo(handler):
    path = handler.path.replace("/behind", "/direct")
    body = handler.seen.body.replace(b"/behind", b"/direct")
    handler.answer(X_Seen=f"{handler.command} {path} {body.hex()}")


def requests_found(address, stream):
    """Returns what the service has seen of each request, up to the first that was refused."""
    received = b""
    with socket.create_connection(address, SHORT_PATIENCE) as client:
        client.sendall(stream)
        with contextlib.suppress(OSError):  # the server may have closed already
            client.shutdown(socket.SHUT_WR)
        with contextlib.suppress(ConnectionResetError):
            while piece := client.recv(65536):
                received += piece
    responses = [one for one in received.split(b"HTTP/1.1 ")[1:] if not one.startswith(b"100")]
    seen = (re.search(rb"\r\nX-Seen: ([^\r]*)", one) for one in responses)
    return [found[1].strip() for found in itertools.takewhile(bool, seen)]


def accepts(address):
    with socket.socket() as client:
        return client.connect_ex(address) == 0


@contextlib.contextmanager
def nginx(folder, backend):
    address = (HOST, free_ports(1)[0])
    (folder / "nginx.conf").write_text(CONFIG % (*address, HOST, backend.server_port))
    with Child([NGINX, "-e", "stderr", "-p", f"{folder}/", "-c", "nginx.conf"]):
        poll(lambda: accepts(address), PATIENCE, "nginx")
        yield address


def test_no_header_reaches_a_service_that_could_take_it_for_framing(site):
    backend = site.add()
    odd = b"Content_Length: 5\r\nTransfer_Encoding: chunked"
    site.exchange(b"GET / HTTP/1.1\r\nHOST\r\n%s\r\n\r\n" % odd)
    assert [name for name in backend.seen[0].headers if "_" in name] == []


def test_a_response_with_an_unknown_coding_ends_with_its_connection(site):
    backend = site.add()
    for coding, status in ((b"identity", 200), (b"gzip", 502), (b"xchunked", 502)):
        response = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: %s\r\n\r\nbody" % coding
        backend.act = lambda handler, response=response: handler.raw(response)
        answer = site.ask()
        assert (answer.status, answer.body == b"body") == (status, status == 200)


@pytest.mark.parametrize("streams", [150, pytest.param(20_000, marks=pytest.mark.soak("framing"))])
def test_the_proxy_and_nginx_find_the_same_requests(node, sites, seed, tmp_path, streams):
    """The proxy and nginx frame generated odd requests alike."""
    direct, chained = sites(node), sites(node)
    direct.route(host="*")
    chained.route(host="*", path="/behind")
    backend = direct.add()
    backend.act = echo
    chance, compared = random.Random(seed), 0
    with nginx(tmp_path, backend) as peer:
        chained.register("nginx", peer[1])
        for _ in range(streams):
            stream = b"".join(odd_request(chance, number) for number in range(3))
            ours = requests_found(node.proxy, stream)
            for theirs in (
                requests_found(peer, stream),
                requests_found(node.proxy, stream.replace(b"/direct", b"/behind")),
            ):
                both = min(len(ours), len(theirs))
                assert ours[:both] == theirs[:both], stream
                compared += both
            backend.seen.clear()
            backend.clients.clear()
    print(f"{compared} requests were taken by both sides")
    assert compared > streams / 2
