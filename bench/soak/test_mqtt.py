"""Checks of the MQTT port: after churn, with many idle devices, under a flood, and with MQTT.js."""
import argparse
import concurrent.futures
import json
import pathlib
import resource
import subprocess

import pytest
from _cluster import Node, free_ports
from _mqtt import PUBACK, Client, eventually
from _tap import equal, expect
from soak.claims import Claims
from mqtt import WINDOW, Pair, exchange
from processes import pss_mib
from soak.churn import SECONDS, SMALL_CACHE, Churn, age
from soak.flood import Bystander
from soak.nodes import new_cluster, percent_of_core

RATE = 2000  # of a pipelined client, each second
DEVICES, DEVICE_KIB_MAX = 10_000, 12
# {key} keeps {size} retained topics. A message without a payload deletes one.
MESSAGE_STEPS = "{key}/{new} {value}; {key}/{old}; {key}/{middle} {value}"


class MessageChurn(Churn):
    """A lasting session receives each round, and then the retained messages of the small set."""

    def __init__(self) -> None:
        super().__init__("messages", MESSAGE_STEPS, True)

    def send(self, node: Node, commands: list[str]) -> list[str]:
        client = Client(node.mqtt, "lasting", 4, clean=False)
        if not client.resumed:
            client.subscribe("+/+")
        steps = [command.partition(" ")[::2] for command in commands]
        client.send(b"".join(client.encoded(*step, 1, True, n + 1) for n, step in enumerate(steps)))
        found = [client.receive()[:2] for _ in steps]
        for _ in steps:
            client.expect(PUBACK)
        client.subscribe(f"{self.key}-20/#")
        kept = client.payloads(20)
        client.leave()
        return [] if found == steps and all(kept) else ["other messages have arrived"]


class SessionChurn(Churn):
    """Each device is new. It leaves a will and an unacknowledged message, and then expires."""

    def __init__(self) -> None:
        super().__init__("sessions", "visit/{key}/{new}", False)

    def round(self, count: float) -> list[str]:
        return super().round(count / 20)

    def filling(self) -> list[str]:
        return []

    def send(self, node: Node, commands: list[str]) -> list[str]:
        for name in commands:
            client = Client(node.mqtt, name, will=("will", name, {}), SessionExpiryInterval=1)
            client.subscribe(f"{name}/#", 2)
            client.subscribe("$share/all/will")
            client.publish(name, 2000 * "x", 2, retain=True, MessageExpiryInterval=1)
            client.close()
        return []


@pytest.mark.soak("mqtt-ageing")
def test_mqtt_ageing(claims: Claims, chosen: argparse.Namespace) -> None:
    """Under churn on sessions and messages, no cost grows (5 min)."""
    with new_cluster(chosen, *SMALL_CACHE, mqtt=True) as cluster:
        eventually(cluster.nodes[0].mqtt).leave()
        churns = [MessageChurn(), SessionChurn()]
        age(claims, cluster, "@mqtt", churns, RATE, chosen.seconds or SECONDS)


@pytest.mark.soak("mqtt-idle")
def test_mqtt_idle(claims: Claims, chosen: argparse.Namespace) -> None:
    """10,000 idle devices take little memory (1 min)."""
    def device(number: int) -> Client:
        name, node = f"device-{number}", cluster.nodes[number % 3]
        client = Client(node.mqtt, name, 4, clean=False, will=(f"{name}/state", "offline", {}))
        client.subscribe(f"{name}/set/#")
        return client

    resource.setrlimit(resource.RLIMIT_NOFILE, 2 * resource.getrlimit(resource.RLIMIT_NOFILE)[1:])
    with new_cluster(chosen, mqtt=True) as cluster:
        first = [eventually(node.mqtt) for node in cluster.nodes]
        pids = [node.process.pid for node in cluster.nodes]
        memory = pss_mib(pids)
        with concurrent.futures.ThreadPoolExecutor(64) as pool:
            devices = list(pool.map(device, range(DEVICES)))
        with claims.claim(f"{DEVICES} idle devices take under {DEVICE_KIB_MAX} KiB each"):
            busy = percent_of_core(pids, chosen.seconds or 30)
            each = (pss_mib(pids) - memory) * 1024 / DEVICES
            print(f"  three nodes together: {each:.1f} KiB for each, and {busy:.1f} % of a core")
            expect(each < DEVICE_KIB_MAX, f"they take {each:.1f} KiB")
        with claims.claim("the last device still gets a message"):
            first[1].publish(f"device-{DEVICES - 1}/set", "on")
            equal(devices[-1].payloads(1), ["on"], "its messages")


@pytest.mark.soak("mqtt-flood", build="asterias asterias-load")
def test_mqtt_flood(claims: Claims, chosen: argparse.Namespace) -> None:
    """64 publishers hardly delay another keyspace (3 min)."""
    seconds = chosen.seconds or 60
    with new_cluster(chosen, "--balance", "off", mqtt=True) as cluster:
        doors = [node.mqtt for node in cluster.nodes]
        eventually(doors[0]).leave()
        bystander = Bystander(claims, cluster, chosen, seconds)
        for qos, window in (0, 10 * WINDOW), (1, WINDOW):
            pairs = [Pair(doors[n % 3], doors[n // 3 % 3], qos, window) for n in range(64)]
            about = f"64 publishers of QoS {qos}"
            with concurrent.futures.ThreadPoolExecutor() as pool:
                flood = pool.submit(exchange, pairs, seconds + 1)
                bystander.claim_little_delay(about, delay_ms_max=50)
            with claims.claim(f"{about} reach their subscribers"):
                print(f"  {flood.result() / (seconds + 1):.0f} messages/s", flush=True)
                expect(all(pair.received for pair in pairs), "a subscriber has received nothing")
        bystander.claim_no_election()


@pytest.mark.soak("mqtt-answers")
def test_figures_that_change_are_sent_again(chosen: argparse.Namespace) -> None:
    """A subscriber of $SYS receives changed figures without asking."""
    with new_cluster(chosen, mqtt=True) as cluster:
        reader = eventually(cluster.nodes[0].mqtt)
        reader.subscribe("$SYS/broker/clients/connected")
        equal(reader.receive()[1:4], ("1", 0, True), "the first figure")
        other = eventually(cluster.nodes[1].mqtt)
        equal(reader.receive()[1:4], ("2", 0, False), "the next figure")
        other.leave()


@pytest.mark.soak("mqtt-js", npm="bench/soak/mqttjs")
def test_mqtt_js(claims: Claims, chosen: argparse.Namespace) -> None:
    """MQTT.js works unmodified while its node is killed (1 min)."""
    folder = pathlib.Path(__file__).resolve().parent / "mqttjs"
    for version in (4, 5):
        about = f"MQTT.js, protocol level {version}"
        with new_cluster(chosen, mqtt=True) as cluster, claims.claim(about):
            eventually(cluster.nodes[0].mqtt).leave()
            nodes = [cluster.leader("@mqtt"), *cluster.followers("@mqtt")]
            words = [version, nodes[0].process.pid, *(node.mqtt[1] for node in nodes)]
            command = ["node", str(folder / "roam.js"), *map(str, words)]
            equal(subprocess.run(command, timeout=120, check=False).returncode, 0, "its exit code")


@pytest.mark.soak("mqtt-browser", npm="bench/soak/mqttjs tests/browser")
def test_mqtt_browser(claims: Claims, chosen: argparse.Namespace) -> None:
    """MQTT.js in headless Chromium subscribes over WebSocket, and gets a retained message."""
    script = pathlib.Path(__file__).resolve().parent / "mqttjs" / "browser.js"
    (site,) = free_ports(1)
    origins = "--mqtt-origins", f"http://shop.test:{site}"
    with new_cluster(chosen, *origins, mqtt=True) as cluster, claims.claim("MQTT.js in Chromium"):
        eventually(cluster.nodes[0].mqtt).publish("home/heat", "21.5", retain=True)
        places = {"sitePort": site, "url": "ws://%s:%d/mqtt" % cluster.nodes[1].mqtt}
        command = ["node", str(script), json.dumps(places)]
        equal(subprocess.run(command, timeout=300, check=False).returncode, 0, "its exit code")
