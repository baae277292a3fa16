"""Retained messages, sessions and wills of MQTT."""
import ssl
from collections.abc import Callable

import paho.mqtt.client as paho
import pytest
from _cluster import Cluster, Node
from _mqtt import new_name
from _tap import PATIENCE, poll

from samples.sample import Sample, patiently


class Client(paho.Client):
    """paho 1.6 keeps a socket on which TLS has failed."""

    def loop_write(self, max_packets: int = 1) -> int:
        try:
            return int(super().loop_write(max_packets))
        except ssl.SSLError:
            return int(self._loop_rc_handle(paho.MQTT_ERR_CONN_LOST))


class Device:
    """paho without a thread, so it is silent while the cluster pauses."""

    def __init__(self, sample: Sample, keep_alive: int, will: str = "") -> None:
        self.name, self.received = new_name(), list[str]()
        self.client = Client(self.name)
        self.client.on_message = lambda _, __, message: self.received.append(message.topic)
        if will:
            self.client.will_set(will, "dead", qos=1, retain=True)
        if secrets := sample.secrets:
            self.client.tls_set_context(secrets.tls())
            self.client.username_pw_set(secrets.user, secrets.password)
        self.client.connect_async(*sample.node.mqtt, keep_alive)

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
        self.device = Device(self, keep_alive=3600)
        self.closing.callback(self.device.client.disconnect)

    def write(self, item: str) -> None:
        self.device.connect().publish(f"items/{item}", retain=True)

    def read(self) -> set[str]:
        return self.device.connect().retained("items")

    def wills(self) -> set[str]:
        return patiently(lambda: self.device.connect().retained("wills"))

    # The broker waits for one and a half times the keep-alive.
    def hold(self, seconds: int) -> None:
        self.held = patiently(Device(self, seconds * 2 // 3, will="wills/held").connect)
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
