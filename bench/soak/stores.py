"""Asterias and MinIO as S3 stores, so that a check of a client can run against both."""
import base64
import contextlib
import dataclasses
import functools
import json
import os
import pathlib
import secrets
import tempfile
from collections.abc import Iterator
from typing import Any, cast

from _background import Child
from _cluster import HOST, Cluster, free_ports
from _s3 import ISOLATION, client, make_bucket, program
from _tap import poll
from _tls import TlsResp, certificates
from _users import close, logged_in, order
from botocore.handlers import add_expect_header
from conda import installed_prefix

DOMAIN = "s3.example.test"
Address = tuple[str, int]
Key = tuple[str, str]


@dataclasses.dataclass
class Store:
    s3: Address  # under the name that the helpers of _s3.py expect
    key: Key  # of the administrator
    ca: pathlib.Path | None = None  # if it is set, clients use TLS

    def url(self) -> str:
        return "{}://{}:{}".format("https" if self.ca else "http", *self.s3)

    def alias(self) -> str:
        """The value of a variable MC_HOST_NAME."""
        return self.url().replace("://", "://{}:{}@".format(*self.key))

    def client(self) -> Any:
        """It sends no `Expect`, because boto3 misreads MinIO's replies after an empty put."""
        s3 = client(self, self.key, self.ca)
        s3.meta.events.unregister("before-call.s3", add_expect_header)
        return s3


def minio_program(name: str) -> pathlib.Path:
    """`minio` or `mc`, from conda-forge."""
    return installed_prefix("minio", "minio-server minio-client", "minio") / "bin" / name


def mc(store: Store, *words: object) -> str:
    """Runs MinIO's client, which knows the store under the alias `store`."""
    with tempfile.TemporaryDirectory() as home:
        variables = {"HOME": home, "MC_HOST_store": store.alias(), "SSL_CERT_FILE": str(store.ca)}
        return str(program(minio_program("mc"), *words, **variables))


def mc_json(store: Store, *words: object) -> list[Any]:
    return [json.loads(line) for line in mc(store, "--json", *words).splitlines()]


@contextlib.contextmanager
def minio(tls: bool = False, **settings: str) -> Iterator[Store]:
    """One process with one drive, and a static key for encryption. The settings are variables."""
    with tempfile.TemporaryDirectory(prefix="minio-") as name:
        folder = pathlib.Path(name)
        store = Store((HOST, free_ports(1)[0]), ("root", secrets.token_hex(20)))
        if tls:
            certificates(folder)
            (folder / "server.crt").rename(folder / "public.crt")
            (folder / "server.key").rename(folder / "private.key")
            store.ca = folder / "ca.crt"
        settings |= {
            "HOME": name,
            "MINIO_ROOT_USER": store.key[0],
            "MINIO_ROOT_PASSWORD": store.key[1],
            "MINIO_KMS_SECRET_KEY": "testkey-1:" + base64.b64encode(os.urandom(32)).decode(),
            "MINIO_DOMAIN": DOMAIN,
            "MINIO_BROWSER": "off",
            "MINIO_UPDATE": "off",
        }
        command = [str(minio_program("minio")), "server", "--quiet", "--certs-dir", name]
        command += ["--address", "{}:{}".format(*store.s3), f"{name}/data"]
        with (folder / "log").open("w") as log, Child(
            command, env=ISOLATION | settings, stdout=log, stderr=log
        ):
            s3 = client(store, store.key, store.ca, attempts=1)
            poll(s3.list_buckets, 60, "the start of MinIO", ignoring=Exception)
            yield store


def access_key(cluster: Cluster, user: str) -> Key:
    made = order(cluster.nodes[0], "user", "key", user)
    return made["token_id"], made["token"]


@contextlib.contextmanager
def asterias(*settings: str, nodes: int = 3) -> Iterator[tuple[Cluster, Store]]:
    """A cluster with the user root and a master key. Its S3 ports serve both plain requests and
    TLS, for which the cluster's directory has ca.crt."""
    cluster = Cluster(nodes=nodes, s3=True, options=["--s3-domain", DOMAIN, *settings])
    folder = pathlib.Path(cluster.directory)
    certificates(folder)
    (folder / "master.keys").write_text(secrets.token_hex(32))
    options = ["--tls-cert", f"{folder}/server.crt", "--tls-key", f"{folder}/server.key"]
    options += ["--master-key-file", f"{folder}/master.keys"]
    for node in cluster.nodes:
        node.options = [*node.options, *options]
        setattr(node, "resp_client", functools.partial(TlsResp, node, folder))
    with cluster:
        close(cluster)
        setattr(cluster, "connect", functools.partial(logged_in, name="root"))
        store = Store(cast(Address, cluster.nodes[0].s3), access_key(cluster, "root"))
        s3 = store.client()
        s3.delete_bucket(Bucket=make_bucket(s3, "first"))  # waits for the keyspaces of files
        yield cluster, store
        cluster.expect_alive()
