"""What the tests of names and DNS share."""
import functools

import dns.exception
import dns.message
import dns.query
import dns.rcode
from _locks import fields, surely
from _tap import PATIENCE, poll
from _web import QuietHandler, WebServer


def register(node, name, identity, address, port, *options):
    reply = surely(node, "SERVICE.REGISTER", name, identity, address, port, *options)
    assert reply in (0, 1), reply


def instances(node, *words):
    """{ID: fields} of SERVICE.FIND."""
    reply = surely(node, "SERVICE.FIND", *words)
    assert isinstance(reply, list), reply
    return {one["id"].decode(): one for one in map(fields, fields(reply)["instances"])}


def ask(node, name, kind="A", tcp=False, **options):
    """The response, as dnspython reads it. A datagram may be lost, so it is sent again."""
    query = dns.message.make_query(name, kind, **options)
    send = dns.query.tcp if tcp else dns.query.udp

    attempt = functools.partial(send, query, node.dns[0], port=node.dns[1], timeout=2)
    return poll(
        attempt, PATIENCE, f"a response for {name}", (dns.exception.Timeout, ConnectionError)
    )


def records(node, name, kind="A", **options):
    """The sorted data of the answers, or the name of the error."""
    response = ask(node, name, kind, **options)
    if response.rcode() != dns.rcode.NOERROR:
        return dns.rcode.to_text(response.rcode())
    return sorted(record.to_text() for some in response.answer for record in some)


def await_records(node, name, expected, kind="A"):
    poll(lambda: records(node, name, kind) == expected, PATIENCE, f"{name} is {expected} at {node}")


class Backend(WebServer):
    """A web server on loopback. It answers with `status`, or not at all while that is None."""

    def __init__(self, host, status=200, location=""):
        super().__init__(BackendHandler, host)
        self.status, self.location, self.paths = status, location, []
        self.host, self.port = self.server_address


class BackendHandler(QuietHandler):
    def do_GET(self):
        self.server.paths.append(self.path)
        status = self.server.status
        if status is None:
            self.rfile.read()
            return
        self.wfile.write(b"HTTP/1.1 103 Early Hints\r\n\r\n" * (self.path == "/up"))
        self.send_response(status)
        self.send_header("Location", self.server.location)
        self.end_headers()
        self.wfile.write(self.server.host.encode())
