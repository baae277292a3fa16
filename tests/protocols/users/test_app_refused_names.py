"""`asterias why` names what an application was refused, and its command grants that name."""
import contextlib
import json
import os
import re
import tomllib

import _etcd
import _mqtt
import _zookeeper
import pika
import pytest
from _applications import App
from _cluster import ASTERIAS, Cluster, run
from _parts import DOORS
from _resp import Error, attempt
from _tap import PATIENCE, poll
from _users import ROOT_PASSWORD, close, logged_in, operate, order
from botocore.exceptions import ClientError

pytestmark = pytest.mark.together
TOPIC_REFUSED, GROUP_REFUSED, ID_REFUSED, NO_AUTH = 29, 30, 53, -102
ODD_GROUP = "it's$HOME`false`\"&"


@pytest.fixture(scope="module")
def node(start_shared):
    cluster = start_shared(Cluster(nodes=1, **DOORS))
    close(cluster)
    return cluster.nodes[0]


def refusals(node, app):
    found = json.loads(operate(node, "why", "--json").stdout)["causes"]
    ours = [one for one in found if one["code"] == "application-name-refused"]
    assert all(one["severity"] == "advice" for one in ours)
    return [one for one in ours if f"the application {app.name} " in one["what"]]


def command_in(finding):
    found = re.search(r"run `(asterias .*)`\. With", finding["next"])
    assert found, finding["next"]
    return found[1]


def follow(node, finding):
    """Runs the command as an operator would, in a shell."""
    script = 'asterias() { "$PROGRAM" "$@" --user root --node %s:%d; }; ' % node.http
    environment = os.environ | {"PROGRAM": ASTERIAS, "ASTERIAS_PASSWORD": ROOT_PASSWORD}
    run("-c", script + command_in(finding), program="bash", env=environment, code=0)


def sees_topic(app, name):
    with app.kafka() as wire:
        return wire.describe(name).topics[0][0] != TOPIC_REFUSED


def finds_coordinator(app, name, kind=0):
    with app.kafka() as wire:
        answer = wire.call("FindCoordinator", 2, key=name, kind=kind)
    return answer.code not in (GROUP_REFUSED, ID_REFUSED)


def creates_znode(app, path):
    login = app.variables["ZOOKEEPER_DIGEST"]
    with _zookeeper.connect(app.node.zookeeper, login=login) as client:
        return client.create(path) != NO_AUTH


def writes_file(app, bucket):
    try:
        return bool(app.s3.put_object(Bucket=bucket, Key="a/b", Body=b""))
    except ClientError:
        return False


def opens_vhost(app, name):
    parameters = pika.URLParameters(app.variables["AMQP_URL"])
    parameters.virtual_host = name
    try:
        with pika.BlockingConnection(parameters) as connection:
            return bool(connection.channel().queue_declare("jobs"))
    except pika.exceptions.AMQPError:
        return False


def asks_etcd(app, route, request):
    try:
        return bool(app.etcd().ask(route, request))
    except _etcd.Refused:
        return False


def connects_to_mqtt(app):
    with contextlib.closing(_mqtt.Wire(app.node.mqtt)) as wire:
        wire.send(_mqtt.hello(login=(app.name, app.password)))
        return wire.read()[2][1] == 0


def runs(app, *words):
    with app.connect() as client:
        reply = attempt(client, *words)
    return not (isinstance(reply, Error) and "NOPERM" in str(reply))


def test_the_printed_command_cures_each_kind_of_refusal(node):
    app = App(node, "shop")
    with logged_in(node, "root") as root:  # a name with data needs --adopt
        poll(lambda: root.call("TOPIC.CREATE", "orders"), PATIENCE, "a topic", ignoring=Error)
    samza, key = "__samza_coordinator_count_1", {"key": _etcd.b64("/traefik/http/a")}
    uses = {
        f"topic:{samza}": lambda: sees_topic(app, samza),
        "topic:orders": lambda: runs(app, "TOPIC.APPEND", "orders", "one"),
        f"topic:{ODD_GROUP}": lambda: finds_coordinator(app, ODD_GROUP),
        "topic:connect-cluster": lambda: finds_coordinator(app, "connect-cluster", kind=1),
        "zookeeper:/rmstore": lambda: creates_znode(app, "/rmstore/ZKRMStateRoot"),
        "bucket:hbase": lambda: writes_file(app, "hbase"),
        "vhost:/": lambda: opens_vhost(app, "/"),
        "etcd:/shop/*": lambda: asks_etcd(app, "lease/grant", {"TTL": 600}),
        "etcd:/traefik/http/*": lambda: asks_etcd(app, "kv/put", key),
        "mqtt:shop/#": lambda: connects_to_mqtt(app),
        "mqtt:sensors/#": lambda: app.mqtt().publish("sensors/7") < 128,
        "lock:nightly": lambda: runs(app, "LOCK.ACQUIRE", "nightly", 1),
        "service:web": lambda: runs(app, "SERVICE.REGISTER", "web", "one", "127.0.0.1", 1),
    }
    for name, use in uses.items():
        assert not use(), name
        (finding,) = refusals(node, app)
        is_wider = name in ("etcd:/traefik/http/*", "mqtt:sensors/#")
        assert ("grants every name with that beginning" in finding["next"]) == is_wider
        follow(node, finding)
        poll(use, PATIENCE, name)
        names = app.row()["names"]
        line = re.search(r"write `(names = .*\])` and", finding["next"])[1]
        assert name in names and sorted(tomllib.loads(line)["names"]) == sorted(names)
    assert len(names) == len(uses) and refusals(node, app) == []


def test_the_line_for_an_apply_file_cures_a_refusal(node):
    app = App(node, "storm", "--names", "topic:words")
    assert not creates_znode(app, "/transactional")
    (finding,) = refusals(node, app)
    names, adopt, table = re.search(r"write `(.*)` and `(.*)` in (\S+)\.", finding["next"]).groups()
    order(node, "apply", "-", stdin=f"{table}\n{names}\n{adopt}\n")
    assert creates_znode(app, "/transactional") and sees_topic(app, "words")
    assert refusals(node, app) == []


def test_a_name_that_the_application_cannot_have_is_not_offered(node):
    app = App(node, "blog")
    App(node, "bank", "--names", "topic:ledger*")
    assert not sees_topic(app, "ledger-7") and not writes_file(app, "bank")
    for group in ("*", "a;topic:b", "two words\n", "__consumer_offsets"):
        assert not finds_coordinator(app, group)
    assert not creates_znode(app, "/zookeeper/quota/blog")
    advice = [one["next"] for one in refusals(node, app)]
    assert sum("Another application owns" in one and "bank" in one for one in advice) == 2
    assert sum("No application can own" in one for one in advice) == len(advice) - 2 == 5
    assert not any("--add-names" in one or "\n" in one for one in advice)
    shown = operate(node, "why", "--json", user=app.name, password=app.password)
    assert "bank" not in shown.stdout


def test_many_probes_give_few_findings_and_no_alarm(node):
    app = App(node, "prober")
    with app.kafka() as wire:
        wire.describe(*(f"guess-{number}" for number in range(3000)))
    assert not sees_topic(app, "latest")
    found = refusals(node, app)
    assert len(found) == 8 and any("topic:latest" in command_in(one) for one in found)
    poll(lambda: operate(node, "why").returncode == 0, PATIENCE, "exit code 0")
    order(node, "app", "delete", app.name, "--yes")
    assert refusals(node, app) == []
