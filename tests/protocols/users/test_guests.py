"""A protection also keeps out the clients that still need no login, and logins that come from
different servers stay apart."""
import contextlib
import json
import os

import _amqp
import _etcd
import _mqtt
import _s3
import pika
import pytest
from _applications import App
from _cli import CHECK_FAILED, REFUSED
from _cluster import run
from _management import Api
from _redis_server import redis_server
from _resp import Error, attempt, refusal, send
from _users import ROOT_PASSWORD, add_user, close, logged_in, operate, order

DOORS = ("amqp", "management", "s3", "mqtt")
pytestmark = pytest.mark.cluster(nodes=1, **dict.fromkeys(DOORS, True))
NOT_AUTHORIZED = 0x87


@pytest.fixture
def root(node):
    """The cluster has an administrator, and the user default still needs no password."""
    add_user(node, "root", "--role", "admin")
    with logged_in(node, "root") as client:
        yield client


def is_denied(client, *command):
    reply = attempt(client, *command)
    return isinstance(reply, Error) and reply.code == "NOPERM"


def store_acl(node, folder, line):
    (folder / "acls").write_text(f"acl {line}\n")
    order(node, "user", "import", folder / "acls")


def test_an_unsigned_request_has_no_rights_and_a_block_of_public_access_holds_at_each_port(
    node, root
):
    key = order(node, "user", "key", "root")
    s3 = _s3.client(node, (key["token_id"], key["token"]))
    s3.create_bucket(Bucket="payroll")
    s3.put_object(Bucket="payroll", Key="june", Body=b"12")
    assert _s3.send(node, "GET", "/payroll/june")[0] == 403
    with node.resp_client() as guest:
        assert guest.call("FILE.GET", "payroll/june")
        block = {"RestrictPublicBuckets": True}
        s3.put_public_access_block(Bucket="payroll", PublicAccessBlockConfiguration=block)
        assert is_denied(guest, "FILE.GET", "payroll/june")
        assert is_denied(guest, "FILE.DELETE", "payroll/june")
    assert root.call("FILE.GET", "payroll/june")


@pytest.mark.parametrize(("host", "queue"), [("hr", "@hr/pay"), ("/", "pay")])
def test_a_virtual_host_with_permissions_is_closed_to_guests(node, root, host, queue):
    for name in "hr", "open":
        root.call("VHOST.CREATE", name)
    for name in queue, "@open/jobs":
        root.call("QUEUE.PUT", name, "secret")
    with node.resp_client() as guest:
        assert guest.call("QUEUE.PEEK", queue)
        root.call("ACL", "SETUSER", "ann", "on", ">pw", f"vhost={host},.*,.*,.*")
        assert is_denied(guest, "QUEUE.PEEK", queue) and guest.call("QUEUE.PEEK", "@open/jobs")
        with pytest.raises(pika.exceptions.AMQPError):
            with _amqp.connect(node.amqp, "default", "any", virtual_host=host) as link:
                link.channel().basic_get("pay")
        root.call("ACL", "DELUSER", "ann")
        assert is_denied(guest, "QUEUE.PEEK", queue)
        root.call("ACL", "SETUSER", "default", f"vhost={host},.*,.*,.*")
        with _amqp.connect(node.amqp, "default", "any", virtual_host=host) as link:
            assert link.channel().basic_get("pay")[2] == b"secret"


def test_an_import_of_permissions_into_a_cluster_without_logins_is_incomplete(node, tmp_path):
    users = [{"name": "ann", "password": "pw", "tags": []}]
    (file := tmp_path / "definitions.json").write_text(json.dumps({"users": users}))
    done = run("import", file, "--node", "%s:%d" % node.resp)
    assert done.returncode == CHECK_FAILED and "keep no client out" in done.stdout


@pytest.mark.usefixtures("root")
def test_the_passwords_of_mosquitto_end_anonymous_access(node, tmp_path):
    with contextlib.closing(_mqtt.Client(node.mqtt)) as earlier:
        (tmp_path / "passwords").write_text("lamp:pw\n")
        order(node, "user", "import", tmp_path / "passwords", "--format", "mosquitto")
        _mqtt.Client(node.mqtt, code=NOT_AUTHORIZED).close()
        assert earlier.subscribe("#") == NOT_AUTHORIZED
    order(node, "user", "set", "default", "--rules", "mqtt-read=public/#")
    with contextlib.closing(_mqtt.Client(node.mqtt)) as guest:
        assert guest.subscribe("public/#") == 1
        assert guest.publish("home/door", b"open") == NOT_AUTHORIZED


def test_a_topic_stays_closed_when_the_user_of_its_last_acl_is_removed(node, root, tmp_path):
    root.call("TOPIC.CREATE", "payroll")
    add_user(node, "hr", "--role", "observer")
    store_acl(node, tmp_path, "hr allow read topic literal payroll *")
    order(node, "user", "remove", "hr")
    with node.resp_client() as guest:
        assert is_denied(guest, "TOPIC.INFO", "payroll")


def test_an_acl_for_all_users_of_kafka_admits_no_user_of_another_server(node, root, tmp_path):
    root.call("TOPIC.CREATE", "news")
    root.call("ACL", "SETUSER", "cache", "on", ">cache-secret", "~*", "+get")
    root.call("ACL", "SETUSER", "mail", "on", ">mail-secret", "vhost=/,.*,.*,.*")
    add_user(node, "own", "--role", "observer")
    store_acl(node, tmp_path, "* allow all topic literal news *")
    for name in "cache", "mail", "own":
        with logged_in(node, name) as client:
            assert is_denied(client, "TOPIC.INFO", "news") == (name != "own")


def test_two_servers_cannot_give_their_passwords_to_one_user(node, root):
    api = Api(node.management, "root", ROOT_PASSWORD)
    root.call("ACL", "SETUSER", "billing", "on", ">pw", "~*", "+@all")
    assert api.ask("PUT", "users/billing", {"password": "other", "tags": ""}).status == 400
    root.call("ACL", "SETUSER", "mail", "on", ">pw", "vhost=/,.*,.*,.*")
    assert "RabbitMQ" in refusal(root, "ACL", "SETUSER", "mail", ">other", "~*", "+get")
    assert root.call("ACL", "SETUSER", "mail", "~*", "+get") == "OK"


@pytest.mark.parametrize("is_closed", [False, True])
def test_the_password_of_redis_default_user_reaches_only_redis(node, root, is_closed):
    if is_closed:
        order(node, "user", "set", "default", "--no-login")
    root.call("ACL", "SETUSER", "default", "on", ">default-secret", "~*", "&*", "+@all")
    with logged_in(node, "default") as client:
        assert client.call("SET", "k", 1) == "OK" and is_denied(client, "QUEUE.PUT", "q", "job")
        assert isinstance(attempt(client, "ACL", "SETUSER", "x", "on", "role=admin"), Error)


def test_an_application_cannot_lose_its_user_and_keep_its_data(cluster, node):
    close(cluster)
    App(node, "shop")
    done = operate(node, "user", "remove", "shop")
    assert done.returncode == REFUSED and "app delete" in done.stderr
    with logged_in(node, "root") as root:
        for words in ("DELUSER", "shop"), ("SETUSER", "shop", "reset"):
            assert "is an application" in refusal(root, "ACL", *words)


def test_acl_load_removes_only_users_of_redis(start_cluster, tmp_path):
    (saved := tmp_path / "users.acl").touch()
    cluster = start_cluster(nodes=1, s3=True, amqp=True, options=["--aclfile", str(saved)])
    close(cluster)
    (node,) = cluster.nodes
    with logged_in(node, "root") as root:
        root.call("ACL", "SAVE")
        App(node, "shop")
        root.call("ACL", "SETUSER", "cache", "on", ">pw", "~*", "+get")
        root.call("ACL", "SETUSER", "mail", "on", ">pw", "vhost=/,.*,.*,.*")
        store_acl(node, tmp_path, "hr allow read topic literal payroll *")
        root.call("ACL", "LOAD")
        assert root.call("ACL", "USERS") == [b"default", b"mail", b"root", b"shop"]
    assert any("payroll" in line for line in order(node, "user", "list")["acls"])


def test_a_source_with_a_login_is_imported_only_into_a_cluster_that_demands_one(cluster, node):
    with redis_server() as source:
        send(source, [("SET", "card", 1), ("CONFIG", "SET", "requirepass", "pw")])
        words = "import", "redis://:pw@%s:%d" % source, "--node", "%s:%d" % node.resp
        assert "admits clients without one" in run(*words, code=REFUSED).stderr
        assert node.call("EXISTS", "card") == 0
        close(cluster)
        run(*words, "--user", "root", env=os.environ | {"ASTERIAS_PASSWORD": ROOT_PASSWORD}, code=0)


def test_a_new_user_inherits_no_grant_of_a_bucket(cluster, node):
    close(cluster)
    add_user(node, "bob", "--role", "observer")
    grant = {"Effect": "Allow", "Principal": {"AWS": "bob"}, "Action": "s3:GetObject"}
    policy = json.dumps({"Statement": [grant | {"Resource": "arn:aws:s3:::pay/*"}]})
    with logged_in(node, "root") as client:
        client.call("FILE.CREATE", "pay")
        client.call("FILE.POLICY", "pay", "SET", policy)
    order(node, "user", "remove", "bob")
    done = operate(node, "user", "add", "bob", "--role", "observer", stdin="another")
    assert done.returncode == REFUSED and "the policy of the bucket pay" in done.stderr
    add_user(node, "bob", "--role", "observer", "--adopt")


def test_an_application_needs_the_denials_of_its_topics(cluster, node, start_cluster, tmp_path):
    other = start_cluster(nodes=1)
    for one in cluster, other:
        close(one)
        order(one.nodes[0], "app", "create", "shop")
    with logged_in(node, "root") as client:
        client.call("TOPIC.CREATE", "shop.pay")
    store_acl(node, tmp_path, denial := "ann deny read topic literal shop.pay *")
    order(node, "backup", tmp_path / "store")
    restore = "restore", tmp_path / "store", "--app", "shop", "--id", "latest", "--yes"
    assert "DENY" in operate(other.nodes[0], *restore).stderr
    store_acl(other.nodes[0], tmp_path, denial)
    order(other.nodes[0], *restore)


def test_parts_of_another_cluster_are_restored_only_with_their_protection(
    cluster, node, start_cluster, tmp_path
):
    close(cluster)
    App(node, "shop").s3.put_object(Bucket="shop", Key="bill", Body=b"12")
    with logged_in(node, "root") as client:
        client.call("TOPIC.CREATE", "payroll")
        client.call("TOPIC.APPEND", "payroll", "record")
    store_acl(node, tmp_path, "ann deny read topic literal payroll *")
    order(node, "backup", tmp_path / "store")
    other = start_cluster(nodes=1, s3=True, amqp=True).nodes[0]

    def refusal_of(*part):
        done = operate(other, "restore", tmp_path / "store", *part)
        assert done.returncode == REFUSED, done
        return done.stderr

    add_user(other, "root", "--role", "admin")
    for part in ("--keyspace", "@topics"), ("--topic", "payroll"), ("--bucket", "shop"):
        assert "admits clients without a login" in refusal_of(*part)
    order(other, "user", "set", "default", "--no-login")
    assert "ACLs of Kafka" in refusal_of("--topic", "payroll")
    assert "the application shop" in refusal_of("--bucket", "shop")
    App(other, "shop")
    order(other, "restore", tmp_path / "store", "--bucket", "shop")
    order(other, "restore", tmp_path / "store", "--topic", "payroll", "--without-users")


@pytest.mark.cluster(nodes=1, etcd=True)
@pytest.mark.usefixtures("root")
def test_an_export_names_the_authentication_of_etcd(node):
    routes = _etcd.serving(node.etcd)
    _etcd.Routes(node.etcd, routes.login("root", ROOT_PASSWORD)).ask("auth/enable", {})
    done = operate(node, "apply", "--export")
    assert done.returncode == CHECK_FAILED and "auth enable" in done.stdout + done.stderr
