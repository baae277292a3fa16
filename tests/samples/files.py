"""Files, through S3."""
import _s3
from _cluster import Cluster, Node

from samples.sample import Sample, patiently

BUCKET = {"Bucket": "items"}


def content_of(item: str) -> bytes:
    return item.encode() * 50_000  # too long to lie in @files itself


class Files(Sample):
    keyspaces = ("@files",)

    def __init__(self, cluster: Cluster, node: Node) -> None:
        super().__init__(cluster, node)
        self.s3 = _s3.client(node, attempts=1)

    def prepare(self) -> None:
        _s3.make_bucket(self.s3, "items")

    def write(self, item: str) -> None:
        self.s3.put_object(**BUCKET, Key=f"items/{item}", Body=content_of(item))

    def read(self) -> set[str]:
        listed = self.s3.list_objects_v2(**BUCKET, Prefix="items/").get("Contents", [])
        items = {one["Key"].removeprefix("items/") for one in listed}
        for item in items:
            assert _s3.content(self.s3, "items", f"items/{item}") == content_of(item)
        return items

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
