"""For the tests of calls: a service that records its requests."""
import contextlib

from _backend import Backend
from _locks import surely


@contextlib.contextmanager
def service(node, name, answer=lambda seen: (200, {}, seen.body)):
    """Registers it, and yields the list of its requests.

    `answer` returns status, headers and body for a request, or None to close the connection.
    """

    def act(handler):
        if response := answer(handler.seen):
            status, headers, body = response
            handler.answer(status, body, **headers)
        else:
            handler.raw()

    with Backend(name) as server:
        server.act = act
        surely(node, "SERVICE.REGISTER", name, name.replace("/", "-"), *server.server_address)
        surely(node, "SERVICE.FIND", "NAME", name)  # so that the copy of the node is current
        yield server.seen
