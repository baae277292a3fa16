"""A client of MQTT that shows each packet, and paho's client with a list of what it receives."""
import collections
import contextlib
import functools
import socket
import struct
import uuid

import paho.mqtt.client as paho
from _tap import PATIENCE, SHORT_PATIENCE, poll
from paho.mqtt.properties import Properties, VariableByteIntegers

CONNECT, CONNACK, PUBLISH, PUBACK, PUBREC, PUBREL, PUBCOMP = range(1, 8)
SUBSCRIBE, SUBACK, UNSUBSCRIBE, UNSUBACK, PINGREQ, PINGRESP, DISCONNECT = range(8, 15)
NO_LOCAL, KEEPS_RETAIN, IF_NEW, NO_RETAINED = 4, 8, 16, 32
Message = collections.namedtuple("Message", "topic payload qos retain dup id properties")


def new_name():
    return uuid.uuid4().hex[:12]


def u16(number):
    return struct.pack(">H", number)


def raw(value):
    return value if isinstance(value, bytes) else str(value).encode()


def text(value):
    return u16(len(raw(value))) + raw(value)


def packet(kind, body=b"", flags=0):
    flags |= 2 * (kind in (PUBREL, SUBSCRIBE, UNSUBSCRIBE))
    return bytes([kind << 4 | flags]) + VariableByteIntegers.encode(len(body)) + body


def packed(version, kind, given):
    if version < 5 or not given:
        return b"\0" * (version == 5)
    properties = Properties(kind)
    for name, value in given.items():
        setattr(properties, name, value)
    return properties.pack()


def hello(name="", version=5, clean=True, will=None, login=(), keep_alive=0, **properties):
    """`will` is (topic, payload, properties); it is retained, and has QoS 1. With `bridge=True`,
    the version has the mark of Mosquitto's bridges."""
    level = version | 0x80 * properties.pop("bridge", False)
    if not clean:
        properties.setdefault("SessionExpiryInterval", 3600)
    flags = 2 * clean | 0x2C * bool(will) | 0xC0 * bool(login)
    body = text("MQIsdp" if version == 3 else "MQTT") + bytes([level, flags]) + u16(keep_alive)
    body += packed(version, CONNECT, properties) + text(name)
    if will:
        body += packed(version, 99, will[2]) + text(will[0]) + text(will[1])
    return packet(CONNECT, body + b"".join(map(text, login)))


def message_in(version, flags, body):
    qos, end = flags >> 1 & 3, 2 + int.from_bytes(body[:2], "big")
    at, properties = end + 2 * bool(qos), {}
    number = int.from_bytes(body[end:at], "big")
    if version == 5:
        found, length = Properties(PUBLISH).unpack(body[at:])
        at, properties = at + length, found.json()
    topic, payload = body[2:end].decode(), body[at:].decode("latin-1")
    return Message(topic, payload, qos, bool(flags & 1), bool(flags & 8), number, properties)


class Wire:
    def __init__(self, address, tls=None):
        self.socket = socket.create_connection(address, SHORT_PATIENCE)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname=address[0])
        self.input, self.send = self.socket.makefile("rb"), self.socket.sendall

    def close(self):
        self.input.close()
        self.socket.close()

    def read(self):
        """(kind, flags, body), or None at the end."""
        with contextlib.suppress(ConnectionResetError):
            if first := self.input.read(1):
                length = self.input.read(1)
                while length[-1] & 128:
                    length += self.input.read(1)
                body = self.input.read(VariableByteIntegers.decode(length)[0])
                return first[0] >> 4, first[0] & 15, body
        return None

    def rest(self):
        return list(iter(self.read, None))


class Client(Wire):
    def __init__(self, address, name="", version=5, tls=None, code=0, **more):
        super().__init__(address, tls)
        self.version, self.early = version, []
        self.send(hello(name, version, **more))
        self.connack = self.expect(CONNACK)
        assert self.connack[1] == code, self.connack
        self.resumed = bool(self.connack[0])

    def next_of(self, kind):
        """Packets of other kinds are kept for later."""
        while not (found := [one for one in self.early if one[0] == kind]):
            self.early.append(self.read())
            assert self.early[-1], f"closed behind {self.early}"
        self.early.remove(found[0])
        return found[0]

    def expect(self, kind):
        return self.next_of(kind)[2]

    def ask(self, kind, number):
        self.send(packet(kind, u16(number)))
        assert self.expect(kind + 1)[:2] == u16(number)

    def subscribe(self, topic, options=1, **properties):
        body = u16(1) + packed(self.version, SUBSCRIBE, properties) + text(topic) + bytes([options])
        self.send(packet(SUBSCRIBE, body))
        return self.expect(SUBACK)[-1]

    def unsubscribe(self, topic):
        self.send(packet(UNSUBSCRIBE, u16(1) + packed(self.version, UNSUBSCRIBE, {}) + text(topic)))
        return self.expect(UNSUBACK)[-1]

    def encoded(self, topic, payload="", qos=1, retain=False, number=1, dup=False, **properties):
        body = text(topic) + u16(number) * bool(qos) + packed(self.version, PUBLISH, properties)
        return packet(PUBLISH, body + raw(payload), 8 * dup | qos << 1 | retain)

    def publish(self, topic, payload="", qos=1, **more):
        """Returns the reason code."""
        self.send(self.encoded(topic, payload, qos, **more))
        code = sum(self.expect(PUBLISH + qos)[2:3]) if qos else 0
        if qos == 2 and code < 128:
            self.ask(PUBREL, 1)
        return code

    def receive(self, acknowledge=True):
        message = message_in(self.version, *self.next_of(PUBLISH)[1:])
        if acknowledge and message.qos == 2:
            self.ask(PUBREC, message.id)
        if acknowledge and message.qos:
            self.send(packet(PUBACK if message.qos == 1 else PUBCOMP, u16(message.id)))
        return message

    def payloads(self, count):
        return [self.receive().payload for _ in range(count)]

    def drain(self, qos=1, sender=None):
        """The messages that come before one that is published now."""
        mark, found = new_name(), []
        self.subscribe(mark, qos)
        (sender or self).publish(mark, "", qos)
        while (message := self.receive()).topic != mark:
            found.append(message)
        return found

    def leave(self, body=b""):
        self.send(packet(DISCONNECT, body))
        self.rest()
        self.close()


def eventually(address, *words, **more):
    """A client of a node that may have no leader yet."""

    connect = functools.partial(Client, address, *words, **more)
    return poll(connect, PATIENCE, "a connection", ignoring=(OSError, AssertionError))


@contextlib.contextmanager
def roaming(addresses, name):
    """paho with a lasting session, which goes to the next address when its connection ends."""
    client, turns = paho.Client(client_id=name, clean_session=False), collections.deque(addresses)

    def move_on(*_):
        turns.rotate(-1)
        client.connect_async(*turns[0])

    client.received, client.granted = [], []
    client.on_message = lambda _, __, message: client.received.append(message)
    client.on_subscribe = lambda _, __, ___, granted: client.granted.extend(granted)
    client.on_disconnect = client.on_connect_fail = move_on
    client.reconnect_delay_set(0.05, 0.2)
    client.connect(*turns[0])
    client.loop_start()
    try:
        poll(client.is_connected, PATIENCE, "a connection")
        yield client
    finally:
        client.on_disconnect = None
        client.disconnect()
        client.loop_stop()
