"""Sends the same random packets to Mosquitto and to Asterias, and compares all that comes back.

After each action, the client that has acted publishes two marks, one live and one through the
store. Each client then reads up to these marks, so the check never waits for silence.

The sequences leave out what docs/guide/mqtt.md lists as differences. The comments that begin with
"Difference" say where.
"""
import contextlib
import dataclasses
import pathlib
import random
import socket
import subprocess
from collections.abc import Iterator
from typing import Any

import pytest
from _background import Child
from _cluster import HOST, Cluster, free_ports
from _mqtt import (
    CONNECT,
    DISCONNECT,
    IF_NEW,
    KEEPS_RETAIN,
    NO_LOCAL,
    NO_RETAINED,
    PINGREQ,
    PUBACK,
    PUBCOMP,
    PUBLISH,
    PUBREC,
    PUBREL,
    SUBSCRIBE,
    UNSUBSCRIBE,
    Wire,
    eventually,
    message_in,
    new_name,
    packed,
    packet,
    text,
    u16,
)

Address = tuple[str, int]
Event = tuple[Any, ...]
TOPICS = "a", "a/x", "a/y", "b", "b/x", "b/", "a//x"
# Difference: overlapping filters. A client keeps to one row, in which no two filters overlap.
FILTERS = ("a/#", "b", "b/+"), ("+", "+/x", "a/+/x"), ("#",), ("a/+", "b/#", "a")
PROPERTIES: tuple[dict[str, Any], ...] = (
    {},
    {"UserProperty": [("k", "2"), ("k", "1")]},
    {"ContentType": "a/b", "ResponseTopic": "r", "PayloadFormatIndicator": 1},
)
CLIENTS, MARK_ID = 4, 999


@dataclasses.dataclass
class Peer:
    """One connection to one broker."""

    wire: Wire
    version: int
    is_bridge: bool
    # The acknowledgements that are due: the type, the packet ID, and what they are for.
    owed: list[tuple[int, int, str]] = dataclasses.field(default_factory=list)

    def publish(self, topic: str, payload: str, flags: int, number: int, **more: Any) -> None:
        body = text(topic) + u16(number) * bool(flags & 6) + packed(self.version, PUBLISH, more)
        self.wire.send(packet(PUBLISH, body + payload.encode(), flags))

    def subscribe(self, topic: str, options: int, number: int = 1, **more: Any) -> None:
        start = u16(number) + packed(self.version, SUBSCRIBE, more)
        self.wire.send(packet(SUBSCRIBE, start + text(topic) + bytes([options])))


def is_will(event: Event) -> bool:
    return bool(event[0] == "PUBLISH" and event[2].startswith("will"))


class Side:
    """The clients of one broker. `seen` has what each has received since the last comparison."""

    def __init__(self, addresses: list[Address], root: str) -> None:
        self.addresses, self.root = addresses, root
        self.peers: dict[str, Peer] = {}
        self.seen: dict[str, list[Event]] = {}
        self.marks = 0

    def note(self, name: str, *event: Any) -> None:
        self.seen.setdefault(name, []).append(event)

    def read(self, name: str) -> Event:
        """Reads and notes one packet. The server chooses its packet IDs, so they are left out."""
        peer = self.peers[name]
        found = peer.wire.read()
        if found is None:
            return ("closed",)
        kind, flags, body = found
        number = int.from_bytes(body[:2], "big")
        if kind == PUBREL:
            peer.owed.append((PUBCOMP, number, ""))
            self.note(name, "PUBREL")
        elif kind == PUBLISH:
            return self.on_message(name, message_in(peer.version, flags, body))
        elif kind == CONNECT + 1:
            self.note(name, "CONNACK", body[0], body[1])
        elif kind in (SUBSCRIBE + 1, UNSUBSCRIBE + 1):
            self.note(name, kind, number, body[-1])
        elif kind != DISCONNECT:  # Difference: the reason of a takeover
            self.note(name, kind, number, sum(body[2:3]))
        return (kind,)

    def on_message(self, name: str, message: Any) -> Event:
        peer, topic = self.peers[name], message.topic.removeprefix(self.root)
        if topic.startswith("mark"):
            return ("mark", topic)
        if topic == "jobs":  # the broker chooses the member of the group
            if message.qos:
                peer.wire.send(packet(PUBACK, u16(message.id)))
            self.note("the group", message.payload, message.qos)
            return (PUBLISH,)
        if message.qos:
            peer.owed.append((PUBLISH + message.qos, message.id, repr(message[:4])))
        self.note(name, "PUBLISH", topic, *message[1:5], sorted(message.properties.items()))
        return (PUBLISH,)

    def read_until(self, name: str, *wanted: Event) -> None:
        missing = set(wanted)
        while missing:
            event = self.read(name)
            assert event in missing or event != ("closed",), f"{name} is closed: {self.seen}"
            missing.discard(event)

    def settle(self, name: str) -> None:
        self.marks += 1
        marks = [f"mark/{self.marks}/{retain}" for retain in (0, 1)]
        for retain, mark in enumerate(marks):
            self.peers[name].publish(self.root + mark, "", retain, 0)
        for one, peer in self.peers.items():
            if one != name or not peer.is_bridge:  # a bridge does not receive its own messages
                self.read_until(one, *(("mark", mark) for mark in marks))

    def connect(self, name: str, node: int, version: int, flags: int, rest: bytes) -> None:
        wire = Wire(self.addresses[node % len(self.addresses)])
        wire.send(packet(CONNECT, text("MQTT") + bytes([version, flags]) + u16(0) + rest))
        if name in self.peers:
            self.await_end(name)
            # Difference: the own will, which Mosquitto sends to the replaced connection.
            last = self.seen.pop(name, [])
            self.seen[name] = [one for one in last if not is_will(one)]
        peer = self.peers[name] = Peer(wire, version & 0x7F, version > 0x7F)
        self.read_until(name, (CONNECT + 1,))
        peer.subscribe(self.root + "mark/#", 0, MARK_ID)
        self.read_until(name, (SUBSCRIBE + 1,))

    def await_end(self, name: str) -> None:
        self.read_until(name, ("closed",))
        self.peers.pop(name).wire.close()

    def take(self) -> dict[str, Any]:
        """Answers and deliveries are two sequences, and retained messages have no order."""
        taken = {}
        for name, events in self.seen.items():
            messages = [one for one in events if one[0] == "PUBLISH"]
            retained = sorted(one for one in messages if one[4])
            others = [one for one in events if one[0] not in ("PUBLISH", "PUBREL")]
            if name == "the group":  # its members are read one after the other
                others.sort()
            releases = sum(one[0] == "PUBREL" for one in events)
            taken[name] = [one for one in messages if not one[4]], retained, others, releases
        self.seen = {}
        return taken


@dataclasses.dataclass
class Device:
    name: str
    version: int
    filters: tuple[str, ...]
    is_bridge: bool
    options: int  # Difference: a repeated subscription. So these stay the same.
    is_lasting: bool = False


class Sequence:
    """Chooses each action once, and takes it at both brokers."""

    def __init__(self, seed: int, brokers: list[list[Address]]) -> None:
        self.random, self.root = random.Random(seed), new_name() + "/"
        self.sides = [Side(addresses, self.root) for addresses in brokers]
        self.done: list[str] = []
        self.devices: list[Device] = []
        for n in range(CLIENTS):
            version, filters = self.random.choice((4, 5)), self.random.choice(FILTERS)
            is_bridge = version == 4 and self.flip(0.3)
            options = NO_LOCAL * self.flip(0.3) | KEEPS_RETAIN * self.flip(0.3)
            self.devices.append(Device(f"c{n}", version, filters, is_bridge, options))
        for side in self.sides:
            side.connect("witness", 0, 4, 2, text(self.root))

    def flip(self, chance: float = 0.5) -> bool:
        return self.random.random() < chance

    def topic(self) -> str:
        return f"{self.root}t/{self.random.choice(TOPICS)}"

    def peers(self, device: Device) -> Iterator[tuple[Side, Peer]]:
        return ((side, side.peers[device.name]) for side in self.sides)

    def connect(self, device: Device) -> str:
        is_clean, version = self.flip(0.3), device.version
        device.is_lasting = self.flip(0.7) if version == 5 else not is_clean
        expiry = {"SessionExpiryInterval": 600} if device.is_lasting else {}
        flags, rest = 2 * is_clean, packed(version, CONNECT, expiry) + text(self.root + device.name)
        will = self.topic() if self.flip() else None
        if will:
            flags |= 4 | self.random.randrange(3) << 3 | self.flip(0.3) << 5
            rest += packed(version, 99, self.random.choice(PROPERTIES))
            rest += text(will) + text(f"will {len(self.done)}")
        node = self.random.randrange(3)
        for side in self.sides:
            side.connect(device.name, node, version | 0x80 * device.is_bridge, flags, rest)
        return f"connects with flags {flags:#x}, {expiry}, will {will}"

    def leave(self, device: Device) -> str:
        endings = [b"", packet(DISCONNECT), packet(DISCONNECT, b"\x04")]
        ending = self.random.choice(endings[: device.version - 2])
        for side, peer in self.peers(device):
            peer.wire.send(ending)
            peer.wire.socket.shutdown(socket.SHUT_WR)
            side.await_end(device.name)
        return f"leaves with {ending!r}"

    def subscribe(self, device: Device) -> str:
        chosen, options = self.random.choice(device.filters), self.random.randrange(3)
        more: dict[str, Any] = {}
        if device.version == 5:
            options |= device.options | self.random.choice((0, 0, IF_NEW, NO_RETAINED))
            more = {"SubscriptionIdentifier": 1 + self.random.randrange(300)} if self.flip() else {}
        for side, peer in self.peers(device):
            peer.subscribe(f"{self.root}t/{chosen}", options, **more)
            side.read_until(device.name, (SUBSCRIBE + 1,))
        return f"subscribes to {chosen} with {options:#x}, {more}"

    def unsubscribe(self, device: Device) -> str:
        chosen = self.random.choice(device.filters)
        body = u16(1) + packed(device.version, UNSUBSCRIBE, {}) + text(f"{self.root}t/{chosen}")
        for side, peer in self.peers(device):
            peer.wire.send(packet(UNSUBSCRIBE, body))
            side.read_until(device.name, (UNSUBSCRIBE + 1,))
        return f"unsubscribes from {chosen}"

    def join(self, device: Device) -> str:
        if device.is_lasting or device.is_bridge:  # Difference: members that are away
            return self.ping(device)
        for side, peer in self.peers(device):
            peer.subscribe(f"$share/g/{self.root}jobs", 1)
            side.read_until(device.name, (SUBSCRIBE + 1,))
        return "joins the group"

    def ping(self, device: Device) -> str:
        for side, peer in self.peers(device):
            peer.wire.send(packet(PINGREQ))
            side.read_until(device.name, (PINGREQ + 1,))
        return "pings"

    def draw_message(self, number: int, qos: int) -> tuple[str, str, int, int]:
        topic = self.root + "jobs" if self.flip(0.15) else self.topic()
        retain = self.flip(0.3) and not topic.endswith("jobs")
        payload = "" if retain and self.flip(0.3) else f"{len(self.done)}.{number}"
        return topic, payload, qos << 1 | retain, number

    def publish(self, device: Device) -> str:
        """Sends a pipeline of QoS 0 and 1."""
        count, more = self.random.choice((1, 1, 2, 5)), self.random.choice(PROPERTIES)
        messages = [self.draw_message(n + 1, self.random.randrange(2)) for n in range(count)]
        for side, peer in self.peers(device):
            for message in messages:
                peer.publish(*message, **more)
            for _ in filter(lambda one: one[2] & 2, messages):
                side.read_until(device.name, (PUBACK,))
        return f"publishes {messages}, {more}"

    def publish_once(self, device: Device) -> str:
        """Difference: the moment of delivery. So the PUBREL belongs to the same action."""
        topic, payload, flags, number = self.draw_message(1, 2)
        copies = self.random.choice(((0,), (0, 8)))
        for side, peer in self.peers(device):
            for duplicate in copies:
                peer.publish(topic, payload, flags | duplicate, number)
                side.read_until(device.name, (PUBREC,))
            peer.wire.send(packet(PUBREL, u16(number)))
            side.read_until(device.name, (PUBCOMP,))
        return f"publishes {topic, payload, flags} {len(copies)} times"

    def acknowledge(self, device: Device) -> str:
        """Answers some deliveries of one kind out of order, and leaves the others open."""
        kind, count = self.random.choice((PUBACK, PUBREC, PUBCOMP)), self.random.randint(1, 6)
        for side, peer in self.peers(device):
            due = sorted((one for one in peer.owed if one[0] == kind), key=lambda one: one[2])
            for owed in due[:count]:
                peer.owed.remove(owed)
                peer.wire.send(packet(kind, u16(owed[1])))
                if kind == PUBREC:
                    side.read_until(device.name, (PUBREL,))
        return f"sends up to {count} packets of type {kind}"

    def step(self) -> str | None:
        """Returns the difference, if there is one."""
        device = self.random.choice(self.devices)
        actions = [self.connect, self.leave, self.unsubscribe, self.join, self.publish_once]
        actions += 3 * [self.subscribe, self.publish, self.acknowledge]
        is_connected = device.name in self.sides[0].peers
        action = self.random.choice(actions) if is_connected else self.connect
        self.done.append(f"{device.name} (level {device.version}) {action(device)}")
        for side in self.sides:
            if device.name in side.peers:
                side.settle(device.name)
            if device.name not in side.peers or device.is_bridge:
                side.settle("witness")
        theirs, ours = (side.take() for side in self.sides)
        names = [name for name in sorted(theirs | ours) if theirs.get(name) != ours.get(name)]
        lines = [f"{n}:\n  Mosquitto {theirs.get(n)}\n  Asterias  {ours.get(n)}" for n in names]
        return "\n".join([*self.done, *lines]).replace(self.root, "") if names else None

    def close(self) -> None:
        for side in self.sides:
            for peer in side.peers.values():
                peer.wire.close()


@contextlib.contextmanager
def mosquitto(folder: pathlib.Path) -> Iterator[Address]:
    address, settings = (HOST, free_ports(1)[0]), folder / "mosquitto.conf"
    lines = [f"listener {address[1]} {HOST}", "allow_anonymous true", "set_tcp_nodelay true"]
    settings.write_text("\n".join([*lines, "max_inflight_messages 256", ""]))
    with Child(["/usr/sbin/mosquitto", "-c", str(settings)], stderr=subprocess.DEVNULL):
        eventually(address).leave()
        yield address


@pytest.mark.soak("mqtt-answers")
@pytest.mark.cluster(mqtt=True)
def test_mqtt_answers(
    cluster: Cluster, tmp_path: pathlib.Path, seed: int, sequences: int = 60, actions: int = 80
) -> None:
    """Random sequences of MQTT packets get the same answers as from Mosquitto."""
    doors = [node.mqtt for node in cluster.nodes]
    differences: list[int] = []
    for door in doors:
        eventually(door).leave()
    with mosquitto(tmp_path) as address:
        for one in range(seed, seed + sequences):
            with contextlib.closing(Sequence(one, [[address], doors])) as sequence:
                if found := next(filter(None, (sequence.step() for _ in range(actions))), None):
                    differences.append(one)
                    print(f"\nSEED={one} differs:\n{found}", flush=True)
    assert not differences, f"{len(differences)} of {sequences} sequences differ"
