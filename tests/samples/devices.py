"""Retained messages, sessions and wills of MQTT."""
from collections.abc import Callable

import paho.mqtt.client as paho
import pytest
from _cluster import Cluster, Node
from _mqtt import new_name
from _tap import poll

from samples.sample import PATIENCE, Sample, patiently


class Device:
    """paho without a thread, so it is silent while the cluster pauses."""

    def __init__(self, node: Node, keep_alive: int, will: str = "") -> None:
        self.name, self.received = new_name(), list[str]()
        self.client = paho.Client(self.name)
        self.client.on_message = lambda _, __, message: self.received.append(message.topic)
        if will:
            self.client.will_set(will, "dead", qos=1, retain=True)
        self.client.connect_async(*node.mqtt, keep_alive)

    def connect(self) -> "Device":
        if not self.client.socket():
            self.client.reconnect()
            self.until(self.client.is_connected)
        return self

    def until(self, holds: Callable[[], bool]) -> None:
        def step() -> bool:
            if code := self.client.loop(0.05):
                raise ConnectionError(paho.error_string(code))
            return holds()

        poll(step, PATIENCE, "a packet")

    def publish(self, topic: str, retain: bool = False) -> None:
        sent = self.client.publish(topic, "here", qos=1, retain=retain)
        if sent.rc:
            raise ConnectionError(paho.error_string(sent.rc))
        self.until(sent.is_published)

    def retained(self, folder: str) -> set[str]:
        """They arrive before a message that is published after the subscription."""
        end = f"ends/{new_name()}"
        self.received.clear()
        self.client.subscribe([(f"{folder}/+", 1), (end, 1)])
        self.publish(end)
        self.until(lambda: end in self.received)
        return {topic.split("/")[1] for topic in self.received if topic.startswith(folder)}


class Devices(Sample):
    keyspaces = ("@mqtt",)

    def __init__(self, cluster: Cluster, node: Node) -> None:
        super().__init__(cluster, node)
        self.device = Device(node, keep_alive=3600)
        self.closing.callback(self.device.client.disconnect)

    def write(self, item: str) -> None:
        self.device.connect().publish(f"items/{item}", retain=True)

    def read(self) -> set[str]:
        return self.device.connect().retained("items")

    def wills(self) -> set[str]:
        return patiently(lambda: self.device.connect().retained("wills"))

    # The broker waits for one and a half times the keep-alive.
    def hold(self, seconds: int) -> None:
        self.held = patiently(Device(self.node, seconds * 2 // 3, will="wills/held").connect)
        self.closing.callback(self.held.client.disconnect)

    def renew(self) -> None:
        self.held.publish("alive")

    def finish(self) -> None:
        self.held.client.disconnect()
        assert self.wills() == set()

    def expect_aborted(self) -> None:
        with pytest.raises(ConnectionError):
            self.renew()
        poll(lambda: self.wills() == {"held"}, PATIENCE, "the will")
