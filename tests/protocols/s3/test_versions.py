"""Versions, object lock and tags, through S3, the commands FILE.* and asterias file."""
import datetime
import json
import pathlib
import re
from typing import Any

import pytest
from _cli import CHECK_FAILED, REFUSED, USAGE, asterias, told
from _locks import fields
from _resp import Error
from _s3 import client, code_of, content, make_bucket, send
from _users import add_user, close, order

pytestmark = pytest.mark.together

LATER = datetime.datetime(2140, 1, 1, tzinfo=datetime.timezone.utc)
GOVERNED = {"ObjectLockMode": "GOVERNANCE", "ObjectLockRetainUntilDate": LATER}
CHUNKED = 20_000 * b"x"


def set_versioning(s3: Any, bucket: str, status: str = "Enabled") -> None:
    s3.put_bucket_versioning(Bucket=bucket, VersioningConfiguration={"Status": status})


def put(s3: Any, bucket: str, key: str, body: bytes = b"", **more: Any) -> str:
    return str(s3.put_object(Bucket=bucket, Key=key, Body=body, **more).get("VersionId"))


def versions(s3: Any, bucket: str, **more: Any) -> list[tuple[str, str, bool]]:
    pages = s3.get_paginator("list_object_versions").paginate(Bucket=bucket, MaxKeys=1, **more)
    rows = [row for page in pages for row in page.get("Versions", page.get("DeleteMarkers", []))]
    return [(row["Key"], row["VersionId"], row["IsLatest"]) for row in rows]


def tags(s3: Any, **name: str) -> dict[str, str]:
    return {tag["Key"]: tag["Value"] for tag in s3.get_object_tagging(**name)["TagSet"]}


def test_a_deleted_object_keeps_its_versions(node: Any, s3: Any, bucket: str) -> None:
    key = "a b+é"
    assert put(s3, bucket, key, b"old") == "None"
    assert versions(s3, bucket) == [(key, "null", True)]
    set_versioning(s3, bucket)
    assert s3.get_bucket_versioning(Bucket=bucket)["Status"] == "Enabled"
    new = put(s3, bucket, key, CHUNKED)
    marker = s3.delete_object(Bucket=bucket, Key=key)["VersionId"]
    assert versions(s3, bucket) == [(key, marker, True), (key, new, False), (key, "null", False)]
    assert "Contents" not in s3.list_objects_v2(Bucket=bucket)
    assert content(s3, bucket, key, VersionId="null") == b"old"
    for query, wanted in (("", 404), (f"?versionId={marker}", 405)):
        status, headers, _ = send(node, "HEAD", f"/{bucket}/a%20b%2B%C3%A9{query}")
        assert (status, headers["x-amz-delete-marker"]) == (wanted, "true")
        assert headers["x-amz-version-id"] == marker
    assert code_of(s3.get_object, Bucket=bucket, Key="other", VersionId=new) == "NoSuchVersion"
    assert code_of(s3.get_object, Bucket=bucket, Key=key, VersionId="7") == "InvalidArgument"
    assert code_of(s3.delete_bucket, Bucket=bucket) == "BucketNotEmpty"
    source = {"Bucket": bucket, "Key": key, "VersionId": new}
    copied = s3.copy_object(Bucket=bucket, Key=key, CopySource=source)
    assert copied["CopySourceVersionId"] == new != copied["VersionId"]
    assert content(s3, bucket, key) == CHUNKED
    doomed = [{"Key": key, "VersionId": one} for _, one, _ in versions(s3, bucket)]
    deleted = s3.delete_objects(Bucket=bucket, Delete={"Objects": doomed})["Deleted"]
    assert [one.get("DeleteMarkerVersionId") for one in deleted] == [None, marker, None, None]
    s3.delete_bucket(Bucket=bucket)


def test_conditions_of_writes_and_deletions(node: Any, s3: Any, bucket: str) -> None:
    path = f"/{bucket}/k"
    tag = s3.put_object(Bucket=bucket, Key="k", Body=b"abc")["ETag"]
    assert send(node, "PUT", path, b"abc", {"If-None-Match": tag})[0] == 412
    assert send(node, "PUT", path, b"abc", {"If-None-Match": '"other"'})[0] == 200
    time = send(node, "HEAD", path)[1]["Last-Modified"]
    for wrong in ({"size": "4"}, {"last-modified-time": "Thu, 01 Jan 2015 00:00:00 GMT"}):
        headers = {f"x-amz-if-match-{name}": value for name, value in wrong.items()}
        assert send(node, "DELETE", path, headers=headers)[0] == 412
    objects = "<Object><Key>k</Key><ETag>other</ETag></Object><Object><Key>k</Key><Size>3</Size>"
    document = f"<Delete>{objects}<LastModifiedTime>{time}</LastModifiedTime></Object></Delete>"
    answer = send(node, "POST", f"/{bucket}?delete", document.encode())[2].decode()
    assert re.search("<Code>PreconditionFailed</Code>.*<Deleted><Key>k</Key></Deleted>", answer)
    assert send(node, "HEAD", path)[0] == 404


def test_tags_belong_to_a_version_or_a_bucket(s3: Any, bucket: str) -> None:
    set_versioning(s3, bucket)
    name = {"Bucket": bucket, "Key": "k"}
    first = put(s3, bucket, "k", Tagging="b=2&a=%C3%A9")
    assert s3.get_object(**name)["TagCount"] == 2
    s3.copy_object(Bucket=bucket, Key="copy", CopySource=name)
    assert tags(s3, Bucket=bucket, Key="copy") == {"a": "é", "b": "2"}
    s3.copy_object(Bucket=bucket, Key="copy", CopySource=name, TaggingDirective="REPLACE")
    assert tags(s3, Bucket=bucket, Key="copy") == {}
    upload = {"UploadId": s3.create_multipart_upload(**name, Tagging="c=3")["UploadId"]}
    source = name | {"VersionId": first}
    part = s3.upload_part_copy(**name, **upload, PartNumber=1, CopySource=source)
    parts = [{"PartNumber": 1, "ETag": part["CopyPartResult"]["ETag"]}]
    second = s3.complete_multipart_upload(**name, **upload, MultipartUpload={"Parts": parts})
    tag_set = [{"Key": "d", "Value": "4"}]
    assert s3.put_object_tagging(**source, Tagging={"TagSet": tag_set})["VersionId"] == first
    assert (tags(s3, **source), tags(s3, **name)) == ({"d": "4"}, {"c": "3"})
    assert s3.delete_object_tagging(**name)["VersionId"] == second["VersionId"]
    assert tags(s3, **name) == {}
    assert code_of(s3.put_object, **name, Tagging="a=1&a=2") == "InvalidTag"
    s3.put_bucket_tagging(Bucket=bucket, Tagging={"TagSet": tag_set})
    assert s3.get_bucket_tagging(Bucket=bucket)["TagSet"] == tag_set
    s3.delete_bucket_tagging(Bucket=bucket)
    assert code_of(s3.get_bucket_tagging, Bucket=bucket) == "NoSuchTagSet"


def test_no_door_passes_a_lock(node: Any, s3: Any, bucket: str) -> None:
    name = {"Bucket": bucket, "Key": "k"}
    rule = {"DefaultRetention": {"Mode": "COMPLIANCE", "Days": 1}}
    lock = {"ObjectLockConfiguration": {"ObjectLockEnabled": "Enabled", "Rule": rule}}
    assert code_of(s3.put_object, **name, **GOVERNED) == "InvalidRequest"
    assert code_of(s3.put_object_lock_configuration, Bucket=bucket, **lock) == "InvalidBucketState"
    set_versioning(s3, bucket)
    s3.put_object_lock_configuration(Bucket=bucket, **lock)
    assert s3.get_object_lock_configuration(Bucket=bucket).items() >= lock.items()
    node.call("FILE.PUT", f"{bucket}/k", "kept")
    head = s3.head_object(**name)
    assert head["ObjectLockMode"] == "COMPLIANCE"
    version = name | {"VersionId": head["VersionId"]}
    assert code_of(s3.delete_object, **version, BypassGovernanceRetention=True) == "AccessDenied"
    with pytest.raises(Error, match="object lock"):
        node.call("FILE.BYPASS", f"{bucket}/k", head["VersionId"])
    with pytest.raises(Error, match="object lock"):
        node.call("FILE.VERSIONING", bucket, "suspended")
    asterias(node, "file", "mv", f"{bucket}/k", f"{bucket}/moved")
    assert "object lock" in asterias(node, "file", "rm", "-r", "--versions", bucket, code=REFUSED)
    assert b"true" in send(node, "DELETE", f"/webhdfs/v1/{bucket}/moved?op=DELETE")[2]
    node.call("FLUSHALL")
    refusal = asterias(node, "keyspace", "drop", "--force", "@files", code=REFUSED)
    assert f"{bucket} (2 versions)" in refusal and "--break-object-locks" in refusal
    assert content(s3, bucket, "k", VersionId=head["VersionId"]) == b"kept"


def test_a_backup_keeps_versions_and_locks(start_node: Any, tmp_path: pathlib.Path) -> None:
    node = start_node(s3=True)
    s3 = client(node)
    make_bucket(s3, "first")
    s3.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    old = put(s3, "locked", "k", CHUNKED, **GOVERNED, ObjectLockLegalHoldStatus="ON")
    s3.delete_object(Bucket="locked", Key="k")
    asterias(node, "backup", tmp_path / "backup")
    asterias(node, "keyspace", "drop", "--force", "--break-object-locks", "@files")
    asterias(node, "restore", tmp_path / "backup", "--keyspace", "@files")
    assert content(s3, "locked", "k", VersionId=old) == CHUNKED
    version = {"Bucket": "locked", "Key": "k", "VersionId": old}
    assert s3.get_object_retention(**version)["Retention"]["RetainUntilDate"] == LATER
    assert s3.get_object_legal_hold(**version)["LegalHold"] == {"Status": "ON"}
    assert fields(node.call("FILE.STATS"))["old_bytes"] == len(CHUNKED)
    asterias(node, "verify", "@files")


def test_only_an_administrator_bypasses_governance(start_shared: Any) -> None:
    close(cluster := start_shared(nodes=1, s3=True))
    node = cluster.nodes[0]
    add_user(node, "ann", "--role", "writer")
    keys = [order(node, "user", "key", name) for name in ("root", "ann")]
    root, ann = (client(node, (key["token_id"], key["token"])) for key in keys)
    make_bucket(root, "first")
    root.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
    version = {"Bucket": "locked", "Key": "k", "VersionId": put(ann, "locked", "k", **GOVERNED)}
    assert code_of(ann.delete_object, **version, BypassGovernanceRetention=True) == "AccessDenied"
    assert code_of(root.delete_object, **version) == "AccessDenied"
    root.delete_object(**version, BypassGovernanceRetention=True)
    assert versions(root, "locked") == []


def test_the_command_line_brings_files_back(node: Any, s3: Any, bucket: str) -> None:
    def listed() -> list[Any]:
        text = asterias(node, "file", "ls", "--versions", "-r", bucket, "--json")
        return [json.loads(line) for line in text.splitlines()]

    def restore(*words: str) -> tuple[int, int]:
        result = told(node, "file", "restore", *words)
        return result["restored"], result["deleted"]

    path = f"{bucket}/d/a"
    put(s3, bucket, "d/a", b"one")
    asterias(node, "file", "restore", path, code=REFUSED)
    asterias(node, "file", "bucket", "set", bucket, "--versioning", "enabled")
    second = put(s3, bucket, "d/a", b"two")
    asterias(node, "file", "rm", path)
    rows = [(row["delete_marker"], row["latest"]) for row in listed()]
    assert rows == [(True, True), (False, False), (False, False)]
    assert asterias(node, "file", "get", path, "-", "--version-id", second) == "two"
    assert (restore("-r", bucket), restore("-r", bucket)) == ((1, 0), (0, 0))
    assert content(s3, bucket, "d/a") == b"two"
    assert restore(path, "--version-id", "null") == (1, 0)
    assert content(s3, bucket, "d/a") == b"one"
    assert restore("-r", f"{bucket}/d", "--at", "2001-01-01T00:00:00Z") == (0, 1)
    assert restore("-r", f"{bucket}/d", "--at", "2140-01-01T00:00:00Z") == (0, 0)
    asterias(node, "file", "restore", path, "--at", "yesterday", code=USAGE)
    asterias(node, "file", "restore", f"{bucket}/d", code=CHECK_FAILED)
    assert told(node, "file", "rm", path, "--version-id", second)["deleted"] == 1
    assert told(node, "file", "rm", "-r", "--versions", bucket)["deleted"] == 5
    asterias(node, "file", "bucket", "drop", bucket)


def test_a_restore_heeds_the_fraction_of_its_time(node: Any, s3: Any, bucket: str) -> None:
    asterias(node, "file", "bucket", "set", bucket, "--versioning", "enabled")
    put(s3, bucket, "a")
    written = s3.list_objects_v2(Bucket=bucket)["Contents"][0]["LastModified"]
    before = (written - datetime.timedelta(milliseconds=1)).isoformat(timespec="milliseconds")
    told(node, "file", "restore", f"{bucket}/a", "--at", before)
    assert s3.list_objects_v2(Bucket=bucket)["KeyCount"] == 0


def test_listings_have_milliseconds(s3: Any, bucket: str) -> None:
    for key in "abcde":
        put(s3, bucket, key)
    for rows in (
        s3.list_object_versions(Bucket=bucket)["Versions"],
        s3.list_objects_v2(Bucket=bucket)["Contents"],
    ):
        assert any(row["LastModified"].microsecond for row in rows)


def test_minios_purge_destroys_a_key_and_its_folder(node: Any, s3: Any, bucket: str) -> None:
    force = {"x-minio-force-delete": "true"}
    put(s3, bucket, "k")
    set_versioning(s3, bucket)
    for key in "k", "k.txt", "k/a/b", "k2":
        put(s3, bucket, key)
    for _ in range(2):  # more than one page of markers
        names = [{"Key": f"k/{i}"} for i in range(501)]
        s3.delete_objects(Bucket=bucket, Delete={"Objects": names})
    assert send(node, "DELETE", f"/{bucket}/k?versionId=null", None, force)[0] == 400
    assert send(node, "DELETE", f"/{bucket}/k", None, force)[0] == 204
    left = s3.list_object_versions(Bucket=bucket)
    assert [one["Key"] for one in left["Versions"]] == ["k.txt", "k2"]
    assert "DeleteMarkers" not in left
    lock = {"ObjectLockEnabled": "Enabled"}
    s3.put_object_lock_configuration(Bucket=bucket, ObjectLockConfiguration=lock)
    assert b"object lock" in send(node, "DELETE", f"/{bucket}/k2", None, force)[2]
