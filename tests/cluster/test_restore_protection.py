"""Restored data has what has protected it, or the restore refuses before it changes anything."""
import datetime
import json
import os

import _amqp
import pika
import pytest
from _cli import CHECK_FAILED, DONE, FAILED, REFUSED, asterias, await_why, finished, told
from _cluster import Cluster, run
from _kafka import Wire
from _locks import fields, surely
from _management import Api
from _rdb import relay
from _regions import await_goals, in_regions, places
from _resp import refusal
from _s3 import client, code_of, content
from _tap import LONG_PATIENCE, poll
from _users import add_user, close, logged_in, operate, order, password_of
from kafka.protocol.admin import AlterConfigsRequest

DENY = {
    "Effect": "Deny",
    "Principal": {"AWS": "ann"},
    "Action": "s3:*",
    "Resource": ["arn:aws:s3:::pay", "arn:aws:s3:::pay/*"],
}
POLICY = json.dumps({"Version": "2012-10-17", "Statement": [DENY]})
LAG = "log.cleaner.min.compaction.lag.ms", "60000"


def alone(start_cluster, *options, **doors):
    return start_cluster(Cluster(nodes=1, options=list(options), **doors)).nodes[0]


@pytest.mark.parametrize("what", [("--bucket", "pay"), ("--file", "pay/june")])
def test_a_denied_user_cannot_read_restored_files_or_their_copies(start_cluster, tmp_path, what):
    cluster = start_cluster(nodes=1)
    node, restore = cluster.nodes[0], ("restore", tmp_path / "store")
    surely(node, "FILE.CREATE", "pay")
    surely(node, "FILE.PUT", "pay/june", "salaries")
    close(cluster)
    add_user(node, "ann", "--role", "reader")
    add_user(node, "bob", "--role", "writer")
    with logged_in(node, "root") as root, logged_in(node, "ann") as ann:
        root.call("FILE.POLICY", "pay", "SET", POLICY)
        order(node, "backup", tmp_path / "store")
        root.call("FILE.DELETE", "pay/june")
        order(node, "file", "bucket", "drop", "pay")
        done = operate(node, *restore, *what, user="bob", password="bob-secret")
        assert done.returncode == REFUSED and root.call("FILE.BUCKETS") == []
        order(node, *restore, *what)
        order(node, *restore, "--bucket", "pay", "--as", "copy")
        for path in "pay/june", "copy/june":
            assert root.call("FILE.GET", path) == b"salaries"
            assert refusal(ann, "FILE.GET", path).startswith("NOPERM")
        assert json.loads(root.call("FILE.POLICY", "pay")) == json.loads(POLICY)
        root.call("FILE.CREATE", "open")
        done = operate(node, *restore, "--file", "pay/june", "--as", "open/")
        assert done.returncode == REFUSED and "denies" in done.stderr


def test_the_copy_of_a_denied_folder_needs_a_denied_name(start_cluster, tmp_path):
    cluster = start_cluster(nodes=1)
    node, restore = cluster.nodes[0], ("restore", tmp_path / "store", "--file")
    surely(node, "FILE.CREATE", "pay")
    for path in "pay/hr/june", "pay/menu":
        surely(node, "FILE.PUT", path, "text")
    close(cluster)
    add_user(node, "ann", "--role", "reader")
    policy = {"Statement": [DENY | {"Resource": "arn:aws:s3:::pay/hr/*"}]}
    with logged_in(node, "root") as root, logged_in(node, "ann") as ann:
        root.call("FILE.POLICY", "pay", "SET", json.dumps(policy))
        order(node, "backup", tmp_path / "store")
        for source, target in ("pay/hr/", "pay/"), ("pay/hr/june", "new/x/"), ("pay/", "pay/old/"):
            done = operate(node, *restore, source, "--as", target)
            assert done.returncode == REFUSED and "denies" in done.stderr
        order(node, *restore, "pay/menu", "--as", "pay/old/")
        order(node, *restore, "pay/hr/", "--as", "pay/hr/old/")
        assert root.call("FILE.GET", "pay/hr/old/june") == b"text"
        assert refusal(ann, "FILE.GET", "pay/hr/old/june").startswith("NOPERM")


def test_a_denial_for_another_user_protects_no_restored_file(start_cluster, tmp_path):
    node, store = alone(start_cluster), tmp_path / "store"
    surely(node, "FILE.CREATE", "pay")
    surely(node, "FILE.PUT", "pay/june", "salaries")
    node.call("FILE.POLICY", "pay", "SET", POLICY)
    told(node, "backup", store)
    node.call("FILE.DELETE", "pay/june")
    asterias(node, "file", "bucket", "drop", "pay")
    node.call("FILE.CREATE", "pay")
    node.call("FILE.POLICY", "pay", "SET", POLICY.replace("ann", "eve"))
    assert "denies" in told(node, "restore", store, "--bucket", "pay", code=REFUSED)["error"]
    node.call("FILE.POLICY", "pay", "SET", POLICY.replace('"ann"', '["ann", "eve"]'))
    assert told(node, "restore", store, "--bucket", "pay")["count"] == 1


def test_an_interrupted_restore_leaves_its_bucket_closed_and_goes_on(start_cluster, tmp_path):
    cluster = start_cluster(nodes=1)
    node = cluster.nodes[0]
    surely(node, "FILE.CREATE", "pay")
    surely(node, "FILE.PUT", "pay/june", "salaries")
    close(cluster)
    add_user(node, "ann", "--role", "reader")
    with logged_in(node, "root") as root, logged_in(node, "ann") as ann:
        root.call("FILE.POLICY", "pay", "SET", POLICY)
        order(node, "backup", tmp_path / "store")
        words = "restore", tmp_path / "store", "--file", "pay/june", "--as", "copy/"
        login = "--user", "root", "--timeout", 0, "--http", "%s:%d" % node.http
        with relay(node.resp, b"FILE.PUT", 1) as door:
            environment = os.environ | {"ASTERIAS_PASSWORD": password_of("root")}
            run(*words, *login, "--node", "%s:%d" % door, env=environment, code=FAILED)
        assert b"NotPrincipal" in root.call("FILE.POLICY", "copy")
        assert refusal(ann, "FILE.GET", "copy/june").startswith("NOPERM")
        order(node, *words)
        assert b"NotPrincipal" not in root.call("FILE.POLICY", "copy")
        assert refusal(ann, "FILE.GET", "copy/june").startswith("NOPERM")


def test_a_bucket_comes_back_with_its_settings_versions_and_locks(start_cluster, tmp_path):
    old, new = (alone(start_cluster, s3=True) for _ in range(2))
    s3, bucket, key = client(old), {"Bucket": "pay"}, {"Bucket": "pay", "Key": "june"}
    surely(old, "FILE.CREATE", "first")
    s3.create_bucket(**bucket, ObjectLockEnabledForBucket=True)
    rule = {"ID": "a", "Status": "Enabled", "Filter": {}, "Expiration": {"Days": 400}}
    s3.put_bucket_lifecycle_configuration(**bucket, LifecycleConfiguration={"Rules": [rule]})
    large = os.urandom(3 << 20)
    first = s3.put_object(**key, Body=large)["VersionId"]
    until = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(days=9)
    lock = {"ObjectLockMode": "COMPLIANCE", "ObjectLockRetainUntilDate": until}
    last = s3.put_object(**key, Body=b"new", Tagging="a=b", ACL="public-read", **lock)["VersionId"]
    told(old, "backup", tmp_path / "store")
    told(new, "restore", tmp_path / "store", "--bucket", "pay")
    ours = client(new)
    for name, where in (
        ("bucket_versioning", bucket),
        ("bucket_lifecycle_configuration", bucket),
        ("object_lock_configuration", bucket),
        ("object_tagging", key),
        ("object_acl", key),
        ("object_retention", key),
    ):
        found, wanted = (getattr(one, "get_" + name)(**where) for one in (ours, s3))
        assert found | {"ResponseMetadata": 0} == wanted | {"ResponseMetadata": 0}, name
    assert code_of(ours.get_bucket_policy, **bucket) == "NoSuchBucketPolicy"
    assert content(ours, "pay", "june", VersionId=first) == large
    assert code_of(ours.delete_object, **key, VersionId=last) == "AccessDenied"


def test_a_file_comes_back_into_its_bucket_with_its_tags(start_cluster, tmp_path):
    node = alone(start_cluster, s3=True)
    s3, key = client(node), {"Bucket": "pay", "Key": "june"}
    surely(node, "FILE.CREATE", "pay")
    s3.put_object(**key, Body=b"1", Tagging="secret=yes")
    told(node, "backup", tmp_path / "store")
    s3.delete_object(**key)
    told(node, "restore", tmp_path / "store", "--file", "pay/june")
    assert s3.get_object_tagging(**key)["TagSet"] == [{"Key": "secret", "Value": "yes"}]


@pytest.mark.parametrize("change", [{"ContentType": "a/b"}, {"Metadata": {}}, {"Tagging": "a=c"}])
def test_a_file_with_other_metadata_does_not_count_as_restored(start_cluster, tmp_path, change):
    node = alone(start_cluster, s3=True)
    s3, key = client(node), {"Bucket": "pay", "Key": "june"}
    surely(node, "FILE.CREATE", "pay")
    surely(node, "FILE.VERSIONING", "pay", "enabled")
    saved = {"Body": b"1", "ContentType": "text/csv", "Metadata": {"key": "k"}, "Tagging": "a=b"}
    s3.put_object(**key, **saved)
    then = fields(surely(node, "FILE.INFO", "pay/june"))["modified_ms"] // 1000
    told(node, "backup", tmp_path / "store")
    poll(lambda: int(node.call("TIME")[0]) > then, LONG_PATIENCE, "the next second")
    s3.put_object(**key, **saved | change)
    restore = "restore", tmp_path / "store", "--file", "pay/june"
    assert "--as" in told(node, *restore, code=REFUSED)["error"]
    at = datetime.datetime.fromtimestamp(then, datetime.timezone.utc).strftime("%FT%TZ")
    for count in 1, 0:
        assert told(node, "file", "restore", "pay/june", "--at", at)["restored"] == count
    assert told(node, *restore)["count"] == 1


def test_the_copy_of_a_delay_queue_has_no_ttl_and_no_dead_letter_route(start_cluster, tmp_path):
    node = alone(start_cluster, amqp=True)
    delay = {"x-message-ttl": 3_600_000, "x-dead-letter-exchange": "", "x-max-priority": 3}
    with _amqp.connect(node.amqp) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("pay", durable=True)
        route = {"x-dead-letter-routing-key": "pay"}
        channel.queue_declare("wait", durable=True, arguments=delay | route)
        channel.basic_publish("", "wait", b"charge")
        told(node, "backup", tmp_path / "store")
        told(node, "restore", tmp_path / "store", "--queue", "wait", "--as", "look")
        # A declaration with other arguments than those of the queue would be refused.
        copy = channel.queue_declare("look", durable=True, arguments={"x-max-priority": 3})
        assert copy.method.message_count == 1


def test_no_copy_is_made_whose_messages_a_policy_would_expire(start_cluster, tmp_path):
    node, restore = alone(start_cluster, management=True), ("restore", tmp_path / "store")
    delay = {"message-ttl": 3_600_000, "dead-letter-exchange": ""}
    Api(node.management).create("policies/%2F/delay", pattern="^wait", definition=delay)
    surely(node, "QUEUE.PUT", "wait", "charge")
    told(node, "backup", tmp_path / "store")
    refused = told(node, *restore, "--queue", "wait", "--as", "wait.copy", code=REFUSED)
    assert "policy" in refused["error"]
    assert refusal(node.resp_client(), "QUEUE.INFO", "wait.copy").startswith("NOTFOUND")
    assert told(node, *restore, "--queue", "wait", "--as", "look")["count"] == 1


def test_a_restored_dead_letter_can_be_sent_back(start_cluster, tmp_path):
    node = alone(start_cluster, amqp=True)
    route = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "failed"}
    with _amqp.connect(node.amqp) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare("failed", durable=True)
        channel.queue_declare("pay", durable=True, arguments=route)
        for body in b"delayed", b"ready":
            channel.basic_publish("", "pay", body, pika.BasicProperties(expiration="3600000"))
            channel.basic_reject(channel.basic_get("pay")[0].delivery_tag, requeue=False)
        poll(lambda: fields(node.call("QUEUE.INFO", "failed"))["ready"] == 2, LONG_PATIENCE, "both")
        receipt = fields(node.call("QUEUE.TAKE", "failed")[0])["receipt"]
        node.call("QUEUE.NACK", "failed", receipt, "DELAY", 3_600_000)
        told(node, "backup", tmp_path / "store")
        told(node, "restore", tmp_path / "store", "--queue", "failed", "--as", "old")
        assert fields(node.call("QUEUE.INFO", "old"))["delayed"] == 1
        assert node.call("QUEUE.RETRY", "old") == 1
        sent, original = (channel.basic_get(name) for name in ("pay", "failed"))
        assert (sent[0].routing_key, sent[1:]) == ("pay", original[1:])


def test_a_queue_comes_back_with_its_bindings_and_only_under_its_policy(start_cluster, tmp_path):
    node, definitions = alone(start_cluster), tmp_path / "definitions.json"
    policy = {"vhost": "/", "name": "cap", "pattern": "", "definition": {"max-length": 9}}
    definitions.write_text(json.dumps({"policies": [policy], "queues": []}))
    surely(node, "QUEUE.CREATE", "mail")
    told(node, "import", definitions)
    node.call("EXCHANGE.CREATE", "orders", "direct")
    node.call("EXCHANGE.BIND", "orders", "mail", "paid")
    node.call("EXCHANGE.PUBLISH", "orders", "paid", "first")
    told(node, "backup", tmp_path / "store")
    asterias(node, "queue", "delete", "mail")
    node.call("EXCHANGE.DELETE", "orders")
    node.call("POLICY.DELETE", "cap")
    restore = "restore", tmp_path / "store", "--queue", "mail"
    assert "the policy cap" in told(node, *restore, code=REFUSED)["error"]
    told(node, "import", definitions, "--replace")
    told(node, *restore)
    node.call("EXCHANGE.PUBLISH", "orders", "paid", "second")
    info = fields(node.call("QUEUE.INFO", "mail"))
    assert (info["ready"], info["max_length"]) == (2, 9)


@pytest.mark.parametrize("exchange", ["work", ""])
def test_a_queue_comes_back_only_after_the_target_of_its_dead_letters(
    start_cluster, tmp_path, exchange
):
    old, new = alone(start_cluster), alone(start_cluster)
    route = {"x-dead-letter-exchange": exchange, "x-dead-letter-routing-key": "jobs"}
    surely(old, "QUEUE.CREATE", "jobs")
    old.call("EXCHANGE.CREATE", "work", "fanout")
    old.call("EXCHANGE.BIND", "work", "jobs", "")
    assert old.call("QUEUE.CREATE", "retry", "ARGUMENTS", json.dumps(route)) == 1
    told(old, "backup", tmp_path / "store")
    restore = "restore", tmp_path / "store", "--queue"
    assert "dead letters" in told(new, *restore, "retry", code=REFUSED)["error"]
    new.call("QUEUE.CREATE", "retry", "ARGUMENTS", json.dumps(route))
    told(new, *restore, "retry", code=REFUSED)
    for queue in "jobs", "retry":
        told(new, *restore, queue)


@pytest.mark.parametrize(
    "what", ["--topic shop.log --without-users", "--app shop --id latest --yes"]
)
@pytest.mark.parametrize("changed", ["old", "new"])
def test_a_topic_keeps_the_retention_that_it_had_from_its_cluster(
    start_cluster, tmp_path, changed, what
):
    nodes = {name: alone(start_cluster, kafka=True) for name in ("old", "new")}
    with Wire(nodes[changed]) as wire:
        default = AlterConfigsRequest[0]([(4, "", [("log.retention.ms", "3600000"), LAG])], False)
        assert wire.ask(default).resources[0][0] == 0
    for node in nodes.values():
        add_user(node, "root", "--role", "admin")
    if "--app" in what:
        order(nodes["old"], "app", "create", "shop")
    with logged_in(nodes["old"], "root") as old, logged_in(nodes["new"], "root") as new:
        old.call("TOPIC.CREATE", "shop.log")
        old.call("TOPIC.APPEND", "shop.log", "record")
        order(nodes["old"], "backup", tmp_path / "store")
        order(nodes["new"], "restore", tmp_path / "store", *what.split())
        then, now = (fields(root.call("TOPIC.INFO", "shop.log"))["settings"] for root in (old, new))
    assert fields(now)["retention.ms"] == fields(then)["retention.ms"]
    assert len({fields(one).get("min.compaction.lag.ms", b"0") for one in (then, now)}) == 1


def test_a_record_above_a_lowered_limit_is_found_before_the_first_write(start_cluster, tmp_path):
    old, new = alone(start_cluster), alone(start_cluster, "--value-bytes-max", "64KiB")
    surely(old, "TOPIC.CREATE", "log")
    for value in "first", os.urandom(200_000), "last":
        old.call("TOPIC.APPEND", "log", value)
    told(old, "backup", tmp_path / "store")
    restore = "restore", tmp_path / "store", "--topic", "log"
    assert "value-bytes-max" in told(new, *restore, code=REFUSED)["error"]
    assert new.call("TOPIC.LIST") == []
    assert told(new, *restore, "--partial", code=CHECK_FAILED)["count"] == 2


@pytest.mark.parametrize("kind", ["--id", "--to"])
def test_confined_keys_are_restored_only_within_their_regions(start_cluster, tmp_path, kind):
    old, _ = in_regions(start_cluster, "eu")
    node, store = old.nodes[0], tmp_path / "store"
    asterias(node, "placement", "set", "cart", "--regions", "eu")
    asterias(node, "keyspace", "create", "cart")
    surely(node, "SET", "cart:1", "apples")
    if kind == "--id":
        asterias(node, "backup", store)
    else:
        asterias(node, "backup", "schedule", store, "--unencrypted")
        asterias(node, "backup", "now")
    restore = "restore", store, kind, "latest"
    abroad = in_regions(start_cluster, "us")[0].nodes[0]
    assert "--regions eu" in asterias(abroad, *restore, code=REFUSED)
    assert "cart" not in asterias(abroad, "keyspace", "list")
    asterias(abroad, *restore, "--without-goals")
    new, nodes = in_regions(start_cluster, "eu", "eu", "eu", "us")
    asterias(new.nodes[0], *restore)
    await_goals(new.nodes[0])
    assert places(new.nodes[0], nodes)["cart"][1] == 3 * ["eu"]
    (goal,) = told(new.nodes[0], "placement", "list")["goals"]
    assert (goal["name"], goal["regions"]) == ("cart", ["eu"])


def backup_status(node):
    return json.loads(finished(node, "backup", "status", "--json").stdout)


def timelines(store):
    return {path.name.split("-")[0] for path in (store / "stream" / "backups").iterdir()}


@pytest.mark.long
def test_only_the_heir_of_a_lost_cluster_goes_on_in_its_store(start_cluster, tmp_path):
    def saved(store):
        node = alone(start_cluster)
        surely(node, "SET", "order", "paid")
        asterias(node, "backup", "schedule", store, "--keep", "90d", "--unencrypted")
        asterias(node, "backup", "now")
        return node

    lost, live = tmp_path / "lost", tmp_path / "live"
    saved(lost).kill()
    production = saved(live)
    heir, clone, paused = (alone(start_cluster) for _ in range(3))
    asterias(heir, "restore", lost)
    asterias(clone, "restore", live)
    asterias(paused, "restore", live, "--paused")
    asterias(paused, "restore", "--release")
    for node in heir, clone, paused:
        assert backup_status(node)["keep_ms"] == 90 * 86_400_000
    poll(lambda: len(timelines(lost)) == 2, LONG_PATIENCE, "the first backup of the heir")
    await_why(heir, DONE, "The last good backup is")
    for node in clone, paused:
        await_why(node, CHECK_FAILED, "makes no backups")
    assert len(timelines(live)) == 1
    await_why(production, DONE)
    asterias(clone, "backup", "schedule", tmp_path / "own", "--unencrypted")
    asterias(clone, "backup", "now")
    assert backup_status(clone)["keep_ms"] == 90 * 86_400_000
