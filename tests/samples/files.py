"""Files, through S3, in a bucket with versions, object lock, lifecycle rules, CORS and tags."""
import _s3
from _cluster import Cluster, Node

from samples.sample import Sample, patiently

BUCKET = {"Bucket": "items"}
DRAFT = b"the version that the item has replaced"
HOLD = {"ObjectLockLegalHoldStatus": "ON"}
TAGS = [{"Key": "team", "Value": "shop"}]
CORS = [{"AllowedMethods": ["GET"], "AllowedOrigins": ["https://shop.test"]}]
RULE = {"ID": "old", "Status": "Enabled", "Filter": {}, "Expiration": {"Days": 30}}


def content_of(item: str) -> bytes:
    return item.encode() * 50_000  # too long to lie in @files itself


class Files(Sample):
    keyspaces = ("@files",)

    def __init__(self, cluster: Cluster, node: Node) -> None:
        super().__init__(cluster, node)
        login = (self.secrets.s3_key, self.secrets.ca) if self.secrets else (_s3.ANY_KEY, None)
        self.s3 = _s3.client(node, *login, attempts=1)

    def prepare(self) -> None:
        _s3.make_bucket(self.s3, "items")
        self.s3.put_bucket_versioning(**BUCKET, VersioningConfiguration={"Status": "Enabled"})
        lock = {"ObjectLockEnabled": "Enabled"}
        self.s3.put_object_lock_configuration(**BUCKET, ObjectLockConfiguration=lock)
        self.s3.put_bucket_tagging(**BUCKET, Tagging={"TagSet": TAGS})
        self.s3.put_bucket_cors(**BUCKET, CORSConfiguration={"CORSRules": CORS})
        rules = {"Rules": [RULE]}
        self.s3.put_bucket_lifecycle_configuration(**BUCKET, LifecycleConfiguration=rules)

    def write(self, item: str) -> None:
        path = BUCKET | {"Key": f"items/{item}"}
        self.s3.put_object(**path, **HOLD, Body=DRAFT, Tagging="team=shop")
        encryption = {"ServerSideEncryption": "AES256"} if self.secrets else {}
        self.s3.put_object(**path, **encryption, Body=content_of(item))

    def read(self) -> set[str]:
        listed = self.s3.list_objects_v2(**BUCKET, Prefix="items/").get("Contents", [])
        items = {one["Key"].removeprefix("items/") for one in listed}
        for item in items:
            assert _s3.content(self.s3, "items", f"items/{item}") == content_of(item)
            self.expect_locked_draft(f"items/{item}")
        assert self.s3.get_bucket_tagging(**BUCKET)["TagSet"] == TAGS
        assert self.s3.get_bucket_cors(**BUCKET)["CORSRules"] == CORS
        assert self.s3.get_bucket_lifecycle_configuration(**BUCKET)["Rules"] == [RULE]
        return items

    def expect_locked_draft(self, key: str) -> None:
        oldest = self.s3.list_object_versions(**BUCKET, Prefix=key)["Versions"][-1]["VersionId"]
        version = BUCKET | {"Key": key, "VersionId": oldest}
        assert _s3.content(self.s3, "items", key, VersionId=oldest) == DRAFT
        assert self.s3.get_object_tagging(**version)["TagSet"] == TAGS
        code = _s3.code_of(self.s3.delete_object, **version)
        assert code, "a version with a legal hold was deleted"
        if code != "AccessDenied":
            raise RuntimeError(code)  # the read is repeated

    def hold(self, seconds: int) -> None:
        begun = patiently(lambda: self.s3.create_multipart_upload(**BUCKET, Key="held"))
        self.upload = BUCKET | {"Key": "held", "UploadId": begun["UploadId"]}
        part = {"PartNumber": 1, "Body": content_of("held")}
        tag = patiently(lambda: self.s3.upload_part(**self.upload, **part))["ETag"]
        self.upload["MultipartUpload"] = {"Parts": [{"PartNumber": 1, "ETag": tag}]}

    def finish(self) -> None:
        patiently(lambda: self.s3.complete_multipart_upload(**self.upload))
        assert patiently(lambda: _s3.content(self.s3, "items", "held")) == content_of("held")

    # The backup has all parts of the upload, so its success is a true one.
    expect_aborted = finish
