"""A plugin of pytest for the suite of s3fs. Where the suite would start or reset moto, the plugin
deletes all buckets of the cluster."""
import os

from botocore.session import Session

S3 = Session().create_client("s3", endpoint_url=os.environ["AWS_ENDPOINT_URL"])


def delete_buckets():
    for bucket in (one["Name"] for one in S3.list_buckets()["Buckets"]):
        for page in S3.get_paginator("list_object_versions").paginate(Bucket=bucket):
            found = page.get("Versions", []) + page.get("DeleteMarkers", [])
            if names := [{"Key": one["Key"], "VersionId": one["VersionId"]} for one in found]:
                S3.delete_objects(Bucket=bucket, Delete={"Objects": names})
        for one in S3.list_multipart_uploads(Bucket=bucket).get("Uploads", []):
            S3.abort_multipart_upload(Bucket=bucket, Key=one["Key"], UploadId=one["UploadId"])
        S3.delete_bucket(Bucket=bucket)


class ThreadedMotoServer:
    start = stop = staticmethod(delete_buckets)

    def __init__(self, **_):
        pass


def pytest_runtest_setup(item):
    if "s3_base" in item.fixturenames:
        delete_buckets()
