"""Backups of both kinds work on stand-ins for R2, B2 and a versioned bucket of S3, with the rclone
that is first on the PATH."""
import os

import pytest
from _backup import ask, done, http, resp, write
from _buckets import B2, Bucket, VersionedS3
from _cluster import fetch, run
from _tap import PATIENCE, poll

pytestmark = [pytest.mark.cluster(nodes=1), pytest.mark.usefixtures("scratch_directory")]

TARGET = "rclone:far:bucket/shop"


@pytest.fixture(autouse=True)
def without_cloud(monkeypatch):
    """The rclone of a node inherits this environment."""
    for name in [name for name in os.environ if name.startswith(("AWS_", "RCLONE_"))]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("AWS_EC2_METADATA_DISABLED", "true")


def schedule(cluster, env):
    """Returns the warnings of the command."""
    words = ("backup", "schedule", TARGET, "--unencrypted", *http(cluster))
    warnings = run(*words, env=env, code=0).stderr
    done("backup", "now", *http(cluster))
    return warnings


def test_a_file_takes_two_requests_and_the_command_warns_of_versions_and_expiry(cluster):
    with Bucket(VersionedS3, 403) as bucket:
        warnings = schedule(cluster, bucket.env | {"RCLONE_CONFIG_FAR_SESSION_TOKEN": "brief"})
        assert "lifecycle rule" in warnings and "session_token expires" in warnings
        check = next(path for _, path in bucket.seen if path.endswith("-1"))
        assert [verb for verb, path in bucket.seen if path == check] == ["PUT", "GET", "DELETE"]
        bucket.has_expired = True
        done("backup", "now", "--no-wait", *http(cluster))
        (node,) = cluster.nodes
        poll(
            lambda: "session_token expires" in fetch(node.http, "/v1/backup"), PATIENCE, "the cause"
        )
        assert "brief" not in warnings + node.log()


def test_the_nodes_leave_no_hidden_file_on_b2(cluster):
    with Bucket(B2) as bucket:
        assert "warning" not in schedule(cluster, bucket.env)
        assert not any(ids for name, ids in list(bucket.versions.items()) if "checks/" in name)


@pytest.mark.soak("backup_store")
@pytest.mark.parametrize(
    "kind, refusal, variables, hides",
    [
        pytest.param(VersionedS3, 501, {}, True, id="R2"),
        pytest.param(VersionedS3, 403, {}, True, id="versioned"),
        pytest.param(B2, None, {}, False, id="B2"),
        pytest.param(B2, 401, {}, True, id="B2 with a key that may only hide"),
        pytest.param(B2, None, {"RCLONE_CONFIG_FAR_HARD_DELETE": "false"}, True, id="B2 as set"),
    ],
)
def test_backups_are_made_pruned_and_restored(
    cluster, start_cluster, kind, refusal, variables, hides
):
    def restored(*words):
        done("restore", TARGET, *words, *resp(new := start_cluster(nodes=1)), env=env)
        return ask(new, ("GET", "key"))

    with Bucket(kind, refusal) as bucket:
        env = bucket.env | variables
        for value in range(2):
            write(cluster, ("SET", "key", value))
            done("backup", TARGET, *resp(cluster), env=env)
        pruned = run("backup", "prune", TARGET, "--keep", 1, env=env, code=0)
        assert ("lifecycle rule" in pruned.stderr) == (refusal == 403)
        assert len(bucket.names("shop/chunks/", None)) == 1 and bool(bucket.hidden()) == hides
        assert restored() == [b"1"]

        write(cluster, ("SET", "key", 2))
        schedule(cluster, env)
        with bucket.lock:
            first = bucket.names("shop/stream/backups/", None)[0]
            bucket.add(first, bucket.newest(first)[1])  # as after an upload that was repeated
        done("backup", "schedule", "--every", "2s", "--keep", "2s", *http(cluster))
        poll(lambda: bucket.newest(first)[1] is None, PATIENCE, "the end of the first backup")
        done("backup", "schedule", "--off", *http(cluster))
        assert (first in bucket.hidden()) == hides
        done("backup", "verify", TARGET, env=env)
        assert restored("--to", "latest") == [b"2"]
