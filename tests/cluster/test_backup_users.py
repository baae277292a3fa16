"""A backup has the users and the certificate authority, and a restore locks no operator out."""
import datetime
import re

import _s3
import pytest
from _cli import REFUSED
from _cluster import run
from _resp import Error
from _secure import Login, Operator, SecureCluster, text_of
from _tap import PATIENCE, poll
from _tls import certificate
from _users import add_user, close, logged_in, order, password_of

pytestmark = pytest.mark.together


@pytest.fixture(scope="module")
def saved(start_shared, scratch_directory):
    """A closed cluster with an application, and its backups `plain` and `sealed`."""
    cluster = start_shared(SecureCluster(nodes=1))
    operator = cluster.operator
    operator.does("user", "role", "till", "--rules", "~shop:* +@all -@admin")
    with cluster.connect(cluster.nodes[0]) as admin:
        admin.call("ACL", "SETUSER", "shop", "on", ">shop-secret", "role=till")
        admin.call("ACL", "SETUSER", "files", "on", "role=writer")
        admin.call("SET", "shop:a", "1")
    cluster.authority = operator.does("profile", "authority")
    cluster.shop_token = operator.asks("user", "token", "shop")["token"]
    key = operator.asks("user", "key", "files")
    cluster.key = key["token_id"], key["token"]
    with open("passphrase", "w") as file:
        file.write("open sesame\n")
    cluster.told = operator.tries("backup", "plain").stderr
    operator.does("backup", "sealed", "--passphrase-file", "passphrase")
    return cluster


def test_a_moment_before_a_new_authority_has_the_old_one(saved, start_cluster, tmp_path):
    old, new = (start_cluster(SecureCluster(nodes=1)).operator for _ in range(2))
    store = (tmp_path / "store", "--passphrase-file", "passphrase")
    old.does("backup", "schedule", *store)
    old.does("backup", "now")
    authority, before = old.does("profile", "authority"), datetime.datetime.now().astimezone()
    backups = set(tmp_path.glob("store/stream/backups/*[0-9]"))
    certificate(tmp_path / "next", "next", days=900)
    files = ("--ca-cert", tmp_path / "next.crt", "--ca-key", tmp_path / "next.key")
    old.does("secure", "authority", *files)
    poll(
        lambda: set(tmp_path.glob("store/stream/backups/*[0-9]")) - backups, PATIENCE, "its backup"
    )
    new.does("restore", *store, "--to", before)
    assert new.does("profile", "authority") == authority


def test_applications_and_both_operators_log_in_after_a_restore(saved, start_cluster, tmp_path):
    new = start_cluster(SecureCluster(nodes=2, s3=True))
    notes = new.operator.asks("restore", "sealed", "--passphrase-file", "passphrase")["notes"]
    assert any("admin keeps its password" in note for note in notes)
    new.operator.does("user", "list")
    assert new.operator.does("profile", "authority") == saved.authority
    for node in new.nodes:
        with Login(saved.authority, "shop", "shop-secret").connect(node) as client:
            assert client.call("GET", "shop:a") == b"1"
            with pytest.raises(Error, match="NOPERM"):
                client.call("GET", "blog:a")
    Login(saved.authority, "shop", saved.shop_token).connect(new.nodes[0]).close()
    saved.connect(new.nodes[0]).close()
    (tmp_path / "ca.crt").write_text(saved.authority)
    assert _s3.client(new.nodes[0], saved.key, tmp_path / "ca.crt").list_buckets()["Buckets"] == []


def test_a_plain_backup_lacks_keys_and_says_so(saved, start_cluster):
    assert "access keys of files" in saved.told and "certificate authority" in saved.told
    new = start_cluster(SecureCluster(nodes=1))
    authority = new.operator.does("profile", "authority")
    new.operator.does("restore", "plain", "--without-users")
    assert {user["name"] for user in new.operator.asks("user", "list")["users"]} == {
        *("admin", "default")
    }
    notes = " ".join(new.operator.asks("restore", "plain", "--only-users")["notes"])
    assert "access keys of files" in notes and "lacks the key of the certificate" in notes
    Login(authority, "shop", "shop-secret").connect(new.nodes[0]).close()
    users = {user["name"]: user for user in new.operator.asks("user", "list")["users"]}
    assert users["files"]["tokens"] == [] and len(users["shop"]["tokens"]) == 1


def test_a_restore_into_the_same_cluster_brings_no_removed_user_back(saved):
    saved.operator.does("user", "remove", "shop")
    with saved.connect(saved.nodes[0]) as admin:
        admin.call("FLUSHALL")
        saved.operator.does("restore", "plain")
        assert admin.call("GET", "shop:a") == b"1" and b"shop" not in admin.call("ACL", "USERS")


def test_an_operator_without_a_login_gets_one_and_many_users_arrive(start_cluster, tmp_path):
    old, new = start_cluster(nodes=1), start_cluster(nodes=1)
    close(old)
    (source,), (node,) = old.nodes, new.nodes
    add_user(source, "shop", "--role", "writer")
    add_user(source, "clerk", "--rules", "~* &* +@all -acl|setuser")
    devices = "".join(f"user device{n} on #{n:064x} +@read ~*\n" for n in range(2500))
    (tmp_path / "devices.acl").write_text(devices)
    order(source, "user", "import", tmp_path / "devices.acl")
    operator = Operator(tmp_path)
    for user in "clerk", "root":
        login = {"ASTERIAS_PASSWORD": password_of(user)}
        words = ("backup", tmp_path / user, "--user", user, "--node", text_of(source.resp))
        told = run(*words, env=operator.environment | login, code=0).stderr
        assert ("the users" in told) == (user == "clerk")

    there = ("--node", text_of(node.resp))
    refusal = operator.tries("restore", tmp_path / "clerk", "--only-users", *there)
    assert refusal.returncode == REFUSED
    notes = " ".join(operator.asks("restore", tmp_path / "root", *there)["notes"])
    profile = ("--profile", re.findall(r"--profile (\S+)", notes)[0])
    assert operator.asks("user", "list", "--prefix", "device2499", *profile)["users"]
    assert logged_in(node, "shop").call("SET", "a", "1") == "OK"
    operator.does("restore", tmp_path / "root", "--only-users", *profile)
    with pytest.raises(Error, match="NOAUTH"):
        node.call("GET", "a")
    assert len(logged_in(node, "root").call("ACL", "USERS")) == 2505
