"""Small servers on loopback that stand between the command line and a node."""
import collections
import contextlib
import select
import socket
import socketserver
import ssl
import threading
import time
from typing import Any, Self

Address = tuple[str, int]


class Server(socketserver.ThreadingTCPServer):
    """Serves within a `with` block. A subclass defines serve_client."""

    daemon_threads = True
    allow_reuse_address = True

    def __init__(self, address: Address = ("127.0.0.1", 0)) -> None:
        super().__init__(address, socketserver.BaseRequestHandler)
        self.address: Address = self.socket.getsockname()

    def __enter__(self) -> Self:
        threading.Thread(target=self.serve_forever, args=[0.05], daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self.server_close()

    def finish_request(self, request: Any, client_address: Any) -> None:
        with contextlib.suppress(OSError):  # the client may leave at any time
            self.serve_client(request)

    def serve_client(self, client: socket.socket) -> None:
        raise NotImplementedError


class Relay(Server):
    """Forwards each connection to `target`. With `tls`, it speaks TLS to its clients."""

    def __init__(
        self,
        target: Address,
        address: Address = ("127.0.0.1", 0),
        tls: ssl.SSLContext | None = None,
    ) -> None:
        super().__init__(address)
        self.target, self.tls = target, tls

    def serve_client(self, client: socket.socket) -> None:
        if self.tls:
            client = self.tls.wrap_socket(client, server_side=True)
        forward(client, self.target)


def forward(client: socket.socket, target: Address) -> None:
    with client, socket.create_connection(target) as node:
        while True:
            for source in select.select([client, node], [], [])[0]:
                data = source.recv(65536)
                if not data:
                    return
                (node if source is client else client).sendall(data)


class LongLink(Server):
    """Forwards each connection to `target`, and delays its bytes by `seconds` in each direction.
    While `is_cut` is set, it accepts connections and passes nothing."""

    def __init__(
        self, target: Address, seconds: float, host: str = "127.0.0.1", port: int = 0
    ) -> None:
        super().__init__((host, port))
        self.target, self.seconds, self.is_cut = target, seconds, False
        self.passed_bytes = 0

    def serve_client(self, client: socket.socket) -> None:
        with client, socket.create_connection(self.target) as node:
            open_ends = [client, node]
            for end in open_ends:
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            flying: collections.deque[tuple[float, socket.socket, bytes]] = collections.deque()
            while True:
                wait = max(0.0, flying[0][0] - time.monotonic()) if flying else None
                for source in select.select(open_ends, [], [], 0.1 if self.is_cut else wait)[0]:
                    if not (data := source.recv(1 << 20)):
                        open_ends.remove(source)
                    other = node if source is client else client
                    flying.append((time.monotonic() + self.seconds, other, data))
                while flying and not self.is_cut and flying[0][0] <= time.monotonic():
                    _, end, data = flying.popleft()
                    if not data:
                        return
                    end.sendall(data)
                    self.passed_bytes += len(data)
