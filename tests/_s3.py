"""Clients of the S3 port, for tests. They never look for credentials or settings of the machine."""
import base64
import contextlib
import http.client
import os
import subprocess
import zlib

import boto3
import botocore.config
import botocore.exceptions
from _tap import PATIENCE, poll

MIB = 2**20
ANY_KEY = ("any", "thing")
ISOLATION = {
    "AWS_EC2_METADATA_DISABLED": "true",
    "AWS_CONFIG_FILE": os.devnull,
    "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
    "AWS_DEFAULT_REGION": "us-east-1",
    "NO_PROXY": "*",
    "no_proxy": "*",
}
os.environ.update(ISOLATION)
SESSION = boto3.Session()


def endpoint(node, ca=None):
    return "%s://%s:%d" % ("https" if ca else "http", *node.s3)


def client(node, key=ANY_KEY, ca=None, attempts=10, service="s3", **config):
    """With `ca`, the file of an authority, it uses TLS. A temporary key has three parts."""
    retries = {"mode": "standard", "total_max_attempts": attempts}
    return SESSION.client(
        service,
        endpoint_url=endpoint(node, ca),
        aws_access_key_id=key[0],
        aws_secret_access_key=key[1],
        aws_session_token=key[2] if len(key) > 2 else None,
        verify=str(ca) if ca else None,
        config=botocore.config.Config(retries=retries, read_timeout=PATIENCE, **config),
    )


def code_of(method, **arguments):
    """The code of the error, or None."""
    try:
        method(**arguments)
    except botocore.exceptions.ClientError as error:
        return error.response["Error"]["Code"]
    return None


def make_bucket(s3, name):
    """The first bucket makes the keyspace, which can take longer than one request may."""

    def is_made():
        with contextlib.suppress(botocore.exceptions.ConnectionError):
            return code_of(s3.create_bucket, Bucket=name) is None

    poll(is_made, PATIENCE, f"the bucket {name}")
    return name


def content(s3, bucket, key, **more):
    return s3.get_object(Bucket=bucket, Key=key, **more)["Body"].read()


def crc32_text(data):
    return base64.b64encode(zlib.crc32(data).to_bytes(4, "big")).decode()


def send(node, method, target, body=None, headers=None):
    """One request as it is given. `target` may be a URL. Returns status, headers and body."""
    with contextlib.closing(http.client.HTTPConnection(*node.s3, timeout=PATIENCE)) as connection:
        connection.request(method, target.removeprefix(endpoint(node)), body, headers or {})
        response = connection.getresponse()
        return response.status, response.headers, response.read()


def program(*words, **variables):
    """Runs a client with only these variables, and returns what it prints."""
    environment = ISOLATION | {"PATH": os.environ["PATH"], "LANG": "C.UTF-8"} | variables
    done = subprocess.run(
        [str(word) for word in words], env=environment, capture_output=True, timeout=5 * PATIENCE
    )
    assert done.returncode == 0, (done.stdout + done.stderr).decode()
    return done.stdout.decode()


def aws(node, key, *words):
    variables = {"AWS_ACCESS_KEY_ID": key[0], "AWS_SECRET_ACCESS_KEY": key[1]}
    return program("/usr/bin/aws", "--endpoint-url", endpoint(node), *words, **variables)


def rclone(node, key, *words):
    """The remote is named `ours`."""
    remote = {"TYPE": "s3", "PROVIDER": "Other", "ENDPOINT": endpoint(node)}
    remote |= {"ACCESS_KEY_ID": key[0], "SECRET_ACCESS_KEY": key[1]}
    variables = {f"RCLONE_CONFIG_OURS_{name}": value for name, value in remote.items()}
    return program("rclone", "--config", os.devnull, *words, **variables)
