"""Cases in which other servers have failed their clients. Each test names the public report."""
import functools
import gzip
import os

import pytest
from _s3 import ANY_KEY, MIB, client, content, rclone


def keys_in(s3, bucket, **more):
    return [one["Key"] for one in s3.list_objects_v2(Bucket=bucket, **more).get("Contents", [])]


def test_a_put_follows_an_empty_one_on_the_same_connection(node, bucket):
    """MinIO 5150 and 11245."""
    s3 = client(node, attempts=1)
    for body in (b"", b"one", b"", b"two"):
        s3.put_object(Bucket=bucket, Key="k", Body=body)
        assert content(s3, bucket, "k") == body


@pytest.mark.parametrize("listing", ["list_objects", "list_objects_v2"])
@pytest.mark.parametrize("mark", ["-", " +", "%2F"])
def test_any_delimiter_folds_keys_and_the_pages_end(s3, bucket, listing, mark):
    """MinIO 20682 and 7260."""
    for key in ("a", f"a b{mark}1", f"a b{mark}2", f"c+{mark}1"):
        s3.put_object(Bucket=bucket, Key=key, Body=b"")
    pages = s3.get_paginator(listing).paginate(
        Bucket=bucket, Delimiter=mark, PaginationConfig={"PageSize": 1}
    )
    found = pages.search("[Contents[].Key, CommonPrefixes[].Prefix][]")
    assert list(filter(None, found)) == ["a", f"a b{mark}", f"c+{mark}"]


def test_the_marker_of_a_folder_is_an_object_like_any_other(s3, bucket):
    """MinIO 8605; SeaweedFS 8731, 1857 and 1806."""
    for key in ("dir", "dir/", "dir/file"):
        s3.put_object(Bucket=bucket, Key=key, Body=b"")
    assert keys_in(s3, bucket, Prefix="dir/", Delimiter="/") == ["dir/", "dir/file"]
    s3.delete_object(Bucket=bucket, Key="dir/")
    assert keys_in(s3, bucket) == ["dir", "dir/file"]
    twice = [{"Key": key} for key in ("dir/file", "dir/file", "dir")]
    assert "Errors" not in s3.delete_objects(Bucket=bucket, Delete={"Objects": twice})
    assert keys_in(s3, bucket) == []


def test_copies_have_the_tag_that_a_later_read_shows(s3, bucket):
    """SeaweedFS 8155, 9768 and 10968; rclone 806 with Ceph."""
    source = {"Bucket": bucket, "Key": "£100 +?.txt"}
    tag = s3.put_object(**source, Body=os.urandom(MIB))["ETag"]
    copied = s3.copy_object(Bucket=bucket, Key="copy", CopySource=source)["CopyObjectResult"]
    assert copied["ETag"] == s3.head_object(Bucket=bucket, Key="copy")["ETag"] == tag
    target = {"Bucket": bucket, "Key": "parts"}
    upload = target | {"UploadId": s3.create_multipart_upload(**target)["UploadId"]}
    assert (
        s3.upload_part_copy(**upload, PartNumber=1, CopySource=source)["CopyPartResult"]["ETag"]
        == tag
    )
    parts = {"Parts": [{"PartNumber": 1, "ETag": tag}]}
    whole = s3.complete_multipart_upload(**upload, MultipartUpload=parts)["ETag"]
    assert whole.endswith('-1"') and s3.get_object(**target, IfMatch=whole)["ETag"] == whole


def test_rclone_keeps_odd_names_times_and_compressed_bytes(node, s3, bucket, tmp_path):
    """rclone 3934 with MinIO, 4721 with Ceph, 2001 and 6533."""
    # Without the option, rclone asks for encoded names only after a minute of failed listings.
    run = functools.partial(rclone, node, ANY_KEY, "--s3-list-url-encode=true")
    (folder := tmp_path / "in").mkdir()
    for name in ("a+b", "tab\t", "control\x01", " blank ", "back\\slash", "%41", "line\n"):
        (folder / name).write_text(name)
    run("sync", folder, f"ours:{bucket}")
    os.utime(folder / "a+b", (1000, 1000))
    run("sync", folder, f"ours:{bucket}")
    packed = gzip.compress(b"text")
    s3.put_object(Bucket=bucket, Key="packed", Body=packed, ContentEncoding="gzip")
    run("copy", f"ours:{bucket}", tmp_path / "out")
    expected = {path.name: path.read_bytes() for path in folder.iterdir()} | {"packed": packed}
    assert {path.name: path.read_bytes() for path in (tmp_path / "out").iterdir()} == expected
    assert (tmp_path / "out/a+b").stat().st_mtime == 1000
