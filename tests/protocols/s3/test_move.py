"""python/s3_move.py between two nodes. `./dev soak s3_move` moves from MinIO, with kills."""
import json
import os
import uuid

import botocore.exceptions
import pytest
import s3_move
from _cli import USAGE
from _cluster import run
from _s3 import MIB, client, code_of, content, endpoint, make_bucket
from s3_move import Version, essential, plan_for

pytestmark = pytest.mark.together

ENABLED = {"VersioningConfiguration": {"Status": "Enabled"}}


@pytest.fixture(scope="module")
def new_node(start_node):
    return start_node(s3=True)


@pytest.fixture(scope="module")
def new(new_node):
    make_bucket(made := client(new_node), "first")
    return made


@pytest.fixture
def move(node, new_node, new, bucket, tmp_path, monkeypatch, capsys):
    """Runs a command on the bucket, and returns its problems."""
    for side, store in ("OLD", node), ("NEW", new_node):
        monkeypatch.setenv(f"{side}_ENDPOINT", endpoint(store))
        monkeypatch.setenv(f"{side}_ACCESS_KEY_ID", "any")
        monkeypatch.setenv(f"{side}_SECRET_ACCESS_KEY", "thing")

    def command(*words):
        code = s3_move.main([*words, bucket, "--json", "--state", str(tmp_path / "state")])
        problems = json.loads(capsys.readouterr().out)["problems"]
        assert code == (4 if problems else 0)
        return problems

    return command


def bodies(s3, bucket):
    """Those of all versions, the newest of a key first."""
    rows = s3.list_object_versions(Bucket=bucket).get("Versions", [])
    return [content(s3, bucket, row["Key"], VersionId=row["VersionId"]) for row in rows]


def history(ids, key="k"):
    """Each letter is a version. A capital letter is a delete marker."""
    return [Version("b", key, one, None if one.isupper() else 0) for one in ids]


def ids(versions):
    return "".join(one.id for one in versions)


@pytest.mark.parametrize(
    "source, target, missing, surplus",
    [("abc", "a", "bc", ""), ("ac", "abc", "", "b"), ("abc", "ac", "bc", "c"), ("", "a", "", "a")],
)
def test_a_plan_restores_the_order_by_appending(source, target, missing, surplus):
    plan = plan_for(history(source), history(target), {one: one for one in target})
    assert (ids(plan.missing), ids(plan.surplus), plan.foreign) == (missing, surplus, [])


def test_only_versions_without_information_are_left_out():
    assert ids(essential(history("AbCDeF"))) == "bCeF"
    assert [ids(essential(history(one, "folder/"))) for one in ("ab", "aB")] == ["b", ""]


def test_versions_and_settings_move_in_and_back(s3, new, bucket, move):
    where, cors = {"Bucket": bucket, "Key": "a +é"}, {"AllowedOrigins": ["*"]}
    s3.put_object(**where, Body=b"before versioning")
    s3.put_bucket_versioning(Bucket=bucket, **ENABLED)
    marker = s3.delete_object(**where)["VersionId"]
    fields = {"ContentType": "text/x", "Metadata": {"a": "b"}}
    s3.put_object(**where, **fields, Body=b"newest", Tagging="t=a%20b", ACL="public-read")
    rules = [cors | {"AllowedMethods": ["GET"]}]
    s3.put_bucket_cors(Bucket=bucket, CORSConfiguration={"CORSRules": rules})
    assert move("copy") == []
    assert move("compare") == [f"{bucket}, CORS rules: the stores differ"]
    assert move("settings") == move("compare") == []
    assert bodies(new, bucket) == [b"newest", b"before versioning"]
    assert new.head_object(**where).items() >= fields.items()
    assert new.get_object_tagging(**where)["TagSet"] == [{"Key": "t", "Value": "a b"}]
    assert len(new.get_object_acl(**where)["Grants"]) == 2
    assert new.get_bucket_cors(Bucket=bucket)["CORSRules"] == rules

    new.delete_object(**where, VersionId=new.head_object(**where)["VersionId"])
    assert "without --delete" in move("copy", "--back")[0]
    assert move("copy", "--back", "--delete") == move("compare", "--back") == []
    (kept,) = s3.list_object_versions(Bucket=bucket)["DeleteMarkers"]
    assert (kept["VersionId"], kept["IsLatest"]) == (marker, True)


def test_a_lost_reply_stores_no_version_twice(s3, new, bucket, move, monkeypatch):
    s3.put_bucket_versioning(Bucket=bucket, **ENABLED)
    for body in (b"1", b"2"):
        s3.put_object(Bucket=bucket, Key="k", Body=body)
    write = s3_move.Move.write

    def lose_reply(self, version):
        write(self, version)
        raise botocore.exceptions.ConnectionClosedError(endpoint_url="the target")

    monkeypatch.setattr(s3_move.Move, "write", lose_reply)
    assert [len(move("copy")) for _ in range(3)] == [1, 1, 0]
    assert bodies(new, bucket) == [b"2", b"1"]


def test_a_replaced_marker_is_not_copied_again_and_again(s3, new, bucket, move):
    where = {"Bucket": bucket, "Key": "k"}
    s3.put_bucket_versioning(Bucket=bucket, **ENABLED)
    s3.put_object(**where, Body=b"1")
    marker = s3.delete_object(**where)["VersionId"]
    assert move("copy") == []
    s3.delete_object(**where, VersionId=marker)
    s3.delete_object(**where)
    assert "without --delete" in move("copy")[0]
    assert move("copy", "--delete") == move("compare") == []
    assert len(new.list_object_versions(Bucket=bucket)["DeleteMarkers"]) == 1


def test_a_write_to_the_target_is_never_replaced(s3, new, bucket, move):
    for body in (b"1", b"2"):
        s3.put_object(Bucket=bucket, Key="k", Body=body)
        assert move("copy") == []
    new.put_object(Bucket=bucket, Key="k", Body=b"after the switch")
    assert "not from this move" in move("copy", "--delete")[0]
    assert bodies(new, bucket) == [b"after the switch"]


def test_a_copy_has_the_etag_and_the_later_tags(s3, new, bucket, move):
    where, parts = {"Bucket": bucket, "Key": "k"}, []
    upload = where | {"UploadId": s3.create_multipart_upload(**where)["UploadId"]}
    for number, size in (1, 5 * MIB), (2, 1):
        etag = s3.upload_part(**upload, PartNumber=number, Body=os.urandom(size))["ETag"]
        parts.append({"PartNumber": number, "ETag": etag})
    etag = s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": parts})["ETag"]
    assert move("copy") == [] and new.head_object(**where)["ETag"] == etag
    s3.put_object_tagging(**where, Tagging={"TagSet": [{"Key": "t", "Value": "later"}]})
    assert move("compare")[0].endswith("differs in Tagging")
    assert move("copy") == move("compare") == []


def test_a_lock_is_passed_only_on_request(s3, new, move):
    where = {"Bucket": "b" + uuid.uuid4().hex, "Key": "k"}
    s3.create_bucket(Bucket=where["Bucket"], ObjectLockEnabledForBucket=True)
    lock = {"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": "2100-01-01T00:00:00Z"}
    version = s3.put_object(**where, **lock, Body=b"bill")["VersionId"]
    assert move("copy", where["Bucket"]) == []
    s3.delete_object(**where, VersionId=version, BypassGovernanceRetention=True)
    assert "AccessDenied" in move("copy", where["Bucket"], "--delete")[0]
    assert move("copy", where["Bucket"], "--delete", "--bypass-locks") == []
    assert code_of(new.get_object, **where) == "NoSuchKey"


def test_the_import_points_to_the_move():
    assert "s3_move.py" in run("import", "s3://photos", code=USAGE).stderr
