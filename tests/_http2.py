"""Both ends of HTTP/2 frame by frame, and a service of gRPC, for the tests of the proxy."""
import collections
import concurrent.futures
import contextlib
import dataclasses
import queue
import socket
import socketserver
import threading

import grpc
import h2.config
import h2.connection
import h2.events
from _cluster import HOST, free_ports
from _tap import PATIENCE


@dataclasses.dataclass
class Message:
    interims: list = dataclasses.field(default_factory=list)
    head: dict | None = None
    body: bytes = b""
    trailers: dict | None = None
    ended: bool = False
    reset: int | None = None


class Peer:
    """It sends whatever it is told to, also what RFC 9113 forbids."""

    def __init__(self, sock, is_client):
        lenient = {"validate_outbound_headers": False, "normalize_outbound_headers": False}
        config = h2.config.H2Configuration(is_client, header_encoding="latin-1", **lenient)
        self.socket, self.h2 = sock, h2.connection.H2Connection(config)
        self.messages = collections.defaultdict(Message)
        self.stalled = set()  # the streams whose window is not opened again
        self.h2.initiate_connection()
        self.h2.increment_flow_control_window(2**30)
        self.flush()

    def flush(self):
        self.socket.sendall(self.h2.data_to_send())

    def read(self):
        """Returns the streams whose message has ended."""
        if not (data := self.socket.recv(1 << 20)):
            raise ConnectionError("the proxy has closed the connection")
        ended = []
        for event in self.h2.receive_data(data):
            message = self.messages[getattr(event, "stream_id", 0)]
            match event:
                case h2.events.InformationalResponseReceived():
                    message.interims.append(dict(event.headers))
                case h2.events.RequestReceived() | h2.events.ResponseReceived():
                    message.head = dict(event.headers)
                case h2.events.TrailersReceived():
                    message.trailers = dict(event.headers)
                case h2.events.DataReceived():
                    message.body += event.data
                    if event.stream_id not in self.stalled:
                        self.h2.acknowledge_received_data(len(event.data), event.stream_id)
                case h2.events.StreamEnded():
                    message.ended = True
                    ended.append(event.stream_id)
                case h2.events.StreamReset():
                    message.reset = event.error_code
        self.flush()
        return ended

    def send(self, stream, body, end=True):
        while body:
            while not (size := min(self.h2.local_flow_control_window(stream), 16384)):
                self.read()
            self.h2.send_data(stream, body[:size])
            self.flush()
            body = body[size:]
        if end:
            self.h2.end_stream(stream)
        self.flush()


class Client(Peer):
    def __init__(self, sock, host):
        super().__init__(sock, True)
        self.host = host

    def begin(self, method="GET", path="/", fields=(), end=True, host=None):
        stream = self.h2.get_next_available_stream_id()
        head = [(":method", method), (":scheme", "http"), (":path", path)]
        self.h2.send_headers(stream, [*head, (":authority", host or self.host), *fields], end)
        self.flush()
        return stream

    def answer_to(self, stream):
        while not self.messages[stream].ended and self.messages[stream].reset is None:
            self.read()
        return self.messages[stream]

    def ask(self, method="GET", path="/", fields=(), body=None, host=None):
        stream = self.begin(method, path, fields, body is None, host)
        if body is not None:
            self.send(stream, body)
        return self.answer_to(stream)


def frame(kind, flags, stream, payload=b""):
    return len(payload).to_bytes(3) + bytes([kind, flags]) + stream.to_bytes(4) + payload


def echo(peer, stream):
    peer.h2.send_headers(stream, [(":status", "200")])
    peer.send(stream, peer.messages[stream].body, end=False)
    peer.h2.send_headers(stream, [("x-sum", "1")], end_stream=True)


class Service(socketserver.ThreadingTCPServer):
    """Speaks only HTTP/2. It calls the first of `acts` for each whole request, or else `echo`."""

    daemon_threads = True

    def __init__(self):
        super().__init__((HOST, 0), socketserver.BaseRequestHandler)
        self.port, self.acts, self.seen, self.peers = self.server_address[1], [], [], []
        threading.Thread(target=self.serve_forever, args=[0.01], daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def finish_request(self, request, client_address):
        request.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        with contextlib.suppress(OSError):
            self.peers.append(peer := Peer(request, False))
            while True:
                for stream in peer.read():
                    self.seen.append(peer.messages[stream])
                    (self.acts.pop(0) if self.acts else echo)(peer, stream)
                    peer.flush()


class GrpcService:
    """The service `S`, whose messages are plain bytes."""

    def __init__(self, credentials=None):
        (self.port,), self.events = free_ports(1), queue.Queue()
        methods = {
            "Echo": grpc.stream_stream_rpc_method_handler(lambda words, _: (w for w in words)),
            "Port": grpc.unary_unary_rpc_method_handler(lambda *_: b"%d" % self.port),
            "Fail": grpc.unary_unary_rpc_method_handler(self.fail),
            "Wait": grpc.unary_unary_rpc_method_handler(self.wait),
        }
        self.server = grpc.server(concurrent.futures.ThreadPoolExecutor(4))
        self.server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("S", methods)])
        if credentials:
            self.server.add_secure_port(f"{HOST}:{self.port}", credentials)
        else:
            self.server.add_insecure_port(f"{HOST}:{self.port}")
        self.server.start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.server.stop(0).wait()

    @staticmethod
    def fail(request, context):
        context.set_trailing_metadata([("detail-bin", request)])
        context.abort(grpc.StatusCode.ALREADY_EXISTS, "déjà vu ")

    def wait(self, _, context):
        """Reports the time that is left, and then the end of the call."""
        ended = threading.Event()
        context.add_callback(ended.set)
        self.events.put(context.time_remaining())
        self.events.put(ended.wait(PATIENCE))
        return b""
