"""Stand-ins for hosted stores, with the habits that matter for backups. Each has one bucket, keeps
all versions of its files in memory, and checks no login."""
import hashlib
import itertools
import json
import threading
import urllib.parse

from _cluster import HOST
from _store import KEY, SECRET, environment
from _web import QuietHandler, WebServer


class Bucket(WebServer):
    """`versions` maps each name to {ID: content}. The content None hides the earlier versions.
    `refusal` is the status for a request that names a version. `seen` has (method, name)."""

    def __init__(self, kind, refusal=None):
        super().__init__(kind)
        self.refusal, self.versions, self.has_expired = refusal, {}, False
        self.lock, self.ids = threading.Lock(), itertools.count(1)
        self.url = f"http://{HOST}:{self.server_port}"
        self.env = environment(endpoint=self.url, **kind.REMOTE)

    def add(self, name, content):
        self.versions.setdefault(name, {})[str(next(self.ids))] = content

    def newest(self, name):
        return next(reversed(self.versions.get(name, {}).items()), (None, None))

    def hidden(self):
        with self.lock:
            return [name for name, versions in self.versions.items() if None in versions.values()]

    def names(self, prefix, delimiter):
        """The visible files and, with a delimiter, the folders."""
        found = set()
        for name in self.versions:
            if name.startswith(prefix) and self.newest(name)[1] is not None:
                head, slash, _ = name[len(prefix) :].partition("/")
                found.add(prefix + head + slash if delimiter else name)
        return sorted(found)


class Api(QuietHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def serve(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        url = urllib.parse.urlsplit(self.path)
        path = urllib.parse.unquote(url.path)
        query = dict(urllib.parse.parse_qsl(url.query, keep_blank_values=True))
        with self.server.lock:
            self.server.seen.append((self.command, path))
            status, content, headers = self.answer(self.server, path, query, body)
        self.send_response(status)
        for name, value in (headers | {"Content-Length": len(content)}).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(b"" if self.command == "HEAD" else content)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = serve


class VersionedS3(Api):
    """R2 refuses a version with 501. Amazon does with 403, unless the key has a further right."""

    REMOTE = {"type": "s3", "provider": "Other", "no_check_bucket": "true"}
    REMOTE |= {"access_key_id": KEY, "secret_access_key": SECRET}

    def answer(self, bucket, path, query, body):
        name = path.removeprefix("/bucket").lstrip("/")
        if bucket.has_expired:
            return 400, b"<Error><Code>ExpiredToken</Code></Error>", {}
        if bucket.refusal and "versionId" in query:
            return bucket.refusal, b"", {}
        if "versioning" in query:
            state = b"" if bucket.refusal == 501 else b"<Status>Enabled</Status>"
            return 200, b"<VersioningConfiguration>%s</VersioningConfiguration>" % state, {}
        if not name:
            rows = map(self.row, bucket.names(query.get("prefix", ""), query.get("delimiter")))
            return 200, f"<ListBucketResult>{''.join(rows)}</ListBucketResult>".encode(), {}
        if self.command == "DELETE":
            bucket.add(name, None)
            return 204, b"", {}
        if source := self.headers["x-amz-copy-source"]:
            bucket.add(name, bucket.newest(urllib.parse.unquote(source).partition("/")[2])[1])
            return 200, b"<CopyObjectResult></CopyObjectResult>", {}
        if self.command == "PUT":
            bucket.add(name, body)
        version, content = bucket.newest(name)
        if content is None:
            return 404, b"<Error><Code>NoSuchKey</Code></Error>", {}
        headers = {"x-amz-version-id": version, "ETag": f'"{hashlib.md5(content).hexdigest()}"'}
        headers["Last-Modified"] = self.date_time_string()
        return 200, b"" if self.command == "PUT" else content, headers

    def row(self, name):
        if name.endswith("/"):
            return f"<CommonPrefixes><Prefix>{name}</Prefix></CommonPrefixes>"
        facts = f"<Key>{name}</Key><Size>{len(self.server.newest(name)[1])}</Size>"
        return f"<Contents>{facts}<LastModified>2026-01-01T00:00:00Z</LastModified></Contents>"


class B2(Api):
    """Backblaze's own API. A key without the capability deleteFiles gets the refusal 401."""

    REMOTE = {"type": "b2", "account": KEY, "key": SECRET}

    def answer(self, bucket, path, query, body):
        call = path.rpartition("/b2_")[2]
        if path.startswith("/file/") or call == "download_file_by_id":
            named = (name for name, ids in bucket.versions.items() if query.get("fileId") in ids)
            name = next(named, path.removeprefix("/file/bucket/"))
            if (content := bucket.newest(name)[1]) is None:
                return self.error(404, "not_found")
            file = self.file(name)
            headers = {"X-Bz-File-Id": file["fileId"], "X-Bz-Content-Sha1": file["contentSha1"]}
            return 200, content, headers | {"X-Bz-File-Name": name, "X-Bz-Upload-Timestamp": 1}
        if call == "delete_file_version" and bucket.refusal:
            return self.error(bucket.refusal, "unauthorized")
        if path == "/upload":
            name = urllib.parse.unquote(self.headers["X-Bz-File-Name"])
            has_trailer = self.headers["X-Bz-Content-Sha1"] == "hex_digits_at_end"
            bucket.add(name, body[:-40] if has_trailer else body)
            return 200, json.dumps(self.file(name)).encode(), {}
        return 200, json.dumps(self.run(bucket, call, json.loads(body or "{}"))).encode(), {}

    def run(self, bucket, call, asked):
        own = {"bucketId": "1", "bucketName": "bucket", "bucketType": "allPrivate"}
        if call == "authorize_account":
            urls = {"apiUrl": bucket.url, "downloadUrl": bucket.url}
            return urls | {"authorizationToken": SECRET, "apiInfo": {"storageApi": urls}}
        if call == "list_file_names":
            names = bucket.names(asked.get("prefix", ""), asked.get("delimiter"))
            return {"files": [self.file(name) for name in names]}
        if call == "copy_file":
            source = asked["sourceFileId"]
            (content,) = (ids[source] for ids in bucket.versions.values() if source in ids)
            bucket.add(asked["fileName"], content)
            return self.file(asked["fileName"])
        if call == "hide_file":
            bucket.add(asked["fileName"], None)
        if call == "delete_file_version":
            del bucket.versions[asked["fileName"]][asked["fileId"]]
        return own | {"buckets": [own], "uploadUrl": bucket.url + "/upload"}

    def file(self, name):
        version, content = self.server.newest(name)
        if content is None:
            return {"fileName": name, "action": "folder"}
        facts = {"fileName": name, "action": "upload", "fileId": version, "uploadTimestamp": 1}
        sizes = {"size": len(content), "contentLength": len(content)}
        return facts | sizes | {"contentSha1": hashlib.sha1(content).hexdigest()}

    @staticmethod
    def error(status, code):
        return status, json.dumps({"status": status, "code": code}).encode(), {}
