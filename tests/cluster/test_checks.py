"""A command with several steps names all its obstacles before the first step, and changes nothing
with --dry-run."""
import os

import _s3
import pytest
from _cli import REFUSED, assert_contains, asterias, told
from _http import Http
from _released import FOLDER, Released
from _secure import Operator, text_of
from _sites import Standby, await_copy, await_phase, site
from _tap import PATIENCE, poll
from samples.secured import Secured

pytestmark = [pytest.mark.together, pytest.mark.cluster(nodes=2, s3=True)]


@pytest.fixture
def node(shared_cluster):
    return shared_cluster.nodes[0]


def test_a_node_stays_until_nothing_is_in_the_way(node):
    planned = asterias(node, "node", "remove", 2, "--force", "--dry-run")
    assert_contains(planned, "default", "Would remove node 2", "Nothing was changed")
    assert Http(node).ask("POST", "/v1/node?op=remove&node=2&force=1&dry_run=1").status == 400
    asterias(node, "config", "set", "balance", "off")
    for dry in [], ["--dry-run"]:
        error = asterias(node, "node", "remove", 2, *dry, code=REFUSED)
        assert_contains(error, "balance is off", "--copies 1")
    assert [one["state"] for one in told(node, "node", "list")["nodes"]] == ["active"] * 2


def test_no_file_is_deleted_if_a_later_one_is_locked(node):
    s3, bucket = _s3.client(node), {"Bucket": "ledger"}
    _s3.make_bucket(s3, "first")
    s3.create_bucket(**bucket, ObjectLockEnabledForBucket=True)
    for key, hold in zip("aabc", ("OFF", "OFF", "ON", "ON")):
        s3.put_object(**bucket, Key=key, Body=b"paid", ObjectLockLegalHoldStatus=hold)
    s3.delete_object(**bucket, Key="a")
    s3.create_multipart_upload(**bucket, Key="d")
    before = asterias(node, "file", "ls", "--versions", "ledger")
    error = asterias(node, "file", "rm", "-r", "--versions", "ledger", code=REFUSED)
    assert asterias(node, "file", "ls", "--versions", "ledger") == before
    assert_contains(error, "ledger/b", "ledger/c")
    for words, plan in {
        "rm -r ledger": "delete 2 files",
        "rm ledger/b": "delete 1 file",
        "rm --versions ledger/a": "delete 3 versions",
        "rm -r --uploads ledger": "delete 1 unfinished upload",
        "restore -r ledger": "restore 1 file",
        "restore -r ledger --at 1h": "restore 0 files, and delete 2 later files",
    }.items():
        assert asterias(node, "file", *words.split(), "--dry-run") == f"Would {plan}.\n"
    drop, both = ("keyspace", "drop", "@files"), ("--force", "--break-object-locks")
    assert_contains(asterias(node, *drop, code=REFUSED), *both)
    assert "ledger" in asterias(node, *drop, *both, "--dry-run")
    assert asterias(node, "file", "ls", "--versions", "ledger") == before
    assert len(s3.list_multipart_uploads(**bucket)["Uploads"]) == 1


def test_a_cluster_stays_open_if_a_later_step_of_securing_would_fail(node, tmp_path):
    operator, secure = Operator(str(tmp_path)), ("secure", "--node", text_of(node.http))
    (tmp_path / "file").touch()
    done = operator.tries(*secure, "--admin", "two words", "--profile", tmp_path / "file/profile")
    assert told(node, "secure", "status")["stage"] == "open"
    assert_contains(done.stderr, "2 reasons", "cannot be written")
    assert len(operator.asks(*secure, "--finish", "--dry-run")["steps"]) == 4
    assert told(node, "secure", "status")["stage"] == "open"
    assert not os.path.exists(operator.profile)


def test_the_authority_stays_while_a_node_is_down_unless_that_is_forced(start_cluster):
    cluster = start_cluster(Secured())
    node, absent = cluster.leader("system"), cluster.followers("system")[0]
    first = told(node, "secure", "status")["authority"]
    absent.kill()
    assert "does not answer" in asterias(node, "secure", "authority", "--timeout", 1, code=REFUSED)
    assert told(node, "secure", "authority", "--force", "--dry-run")["outcome"] == "planned"
    assert told(node, "secure", "status")["authority"] == first
    assert told(node, "secure", "authority", "--force")["authority"] != first
    cluster.revive(absent)


def test_a_site_neither_takes_over_nor_discards_what_it_cannot_serve(start_cluster, tmp_path):
    (keys := tmp_path / "master.keys").write_text("ab" * 32)
    quick = ["--moment-interval", "50ms"]
    old = start_cluster(nodes=1, options=[*quick, "--master-key-file", str(keys)])
    first = old.nodes[0]
    asterias(first, "file", "bucket", "create", "asterias-sql")
    server = ("sql/shop/databases", "sql-db-shop", "127.0.0.1", 0, "ATTRIBUTE", "copies", 1)
    first.call("SERVICE.REGISTER", *server)  # like a `sql create` that was interrupted
    await_copy(new := start_cluster(Standby(site(old, "invite")["token"], nodes=1, options=quick)))
    error = site(new, "promote", code=REFUSED)["error"]
    assert_contains(error, "master-key-file", "no base backup", "--jobs")
    assert site(new, "promote", "--allow-missing", "--dry-run")["outcome"] == "planned"
    assert not site(new)["wants_switch"] and first.call("SET", "kept", 1) == "OK"

    first.kill()
    site(new, "promote", "--force", "--yes")
    old.revive(first)
    await_phase(old, "fenced")
    assert "has no primary" in site(old, "follow", "--dry-run", code=REFUSED)["error"]
    assert site(old, "follow", "--force", "--dry-run")["outcome"] == "planned"
    new.nodes[0].kill()
    assert "only copy" in site(old, "follow", "--discard", "--yes", code=REFUSED)["error"]
    assert first.call("GET", "kept") == b"1"


@pytest.mark.soak("sites_upgrade", shows="an upgrade is finalized only if both sites run it")
def test_an_upgrade_is_not_finalized_without_the_other_site(start_cluster):
    cluster = Released(FOLDER / "c1d508a.tar.xz", "packs")
    cluster.nodes[0].join = cluster.nodes[1]  # all have new addresses
    node = start_cluster(cluster).nodes[0]
    standby = start_cluster(Standby(site(cluster, "invite")["token"], nodes=1))
    poll(lambda: site(cluster).get("peer", {}).get("answers"), PATIENCE, "the standby")
    assert told(node, "upgrade", "finalize", "--dry-run")["steps"]
    standby.nodes[0].kill()
    assert "other site" in asterias(node, "upgrade", "finalize", code=REFUSED)
    assert not told(node, "upgrade")["finalized"]
    assert told(node, "upgrade", "finalize", "--force")["finalized"]
