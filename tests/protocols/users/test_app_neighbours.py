"""The restore of an application is exact, and neither it nor its events harm another user."""

import contextlib
import json
import os
from concurrent.futures import ThreadPoolExecutor

import confluent_kafka
import pytest
from _applications import App
from _cluster import Cluster
from _provider import Server
from _resp import refusal
from _s3 import code_of, content
from _tap import PATIENCE, poll
from _users import close, logged_in, operate, order, password_of

pytestmark = pytest.mark.together


class Webhook(Server):
    def __init__(self):
        super().__init__()
        self.keys = []

    def answer(self, path, headers, body):
        self.keys.append(key := json.loads(body)["Key"])
        return 400 if key.startswith("refused/") else 200, {}


@pytest.fixture(scope="module")
def webhook():
    with Webhook() as server:
        yield server


@pytest.fixture(scope="module")
def node(webhook, tmp_path_factory):
    (keys := tmp_path_factory.mktemp("keys") / "master").touch(0o600)
    keys.write_text(os.urandom(32).hex())
    options = [f"--s3-webhooks=all={webhook.url},own={webhook.url}", f"--master-key-file={keys}"]
    with Cluster(nodes=1, shards=2, options=options, s3=True, kafka=True) as cluster:
        close(cluster)
        yield cluster.nodes[0]
        cluster.expect_alive()


def notify(app, target):
    rules = [{"QueueArn": f"arn:minio:sqs::{target}", "Events": ["s3:ObjectCreated:*"]}]
    return {"Bucket": app.name, "NotificationConfiguration": {"QueueConfigurations": rules}}


def restore(node, store, name):
    return order(node, "restore", store, "--app", name, "--id", "latest", "--yes")


def test_a_refused_event_holds_up_no_neighbour_and_ends_with_its_application(node, webhook):
    served, refused = App(node, "served", "--names", "webhook:own"), App(node, "refused")
    put = refused.s3.put_bucket_notification_configuration
    assert code_of(put, **notify(refused, "own:webhook")) == "AccessDenied"
    served.s3.put_bucket_notification_configuration(**notify(served, "own:webhook"))
    for app in refused, served:
        app.s3.put_bucket_notification_configuration(**notify(app, "all:webhook"))
        app.s3.put_object(Bucket=app.name, Key="a")
    poll(lambda: {"refused/a", "served/a"} <= set(webhook.keys), PATIENCE, "both events")
    order(node, "app", "delete", "refused", "--yes")
    with logged_in(node, "root") as root:
        poll(lambda: "arrivals', 0" in str(root.call("FILE.STATS")), PATIENCE, "empty outboxes")


def test_events_go_only_to_its_own_queues(node):
    app = App(node, "events")
    app.redis.call("FILE.NOTIFY", "events/in/", "QUEUE", "@events/new")
    for queue in "events/stray", "@other/new":
        assert "NOPERM" in refusal(app.redis, "FILE.NOTIFY", "events/", "QUEUE", queue)
        put = app.s3.put_bucket_notification_configuration
        assert code_of(put, **notify(app, f"{queue}:amqp")) == "AccessDenied"


def test_versions_come_back_as_they_were_and_no_lock_is_broken(node, tmp_path):
    app, bucket, large = App(node, "vault"), {"Bucket": "vault"}, os.urandom(5 * 2**20)
    s3 = app.s3
    s3.put_object(**bucket, Key="null", Body=b"before versioning")
    s3.put_bucket_versioning(**bucket, VersioningConfiguration={"Status": "Enabled"})
    s3.put_object_lock_configuration(
        **bucket, ObjectLockConfiguration={"ObjectLockEnabled": "Enabled"}
    )
    s3.put_object(**bucket, Key="null", Body=b"after it")
    s3.put_object(**bucket, Key="logo", Body=b"old", Tagging="a=b")
    s3.put_object_acl(**bucket, Key="logo", ACL="public-read")
    upload = bucket | {
        "Key": "parts",
        "UploadId": s3.create_multipart_upload(**bucket, Key="parts")["UploadId"],
    }
    tags = [s3.upload_part(**upload, PartNumber=n, Body=large)["ETag"] for n in (1, 2)]
    s3.complete_multipart_upload(
        **upload,
        MultipartUpload={
            "Parts": [{"PartNumber": n + 1, "ETag": tag} for n, tag in enumerate(tags)]
        },
    )

    def versions():
        return s3.list_object_versions(**bucket)["Versions"]

    saved, acl = versions(), s3.get_object_acl(**bucket, Key="logo")["Grants"]
    order(node, "backup", tmp_path)
    for one in saved:
        s3.delete_object(**bucket, Key=one["Key"], VersionId=one["VersionId"])
    for _ in range(2):
        restore(node, tmp_path, "vault")
        assert versions() == saved and s3.get_object_acl(**bucket, Key="logo")["Grants"] == acl
    assert content(s3, "vault", "parts", PartNumber=2) == large

    for key in "logo", "newer":
        s3.put_object(**bucket, Key=key, Body=b"held", ObjectLockLegalHoldStatus="ON")
    assert "locked" in str(restore(node, tmp_path, "vault")["notes"])
    assert (
        content(s3, "vault", "logo") == b"old"
        and code_of(s3.get_object, **bucket, Key="newer") == "NoSuchKey"
    )
    assert [one["Size"] for one in versions()].count(4) == 2
    assert s3.get_object_tagging(**bucket, Key="logo")["TagSet"] == [{"Key": "a", "Value": "b"}]
    assert operate(node, "verify", "@files").returncode == 0


def test_newer_settings_of_a_bucket_end_except_versioning(node, tmp_path):
    s3, bucket = App(node, "plain").s3, {"Bucket": "plain"}
    s3.put_object(**bucket, Key="a", Body=100_000 * b"o", Tagging="a=b")
    order(node, "backup", tmp_path)
    rule = {"ApplyServerSideEncryptionByDefault": {"SSEAlgorithm": "AES256"}}
    s3.put_bucket_encryption(**bucket, ServerSideEncryptionConfiguration={"Rules": [rule]})
    s3.put_bucket_acl(**bucket, ACL="public-read")
    s3.put_bucket_versioning(**bucket, VersioningConfiguration={"Status": "Enabled"})
    s3.delete_object_tagging(**bucket, Key="a")
    s3.put_object(**bucket, Key="a", Body=b"new")
    restore(node, tmp_path, "plain")
    assert s3.get_bucket_versioning(**bucket)["Status"] == "Enabled"
    assert len(s3.get_bucket_acl(**bucket)["Grants"]) == 1
    restored = s3.get_object(**bucket, Key="a")
    assert (restored["TagCount"], restored["Body"].read()) == (1, 100_000 * b"o")


def test_the_consumer_of_another_user_gets_each_record_once(node, tmp_path):
    app, errors = App(node, "orders"), []
    app.redis.call("TOPIC.CREATE", "orders.log")
    settings = {"bootstrap.servers": "%s:%d" % node.kafka, "security.protocol": "SASL_PLAINTEXT"}
    settings |= {
        "sasl.mechanism": "PLAIN",
        "sasl.username": "root",
        "sasl.password": password_of("root"),
    }
    settings |= {"group.id": "reports", "auto.offset.reset": "earliest", "error_cb": errors.append}

    def passes(value):
        app.connect().call("TOPIC.APPEND", "orders.log", value)
        record = consumer.poll(PATIENCE)
        assert (record.error(), record.value()) == (None, value)

    with contextlib.closing(confluent_kafka.Consumer(settings)) as consumer:
        consumer.subscribe(["orders.log"])
        for store in tmp_path / "a", tmp_path / "b":
            passes(b"saved")
            order(node, "backup", store)
            passes(b"lost")
            restore(node, store, "orders")
        passes(b"new")
    assert errors == [] and "records', 3," in str(app.connect().call("TOPIC.INFO", "orders.log"))


def test_a_capture_goes_on_without_the_writes_of_the_restore(node, tmp_path):
    app = App(node, "feed")
    order(node, "keyspace", "set", "default", "--history", "on")
    order(node, "user", "set", "feed", "--rules=(~* +asterias.feed)")
    app.connect().call("TOPIC.CREATE", "feed.changes", "KEYSPACE", "default")

    def changed(key):
        client = app.connect()
        client.call("SET", key, 1)
        read = "TOPIC.READ", "feed.changes", "FROM", "earliest"
        poll(lambda: key in str(client.call(*read)), PATIENCE, "the change")
        return [record[record.index(b"key") + 1] for record in client.call(*read)[-1]]

    changed("saved")
    order(node, "backup", tmp_path)
    changed("lost")
    restore(node, tmp_path, "feed")
    assert changed("later") == [b"saved", b"later"]


def refused(node, store, name):
    done = operate(node, "restore", store, "--app", name, "--id", "latest", "--yes")
    assert done.returncode != 0
    return done.stderr


def test_a_name_comes_back_without_the_data_of_its_former_owner(node, tmp_path):
    former, heir = App(node, "former", "--names", "bucket:media"), App(node, "heir")
    former.s3.put_object(Bucket="media", Key="secret")
    order(node, "backup", tmp_path)
    order(node, "app", "delete", "former", "--yes")
    order(node, "app", "set", "heir", "--names", "bucket:media")
    assert "bucket:media, because another application" in refused(node, tmp_path, "heir")
    operate(node, "restore", tmp_path, "--app", "heir", "--id", "latest", "--yes", "--partial")
    assert code_of(heir.s3.get_object, Bucket="media", Key="secret") == "NoSuchKey"


def test_a_request_that_a_restore_has_undone_runs_anew(node, tmp_path):
    app, request = App(node, "again"), ("ASTERIAS.REQUEST", "till", 7, "INCR", "sold")
    order(node, "backup", tmp_path)
    assert app.redis.call(*request) == 1
    restore(node, tmp_path, "again")
    with app.connect() as client:
        assert client.call(*request) == 1 and client.call("GET", "sold") == b"1"


def test_a_user_with_a_restriction_is_refused_before_the_first_change(node, tmp_path):
    App(node, "guarded").redis.call("SET", "key", 1)
    order(node, "backup", tmp_path)
    order(node, "app", "delete", "guarded", "--yes")
    with logged_in(node, "root") as root:
        root.call("ACL", "SETUSER", "deputy", "on", ">word", *"data=all +@all -keys ~* &*".split())
    words = "restore", tmp_path, "--app", "guarded", "--id", "latest", "--timeout", "2s"
    assert "all rights" in operate(node, *words, user="deputy", password="word").stderr
    assert "guarded" not in str(order(node, "app", "list"))


def test_no_restored_rule_feeds_a_name_that_has_a_new_owner(node, tmp_path):
    App(node, "sender")
    with logged_in(node, "root") as root:
        root.call("VHOST.CREATE", "audit")
        root.call("QUEUE.CREATE", "@audit/all")
        root.call("FILE.NOTIFY", "sender/", "QUEUE", "@audit/all")
        order(node, "backup", tmp_path)
        assert restore(node, tmp_path, "sender")["left_out"] == []
        App(node, "reader", "--names", "vhost:audit", "--adopt")
        assert "@audit/all, because another application" in refused(node, tmp_path, "sender")
        words = "restore", tmp_path, "--app", "sender", "--id", "latest", "--yes", "--partial"
        operate(node, *words)
        root.call("FILE.PUT", "sender/private", "")
        assert "audit" not in str(root.call("FILE.BUCKETS"))


def test_lifecycle_rules_begin_with_a_pause(node, tmp_path):
    app, rule = App(node, "aging"), {"Status": "Enabled", "Filter": {}}
    app.s3.put_object(Bucket="aging", Key="old")
    rules = {"Rules": [rule | {"Expiration": {"Days": 1}}]}
    app.s3.put_bucket_lifecycle_configuration(Bucket="aging", LifecycleConfiguration=rules)
    order(node, "backup", tmp_path)
    restore(node, tmp_path, "aging")
    poll(lambda: "lifecycle-paused" in operate(node, "why", "--json").stdout, PATIENCE, "the pause")
    assert len(app.s3.get_bucket_lifecycle_configuration(Bucket="aging")["Rules"]) == 1
    app.s3.delete_bucket_lifecycle(Bucket="aging")
    restore(node, tmp_path, "aging")
    lack = code_of(app.s3.get_bucket_lifecycle_configuration, Bucket="aging")
    assert lack == "NoSuchLifecycleConfiguration"


def test_a_newer_default_retention_stays(node, tmp_path):
    s3, bucket = App(node, "records").s3, {"Bucket": "records"}
    order(node, "backup", tmp_path)
    s3.put_bucket_versioning(**bucket, VersioningConfiguration={"Status": "Enabled"})
    rule = {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 30}}
    lock = {"ObjectLockEnabled": "Enabled", "Rule": rule}
    s3.put_object_lock_configuration(**bucket, ObjectLockConfiguration=lock)
    restore(node, tmp_path, "records")
    assert s3.get_object_lock_configuration(**bucket)["ObjectLockConfiguration"] == lock


def test_a_copy_gets_a_login_that_is_as_narrow(node, tmp_path):
    App(node, "narrow")
    order(node, "user", "set", "narrow", "--rules", "vhost=narrow,^$,^$,^pub mqtt-deny=a/#")
    order(node, "backup", tmp_path)
    order(node, "restore", tmp_path, "--app", "narrow", "--id", "latest", "--as", "slim")
    with logged_in(node, "root") as root:
        (line,) = [one for one in root.call("ACL", "LIST") if one.startswith(b"user slim ")]
    assert b"vhost=slim,^$,^$,^pub" in line and b"mqtt-deny=a/#" in line


def test_a_restore_waits_for_another_one(node, tmp_path):
    App(node, "twice")
    order(node, "backup", tmp_path)
    with logged_in(node, "root") as root, ThreadPoolExecutor() as pool:
        lease, lock = root.call("LEASE.GRANT", 600_000), "asterias:restore:twice"
        assert root.call("LOCK.ACQUIRE", lock, lease)
        second = pool.submit(restore, node, tmp_path, "twice")
        poll(lambda: "waiting', 1" in str(root.call("LOCK.LIST")), PATIENCE, "the waiter")
        root.call("LEASE.REVOKE", lease)
        assert second.result()["name"] == "twice"


def test_a_deleted_application_comes_back_by_the_advice_of_the_refusal(node, tmp_path):
    App(node, "gone").redis.call("SET", "kept", 1)
    order(node, "backup", tmp_path)
    order(node, "app", "delete", "gone", "--yes")
    with logged_in(node, "root") as root:
        root.call("TOPIC.CREATE", "gone.stray")
    advice = refused(node, tmp_path, "gone").split("or run asterias ")[1]
    order(node, *advice.split()[:4])
    assert restore(node, tmp_path, "gone")["keys"] == 1


def test_an_unfinished_restore_is_no_loss_and_keeps_the_application_paused(node, tmp_path):
    app = App(node, "half")
    app.redis.call("TOPIC.CREATE", "half.log")
    app.redis.call("TOPIC.APPEND", "half.log", "saved")
    for key in range(30):
        app.redis.call("SET", key, 2**20 * b"x")
    order(node, "backup", tmp_path)
    app.redis.call("FLUSHDB")
    order(node, "keyspace", "set", "default", "--bytes-max", "2MiB")
    assert "only partly restored" in refused(node, tmp_path, "half")
    order(node, "keyspace", "set", "default", "--bytes-max", "0")
    said = operate(node, "app", "set", "half", "--no-paused").stderr
    assert "topic half.log" in said and "service asterias-restore-half" in said
    assert "topic-partitions-lost" not in operate(node, "why", "--json").stdout
    assert restore(node, tmp_path, "half")["records"] == 1


def test_a_restore_undoes_neither_a_pause_nor_a_block_of_public_access(node, tmp_path):
    app, block = App(node, "breached"), {"RestrictPublicBuckets": True}
    order(node, "backup", tmp_path)
    app.s3.put_public_access_block(Bucket="breached", PublicAccessBlockConfiguration=block)
    order(node, "app", "set", "breached", "--paused")
    restore(node, tmp_path, "breached")
    assert not app.row()["enabled"]
    order(node, "app", "set", "breached", "--no-paused")
    kept = app.s3.get_public_access_block(Bucket="breached")["PublicAccessBlockConfiguration"]
    assert kept["RestrictPublicBuckets"]


def test_a_restore_admits_nobody_who_was_refused_then_or_is_refused_now(node, tmp_path):
    s3, bucket = App(node, "portal").s3, {"Bucket": "portal"}

    def rule(effect, folder):
        resource = f"arn:aws:s3:::portal/{folder}/*"
        return {"Effect": effect, "Principal": "*", "Action": "s3:GetObject", "Resource": resource}

    def put_policy(*rules):
        s3.put_bucket_policy(**bucket, Policy=json.dumps({"Statement": rules}))

    put_policy(rule("Allow", "same"), rule("Allow", "revoked"), rule("Deny", "old"))
    s3.put_bucket_acl(**bucket, ACL="public-read")
    s3.put_object(**bucket, Key="page", Body=b"text")
    s3.put_object_acl(**bucket, Key="page", ACL="public-read")
    order(node, "backup", tmp_path)
    respelled = rule("Allow", "same") | {"Sid": "named", "Action": ["s3:GetObject"]}
    put_policy(respelled, rule("Allow", "newer"), rule("Deny", "new"))
    s3.put_bucket_acl(**bucket, ACL="private")
    s3.put_object_acl(**bucket, Key="page", ACL="private")
    notes = str(restore(node, tmp_path, "portal")["notes"])
    assert "portal/revoked/" in notes and "portal/new/" in notes and "portal/same/" not in notes
    rules = json.loads(s3.get_bucket_policy(**bucket)["Policy"])["Statement"]
    assert rules == [rule("Allow", "same"), rule("Deny", "old"), rule("Deny", "new")]
    for acl in s3.get_bucket_acl(**bucket), s3.get_object_acl(**bucket, Key="page"):
        assert "AllUsers" not in str(acl["Grants"])


def test_its_virtual_host_gets_back_its_default_queue_type(node, tmp_path):
    App(node, "typed")
    with logged_in(node, "root") as root:
        root.call("VHOST.SETMETA", "typed", '{"default_queue_type": "quorum"}')
        order(node, "backup", tmp_path)
        root.call("VHOST.SETMETA", "typed", "{}")
        restore(node, tmp_path, "typed")
        assert b"quorum" in root.call("VHOST.GETMETA", "typed")
