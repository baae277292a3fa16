"""Servers for backups, and a proxy before them that fails on request. All listen on loopback."""
import contextlib
import http.client
import http.server
import json
import os
import pathlib
import shutil
import subprocess
import threading
import urllib.parse

from _background import Child
from _cluster import HOST, free_ports, port_is_free
from _tap import PATIENCE, poll
from _web import QuietHandler, WebServer

READS = ("GET", "HEAD", "PROPFIND")
CODES = {403: "AccessDenied", 404: "NoSuchBucket", 500: "InternalError"}
# Other faults than a status: a listing without files, a 500 after the work is done, and no answer.
EMPTY, LOST, SILENT = "empty", "lost", "silent"
KEY, SECRET = "test", "not-a-secret"


def environment(**remote):
    """For rclone, with the remote `far`. It tries everything once, so that each fault counts."""
    kept = {name: os.environ[name] for name in ("PATH", "HOME") if name in os.environ}
    return kept | {
        "TMPDIR": os.getcwd(),
        "AWS_EC2_METADATA_DISABLED": "true",
        "RCLONE_CONFIG": os.devnull,
        "RCLONE_RETRIES": "1",
        "RCLONE_LOW_LEVEL_RETRIES": "1",
        **{f"RCLONE_CONFIG_FAR_{name.upper()}": str(value) for name, value in remote.items()},
    }


@contextlib.contextmanager
def serving(command, port):
    with open("server.log", "ab") as log:
        with Child(command, env=environment(), stdout=log, stderr=log):
            poll(lambda: not port_is_free(port), PATIENCE, command[0])
            yield


class WebDav:
    """Directories are named far:bucket/NAME."""

    def __init__(self):
        (self.port,) = free_ports(1)
        self.root = pathlib.Path("webdav/bucket")

    def serve(self):
        self.root.mkdir(parents=True)
        options = ["--addr", f"{HOST}:{self.port}", "--dir-cache-time", "0s"]
        return serving(["rclone", "serve", "webdav", "webdav", *options], self.port)

    @staticmethod
    def environment(port):
        return environment(type="webdav", url=f"http://{HOST}:{port}")

    def upload(self, directory, name):
        shutil.copytree(directory, self.root / name)

    def download(self, name):
        return self.root / name


class S3:
    """SeaweedFS, with the same names. It checks signatures, and lists two files a page."""

    def __init__(self):
        self.port, *self.others = free_ports(8)

    @contextlib.contextmanager
    def serve(self):
        assert shutil.which("weed"), "put weed, the program of SeaweedFS, on the PATH"
        os.mkdir("weed")
        user = {"name": KEY, "credentials": [{"accessKey": KEY, "secretKey": SECRET}]}
        users = {"identities": [user | {"actions": ["Admin", "Read", "Write", "List"]}]}
        pathlib.Path("users.json").write_text(json.dumps(users))
        names = [f"{part}.port{end}" for part in ("s3", "master", "volume", "filer")
                 for end in ("", ".grpc")]
        ports = [f"-{name}={port}" for name, port in zip(names, [self.port, *self.others])]
        options = [f"-ip={HOST}", f"-ip.bind={HOST}", "-master.telemetry=false", "-dir=weed"]
        options += ["-master.volumeSizeLimitMB=64", "-volume.max=32", "-volume.minFreeSpace=64MiB"]
        options += ["-s3", "-s3.config=users.json", "-s3.port.iceberg=0"]
        options += ["-s3.localSocket=s3.socket", "-filer.localSocket=filer.socket"]
        with serving(["weed", "server", *ports, *options], self.port):
            first = ("copy", "users.json", "far:bucket")
            poll(lambda: self.rclone(*first, check=False) == 0, PATIENCE, "a bucket")
            yield

    @staticmethod
    def environment(port):
        keys = {"access_key_id": KEY, "secret_access_key": SECRET, "env_auth": "false"}
        endpoint = f"http://{HOST}:{port}"
        return environment(type="s3", provider="Other", endpoint=endpoint, list_chunk=2, **keys)

    def rclone(self, *words, check=True):
        options = {"env": self.environment(self.port), "capture_output": True, "timeout": 120}
        ended = subprocess.run(["rclone", *words], check=False, **options)
        assert not check or ended.returncode == 0, f"rclone {words}: {ended.stderr}"
        return ended.returncode

    def upload(self, directory, name):
        self.rclone("copy", "--retries=5", directory, f"far:bucket/{name}")

    def download(self, name):
        self.rclone("sync", f"far:bucket/{name}", f"downloads/{name}")
        return pathlib.Path("downloads", name)


def is_listing(request):
    return request.startswith("LIST ")


class Handler(QuietHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def describe(self):
        """The method and the file. A listing has the method LIST, and a move names both files."""
        url = urllib.parse.urlsplit(self.path)
        if "prefix=" in url.query:
            return f"LIST {url.path}/{urllib.parse.parse_qs(url.query).get('prefix', [''])[0]}"
        if self.command == "PROPFIND" and url.path.endswith("/"):
            return f"LIST {url.path}"
        return f"{self.command} {url.path} {self.headers.get('Destination', '')}".strip()

    def answer(self, status, body, headers=None):
        self.send_response_only(status)
        for name, value in headers or [("Content-Type", "application/xml")]:
            if name.lower() not in ("transfer-encoding", "content-length", "connection"):
                self.send_header(name, value)
        stated = dict(headers or []).get("Content-Length", 0)
        self.send_header("Content-Length", stated if self.command == "HEAD" else len(body))
        self.end_headers()
        self.wfile.write(b"" if self.command == "HEAD" else body)

    def serve(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        request = self.describe()
        with self.server.lock:
            fault = self.server.fault(request)
        if fault == SILENT:
            self.close_connection = True
            return self.rfile.read(1)  # until the client goes away
        if fault == EMPTY and self.command == "PROPFIND":
            return self.answer(207, b'<multistatus xmlns="DAV:"/>')
        if fault == EMPTY:
            page = b"<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>"
            return self.answer(200, page)
        if fault in (None, LOST):
            far = http.client.HTTPConnection(HOST, self.server.behind, PATIENCE)
            with contextlib.closing(far):
                far.request(self.command, self.path, body, dict(self.headers))
                reply = far.getresponse()
                content = reply.read()
            if self.command not in READS:
                self.server.changes.append(request)
            if not fault:
                return self.answer(reply.status, content, reply.getheaders())
        status = 500 if fault == LOST else fault
        error = f"<Error><Code>{CODES[status]}</Code><Message>injected</Message></Error>"
        return self.answer(status, error.encode())

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = do_PROPFIND = do_MKCOL = do_MOVE = serve


class Proxy(WebServer):
    """`fault(request)` returns a fault, or None. `changes` has the writes that were passed on."""

    def __init__(self, behind, fault):
        super().__init__(Handler)
        self.behind, self.fault = behind, fault
        self.lock, self.changes = threading.Lock(), []
