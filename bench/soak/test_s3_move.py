"""The steps of docs/guide/s3-move.md, from MinIO and back. With `-k minio`, a second MinIO takes
the place of the cluster, which shows that the check is right."""
import contextlib
import datetime
import json
import os
import pathlib
import random
import re
import subprocess
import sys
from collections.abc import Iterator
from typing import Any

import pytest
from _background import Child, beside
from _cluster import ROOT, Cluster
from _s3 import ISOLATION, MIB, PATIENCE, send
from _tap import poll
from soak import stores
from soak.stores import Store, mc

BUCKETS = ("history", "plain", "vault")
FIELDS = ("ETag", "ContentType", "CacheControl", "Metadata", "ServerSideEncryption")
FIELDS_OF_LOCKS = ("ObjectLockMode", "ObjectLockRetainUntilDate", "ObjectLockLegalHoldStatus")


class Mover:
    def __init__(self, old: Store, new: Store, folder: pathlib.Path) -> None:
        self.folder, self.variables = folder, dict(ISOLATION)
        for side, store in ("OLD", old), ("NEW", new):
            self.variables[f"{side}_ENDPOINT"] = store.url()
            self.variables[f"{side}_ACCESS_KEY_ID"] = store.key[0]
            self.variables[f"{side}_SECRET_ACCESS_KEY"] = store.key[1]

    def start(self, *words: str) -> Child:
        command = [sys.executable, f"{ROOT}/python/s3_move.py", *words, "--json"]
        return Child(command, cwd=self.folder, env=self.variables, stdout=subprocess.PIPE)

    def run(self, *words: str) -> Any:
        with self.start(*words) as process:
            result = json.loads(process.communicate()[0])
        assert process.returncode == (4 if result["problems"] else 0)
        return result

    def succeed(self, *words: str) -> int:
        """Returns the number of changes."""
        result = self.run(*words)
        assert not result["problems"], result
        return int(result["changes"])


def furnish(store: Store) -> None:
    s3 = store.client()
    s3.create_bucket(Bucket="vault", ObjectLockEnabledForBucket=True)
    for bucket in ("history", "plain"):
        s3.create_bucket(Bucket=bucket)
        s3.put_object(Bucket=bucket, Key="www/older than versioning", Body=b"null")
    s3.put_bucket_versioning(Bucket="history", VersioningConfiguration={"Status": "Enabled"})
    s3.put_object(Bucket="history", Key="folder/")
    where = {"Bucket": "history", "Key": "large"}
    where["UploadId"] = s3.create_multipart_upload(**where, Tagging="size=large")["UploadId"]
    parts = []
    for number, size in enumerate((6 * MIB, 6 * MIB, 100), 1):
        etag = s3.upload_part(**where, PartNumber=number, Body=os.urandom(size))["ETag"]
        parts.append({"PartNumber": number, "ETag": etag})
    s3.complete_multipart_upload(**where, MultipartUpload={"Parts": parts})
    until = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(days=1)
    for mode in ("GOVERNANCE", "COMPLIANCE"):
        lock = {"ObjectLockMode": mode, "ObjectLockRetainUntilDate": until.replace(microsecond=0)}
        s3.put_object(Bucket="vault", Key=mode, Body=b"bill", **lock)
    s3.put_object(Bucket="vault", Key="held", Body=b"proof", ObjectLockLegalHoldStatus="ON")
    s3.put_object(Bucket="vault", Key="sealed", Body=b"secret", ServerSideEncryption="AES256")
    mc(store, "retention", "set", "--default", "governance", "1d", "store/vault")
    mc(store, "encrypt", "set", "sse-s3", "store/vault")
    mc(store, "anonymous", "set", "download", "store/plain/www")
    mc(store, "ilm", "rule", "add", "--prefix", "tmp/", "--expire-days", 3, "store/plain")
    mc(store, "ilm", "rule", "add", "--noncurrent-expire-days", 30, "store/history")
    mc(store, "tag", "set", "store/history", "team=shop")


def change(s3: Any, draw: random.Random) -> None:
    """One random write of an application."""
    where = {"Bucket": draw.choice(BUCKETS[:2]), "Key": f"é +{draw.randrange(15)}."}
    listing = s3.list_object_versions(Bucket=where["Bucket"], Prefix=where["Key"])
    versions, kind, text = listing.get("Versions"), draw.randrange(10), str(draw.random())
    if kind < 6 or not versions:
        fields = {"ContentType": f"text/x-{kind}", "CacheControl": "no-cache"}
        s3.put_object(**where, **fields, Body=text * kind, Metadata={"n": text}, Tagging="a=b%20c")
    elif kind < 8:
        s3.delete_object(**where)
    elif kind < 9:
        chosen = draw.choice(versions + listing.get("DeleteMarkers", []))
        s3.delete_object(**where, VersionId=chosen["VersionId"])
    else:
        tags = {"TagSet": [{"Key": "changed", "Value": text}]}
        s3.put_object_tagging(**where, VersionId=draw.choice(versions)["VersionId"], Tagging=tags)


def contents(store: Store) -> dict[tuple[str, str], list[Any]]:
    """The history of each key, read without the code of the move. A delete marker is None."""
    s3, found = store.client(), dict[tuple[str, str], list[Any]]()

    def keep_text(http_response: Any, parsed: Any, **_: Any) -> None:
        parsed["Text"] = http_response.content

    s3.meta.events.register("after-call.s3.ListObjectVersions", keep_text)
    for bucket in BUCKETS:
        listing = s3.list_object_versions(Bucket=bucket)
        kinds = re.findall(rb"<(Version|DeleteMarker)>", listing["Text"])
        assert kinds and not listing["IsTruncated"]
        for kind in reversed(kinds):
            row = listing[kind.decode() + "s"].pop()
            history = found.setdefault((bucket, row["Key"]), [])
            where = {"Bucket": bucket, "Key": row["Key"], "VersionId": row["VersionId"]}
            if kind == b"Version":
                reply, tags = s3.get_object(**where), s3.get_object_tagging(**where)["TagSet"]
                fields = {name: reply.get(name) for name in FIELDS + FIELDS_OF_LOCKS}
                if fields["ServerSideEncryption"]:
                    del fields["ETag"]  # it need not be a hash of the content
                history.append((hash(reply["Body"].read()), fields, tags))
            elif history and history[-1]:
                history.append(None)
    return {name: history for name, history in found.items() if history}


@pytest.fixture(params=["ours", "minio"])
def target(request: pytest.FixtureRequest) -> Iterator[tuple[Cluster | None, Store]]:
    with contextlib.ExitStack() as stack:
        if request.param == "ours":
            yield stack.enter_context(stores.asterias())
        else:
            yield None, stack.enter_context(stores.minio())


@pytest.mark.soak("s3_move")
def test_s3_move(
    target: tuple[Cluster | None, Store], tmp_path: pathlib.Path, seed: int, writes: int = 30
) -> None:
    """Buckets move from MinIO under writes, through kills of the mover and a node, and back."""
    (cluster, new), draw = target, random.Random(seed)
    with stores.minio() as old:
        mover, source, copy = Mover(old, new, tmp_path), old.client(), new.client()
        furnish(old)

        def write(s3: Any) -> None:
            for _ in range(writes):
                change(s3, draw)

        def write_beside() -> Any:
            return beside(lambda _: write(source))

        def has_begun() -> bool:
            return len(copy.list_object_versions(Bucket="history").get("Versions", [])) > 3

        write(source)
        follow = "follow", "--delete", "--pause", "0"
        with write_beside(), mover.start(*follow):
            poll(has_begun, PATIENCE, "the first copies", ignoring=Exception)
        with mover.start(*follow) as process:
            assert process.stdout
            for is_calm in (True, False):
                with write_beside():
                    if cluster and not is_calm:
                        cluster.restart(cluster.nodes[0])  # the mover's endpoint
                    print(process.stdout.readline())
            while (result := json.loads(process.stdout.readline()))["changes"]:
                print(result)
            process.terminate()
            assert process.wait() in (0, 4)
        assert mover.run("compare", "--quick")["problems"], "the settings are not copied yet"
        source.put_object_legal_hold(Bucket="vault", Key="COMPLIANCE", LegalHold={"Status": "ON"})
        assert mover.succeed("copy", "--delete") and mover.succeed("settings")
        mover.succeed("compare")
        assert contents(new) == (before := contents(old))
        assert send(new, "GET", "/plain/www/older%20than%20versioning")[2] == b"null"
        assert send(new, "GET", "/history/large")[0] == 403

        large = source.head_object(Bucket="history", Key="large")["VersionId"]
        write(copy)
        copy.delete_bucket_policy(Bucket="plain")
        for command in ("copy", "settings", "compare"):
            mover.succeed(command, "--back", "--delete")
        assert contents(old) == contents(new) != before
        assert source.head_object(Bucket="history", Key="large")["VersionId"] == large
        assert send(old, "GET", "/plain/www/older%20than%20versioning")[0] == 403
