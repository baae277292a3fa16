"""WebHDFS at the S3 port. `./dev soak spark` runs Hadoop's own client."""
import http.client
import json
import random
import socket
import urllib.parse
import uuid

import pytest
from _http import basic
from _locks import surely
from _resp import pipeline
from _s3 import client, make_bucket
from _tap import PATIENCE
from _users import add_user, close, password_of

METHODS = dict.fromkeys(("CREATE", "MKDIRS", "RENAME", "SETREPLICATION"), "PUT")
SETTERS = ("SETPERMISSION", "SETOWNER", "SETTIMES", "SETSTORAGEPOLICY")
METHODS |= dict.fromkeys(SETTERS, "PUT")
METHODS |= {"DELETE": "DELETE", "TOKEN": "POST"}


class Hdfs:
    def __init__(self, node, **headers):
        self.address, self.headers = node.s3, headers

    def send(self, method, target, body=None):
        link = http.client.HTTPConnection(*self.address, timeout=PATIENCE)
        try:
            link.request(method, target, body, self.headers)
            response = link.getresponse()
            return response.status, response.getheader("Location"), response.read()
        finally:
            link.close()

    def first(self, op, path, body=None, **parameters):
        query = urllib.parse.urlencode({"op": op, **parameters})
        target = f"/webhdfs/v1{urllib.parse.quote(path)}?{query}"
        return self.send(METHODS.get(op, "GET"), target, body)

    def __call__(self, op, path, data=None, **parameters):
        """The bytes of OPEN, the one member of other answers, or the name of the exception."""
        status, location, body = self.first(op, path, **parameters)
        if status == 307:
            status, _, body = self.send(METHODS.get(op, "GET"), location, data)
        if status >= 400:
            return json.loads(body)["RemoteException"]["exception"]
        return body if op == "OPEN" else next(iter(json.loads(body).values())) if body else status

    def names(self, path):
        found = self("LISTSTATUS", path)["FileStatus"]
        return sorted(one["pathSuffix"] + "/" * (one["type"] == "DIRECTORY") for one in found)


class Folder:
    """A new bucket. Paths are relative to it, and a name that ends with a slash is a folder."""

    def __init__(self, node):
        self.hdfs, self.s3 = Hdfs(node), client(node)
        self.bucket = make_bucket(self.s3, "b" + uuid.uuid4().hex[:12])

    def __call__(self, op, path, data=None, **parameters):
        return self.hdfs(op, f"/{self.bucket}/{path}", data, **parameters)

    def make(self, *paths):
        for path in paths:
            made = self("MKDIRS", path) if path.endswith("/") else self("CREATE", path, b"abc")
            assert made in (True, 201)

    def rename(self, source, target, **options):
        return self("RENAME", source, destination=f"/{self.bucket}/{target}", **options)

    def walk(self, path=""):
        """All files and empty folders."""
        found = []
        for name in self.hdfs.names(f"/{self.bucket}/{path}"):
            found += (name.endswith("/") and self.walk(path + name)) or [path + name]
        return found


@pytest.fixture(scope="module")
def shared_node(start_node):
    return start_node(s3=True)


@pytest.fixture
def folder(shared_node):
    return Folder(shared_node)


def test_the_summary_of_the_root_skips_a_bucket_that_denies_listings(folder):
    folder.make("a/file", "b/file")
    before = folder.hdfs("GETCONTENTSUMMARY", "/")["fileCount"]
    deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:ListBucket"}
    deny["Resource"] = f"arn:aws:s3:::{folder.bucket}"
    policy = {"Version": "2012-10-17", "Statement": [deny]}
    folder.s3.put_bucket_policy(Bucket=folder.bucket, Policy=json.dumps(policy))
    assert folder.hdfs("GETCONTENTSUMMARY", "/")["fileCount"] == before - 2
    folder.s3.delete_bucket_policy(Bucket=folder.bucket)


def test_a_redirect_escapes_a_name_that_hadoop_sends_unescaped(folder):
    with socket.create_connection(folder.hdfs.address, PATIENCE) as link:
        target = f"/webhdfs/v1/{folder.bucket}/city=München/50%25?op=CREATE"
        link.sendall(f"PUT {target} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n".encode())
        with http.client.HTTPResponse(link) as response:
            response.begin()
            location = response.getheader("Location")
    assert location.isascii()
    assert folder.hdfs.send("PUT", location, b"abc")[0] == 201
    assert folder.walk() == ["city=München/50%"]


def test_the_calls_that_programs_make_in_passing_succeed(folder):
    folder.make("dir/file")
    for path in ("dir", "dir/file"):
        for op in (*SETTERS, "CHECKACCESS"):
            assert folder(op, path, fsaction="rwx") == 200, op
        assert folder("GETACLSTATUS", path)["entries"] == folder("GETXATTRS", path) == []
        assert folder("LISTXATTRS", path) == "[]"
    for op in (*SETTERS, "CHECKACCESS", "GETACLSTATUS", "GETXATTRS", "GETFILECHECKSUM"):
        assert folder(op, "missing") == "FileNotFoundException", op
    assert folder("GETXATTRS", "dir", **{"xattr.name": "user.a"}) == "IOException"
    assert folder("CHECKACCESS", "dir", fsaction="RW-") == "IllegalArgumentException"
    assert folder("GETQUOTAUSAGE", "dir")["fileAndDirectoryCount"] == 2
    (block,) = folder("GET_BLOCK_LOCATIONS", "dir/file")["locatedBlocks"]
    assert (block["startOffset"], block["block"]["numBytes"]) == (0, 3)
    ann = {"user.name": "ann"}
    assert folder("GETFILESTATUS", "dir", **ann)["owner"] == "ann"
    assert folder("GETTRASHROOT", "dir", **ann) == f"/{folder.bucket}/.Trash/ann"
    folder.make(".Trash/ann/")
    assert folder.rename("dir", ".Trash/ann/dir", renameoptions="TO_TRASH") == 200
    assert folder.walk() == [".Trash/ann/dir/file"]


def test_only_a_replication_that_the_blocks_show_is_accepted(folder):
    """hadoop fs -setrep -w waits without a time limit until each block has that many hosts."""
    folder.make("file")
    (block,) = folder("GETFILEBLOCKLOCATIONS", "file")["BlockLocation"]
    assert len(block["hosts"]) == 1
    assert [folder("SETREPLICATION", "file", replication=n) for n in (1, 2)] == [True, False]


def test_a_checksum_is_the_one_that_hdfs_gives(folder):
    """The expected values are those of HDFS 3.5.0 with its default settings."""
    of_pieces = "00000200" + 16 * "0" + "f908f8f8e70f1796a657d2eb4f30742e"
    for data, algorithm, value in [
        (b"", "MD5-of-0MD5-of-0CRC32", 24 * "0" + "70bc8f4b72a86921468bf8e8441dce51"),
        (bytes(range(251)) * 5000, "MD5-of-0MD5-of-512CRC32C", of_pieces),
    ]:
        assert folder("CREATE", "file", data, overwrite="true") == 201
        wanted = {"algorithm": algorithm, "bytes": value, "length": 28}
        assert folder("GETFILECHECKSUM", "file") == wanted


def test_a_folder_outlives_its_last_entry(folder):
    folder.make("a/file", "b/file", "c/sub/file", "d/sub/file", "e/sub/")
    assert folder("DELETE", "a/file") is folder.rename("b/file", "file") is True
    assert folder("DELETE", "c/sub", recursive="true") is folder.rename("d/sub", "sub") is True
    assert folder("DELETE", "e/sub") is True
    assert folder.walk() == ["a/", "b/", "c/", "d/", "e/", "file", "sub/file"]


def test_a_rename_that_the_contract_forbids_changes_nothing(folder):
    before = ["dir/sub/file", "empty/", "file", "full/file", "other"]
    folder.make(*before)
    for source, target, exception in [
        ("missing", "new", "FileNotFoundException"),
        ("file", "missing/new", "FileNotFoundException"),
        ("dir", "missing/new", "FileNotFoundException"),
        ("file", "other", "FileAlreadyExistsException"),
        ("dir", "other", "FileAlreadyExistsException"),
        ("file", "full", "FileAlreadyExistsException"),
        ("dir", "dir/sub/new", "IOException"),
    ]:
        assert folder.rename(source, target) is False, (source, target)
        assert folder.rename(source, target, renameoptions="NONE") == exception, (source, target)
    for source, target, exception in [
        ("dir", "full", "PathIsNotEmptyDirectoryException"),
        ("dir", "file", "FileAlreadyExistsException"),
        ("file", "empty", "FileAlreadyExistsException"),
    ]:
        assert folder.rename(source, target, renameoptions="OVERWRITE") == exception
    assert folder.rename("dir", "dir") is False
    assert folder.rename("file", "file") is folder.rename("dir/sub", "dir") is True
    assert folder.walk() == before
    assert folder.rename("dir", "empty", renameoptions="OVERWRITE") == 200
    assert folder.rename("full", "fuller") is True
    assert folder.walk() == ["empty/sub/file", "file", "fuller/file", "other"]


def test_the_root_stays_and_gets_missing_buckets(folder):
    hdfs, new = folder.hdfs, folder.bucket + "-new"
    assert hdfs("GETFILESTATUS", "/")["type"] == "DIRECTORY"
    assert hdfs("DELETE", "/", recursive="true") is False
    assert hdfs("DELETE", "/") == "PathIsNotEmptyDirectoryException"
    assert hdfs("RENAME", "/", destination=f"/{folder.bucket}/root") is False
    assert hdfs("CREATE", "/", b"") == folder("RENAME", "", destination=f"/{new}") == "IOException"
    assert hdfs("MKDIRS", "/") is hdfs("MKDIRS", f"/{new}1/a/b") is True
    assert hdfs("CREATE", f"/{new}2/a/b", b"") == 201
    assert {f"{folder.bucket}/", f"{new}1/", f"{new}2/"} <= set(hdfs.names("/"))


def test_a_recursive_deletion_keeps_a_bucket_with_versioning(folder):
    bucket = {"Bucket": folder.bucket}
    folder.s3.put_bucket_versioning(**bucket, VersioningConfiguration={"Status": "Enabled"})
    assert folder.hdfs("DELETE", f"/{folder.bucket}", recursive="true") is True
    assert folder.s3.get_bucket_versioning(**bucket)["Status"] == "Enabled"


def test_a_creation_is_checked_again_when_its_last_byte_has_arrived(folder):
    def create(path, meanwhile, **parameters):
        query = urllib.parse.urlencode({"op": "CREATE", "data": "true", **parameters})
        head = f"PUT /webhdfs/v1/{folder.bucket}/{path}?{query} HTTP/1.1\r\nHost: localhost\r\n"
        with socket.create_connection(folder.hdfs.address, PATIENCE) as link:
            link.sendall(f"{head}Expect: 100-continue\r\nContent-Length: 1\r\n\r\n".encode())
            assert link.recv(100) == b"HTTP/1.1 100 Continue\r\n\r\n"
            meanwhile()
            link.sendall(b"x")
            return int(link.recv(1000).split()[1])

    assert create("a", lambda: folder.make("a/")) == 403
    assert create("b", lambda: folder.make("b/file")) == 403
    assert create("c/file", lambda: folder.make("c")) == 403
    assert create("a/file", lambda: folder("DELETE", "a"), createparent="false") == 404
    assert folder("CREATE", "d/file", b"", createparent="false") == "FileNotFoundException"
    assert folder.walk() == ["b/file", "c"]


def test_a_large_folder_is_listed_by_name_counted_and_deleted(shared_node, folder):
    # The first page of keys ends with "m.txt", which the keys of the folder "m" follow.
    files = [f"{i:03}" for i in range(999)] + ["m.txt", "z"]
    with shared_node.resp_client() as link:
        keys = [*files, "m/a/file", "z/hidden"]
        pipeline(link, *(("FILE.PUT", f"{folder.bucket}/big/{key}", "ab") for key in keys))
    wanted, names, more = sorted([*files, "m"]), [], 1
    while more:
        batch = folder("LISTSTATUS_BATCH", "big", startafter="".join(names[-1:]))
        more, some = batch["remainingEntries"], batch["partialListing"]["FileStatuses"]
        assert some["FileStatus"]
        names += [one["pathSuffix"] for one in some["FileStatus"]]
    assert names == [one["pathSuffix"] for one in folder("LISTSTATUS", "big")["FileStatus"]]
    assert names == wanted
    summary = folder("GETCONTENTSUMMARY", "big")
    assert [summary[name] for name in ("directoryCount", "fileCount", "length")] == [4, 1003, 2006]
    assert folder("GETCONTENTSUMMARY", "big/z")["directoryCount"] == 0
    assert (folder("SETREPLICATION", "big/z"), folder("SETREPLICATION", "big")) == (True, False)
    assert folder("DELETE", "big", recursive="true") is True
    assert folder("GETCONTENTSUMMARY", "big") == "FileNotFoundException"


def test_the_markers_of_folders_are_those_of_s3a(folder):
    name = {"Bucket": folder.bucket}
    folder.s3.put_object(**name, Key="theirs/", ContentType="application/x-directory")
    folder.make("ours/")
    assert folder.walk() == ["ours/", "theirs/"]
    assert folder("GETFILESTATUS", "ours")["modificationTime"] > 0
    probe = folder.s3.list_objects_v2(**name, Prefix="ours/", Delimiter="/", MaxKeys=2)
    assert [(one["Key"], one["Size"]) for one in probe["Contents"]] == [("ours/", 0)]
    markers = [{"Key": key} for key in ("ours/", "never/")]
    assert folder.s3.delete_objects(**name, Delete={"Objects": markers})["Deleted"] == markers
    assert folder.walk() == ["theirs/"]


@pytest.mark.cluster(nodes=1, s3=True)
def test_files_and_folders_behave_as_in_hdfs(node):
    hdfs, content = Hdfs(node), random.randbytes(2_500_000)
    assert hdfs("CREATE", "/data/a", b"", createparent="false") == "FileNotFoundException"
    assert hdfs("MKDIRS", "/data") is hdfs("MKDIRS", "/data/out/empty") is True
    name = "/data/tmp/d=1/é +%.bin"
    assert hdfs("CREATE", name, iter([content[:7], content[7:]])) == 201
    assert hdfs("CREATE", name, b"") == hdfs("MKDIRS", name) == "FileAlreadyExistsException"
    assert hdfs("CREATE", "/data/tmp", b"", overwrite="true") == "FileAlreadyExistsException"
    assert hdfs("OPEN", name) == surely(node, "FILE.GET", name[1:]) == content
    assert hdfs("OPEN", name, offset=1_048_570, length=20) == content[1_048_570:1_048_590]
    assert hdfs("OPEN", name, offset=len(content)) == b""
    assert hdfs("GETFILESTATUS", name)["length"] == len(content)
    assert hdfs("GETFILEBLOCKLOCATIONS", name)["BlockLocation"][0]["length"] == len(content)
    assert hdfs.first("OPEN", "/data/missing")[0] == hdfs.first("OPEN", "/data/tmp")[0] == 404
    assert (hdfs.names("/"), hdfs.names("/data"), hdfs.names(name)) == (
        ["data/"],
        ["out/", "tmp/"],
        [""],
    )
    assert hdfs.names("/data/out/empty") == []

    assert hdfs("RENAME", "/data/tmp/d=1", destination="/data/out") is True
    assert hdfs.names("/data/out") == ["d=1/", "empty/"]
    assert hdfs("RENAME", "/data/tmp/d=1", destination="/data/x") is False
    assert hdfs("RENAME", "/data/out", destination="/data/out/in") is False
    for one in "ab":
        assert hdfs("CREATE", f"/data/{one}", one.encode()) == 201
    beneath = [
        hdfs(op, path, b"") for op in ("CREATE", "MKDIRS") for path in ("/data/a/x", "/data/a/x/y")
    ]
    beneath += [
        hdfs("RENAME", source, destination="/data/a/x") for source in ("/data/b", "/data/out")
    ]
    assert beneath == 6 * ["ParentNotDirectoryException"]
    second = hdfs.first("OPEN", "/data/b")[1]
    assert hdfs("RENAME", "/data/a", destination="/data/b") is False
    exactly = lambda how: hdfs(
        "RENAME", "/data/a", destination="/data/b", renameoptions=how
    )  # noqa: E731
    assert (exactly("NONE"), exactly("OVERWRITE")) == ("FileAlreadyExistsException", 200)
    assert hdfs("OPEN", "/data/b") == b"a"
    for offset in (0, 2):  # after any other exception, Hadoop's client reads on in the new file
        stale = json.loads(hdfs.send("GET", f"{second}&offset={offset}")[2])["RemoteException"]
        assert stale["javaClassName"] == "java.lang.UnsupportedOperationException"
        assert "was replaced" in stale["message"]

    assert hdfs("DELETE", "/data/out") == "PathIsNotEmptyDirectoryException"
    assert (
        hdfs("DELETE", "/data/out/empty") is hdfs("DELETE", "/data/out", recursive="TRUE") is True
    )
    assert hdfs("DELETE", "/data/out") is False
    assert hdfs.names("/data") == ["b", "tmp/"]

    with socket.create_connection(node.s3) as cut:
        head = "PUT /webhdfs/v1/data/cut?op=CREATE&data=true HTTP/1.1\r\nHost: 127.0.0.1\r\n"
        cut.sendall(f"{head}Transfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n".encode())
        cut.shutdown(socket.SHUT_WR)
        assert b" 201 " not in cut.recv(100)
    assert hdfs("GETFILESTATUS", "/data/cut") == "FileNotFoundException"
    assert (
        hdfs("APPEND", "/data/b") == hdfs("SETACL", "/data/b") == "UnsupportedOperationException"
    )
    for path, more in (("/data/../b", {}), ("/data/b", {"length": -1})):
        assert hdfs("OPEN", path, **more) == "IllegalArgumentException"
    assert hdfs("OPEN", "/data/b", offset=2) == "EOFException"
    assert hdfs.send("GET", "/webhdfs/v1/data/b?op=DELETE")[0] == 400
    for lured in (Hdfs(node, Host="evil.example"), Hdfs(node, Origin="http://evil.example")):
        assert lured("OPEN", "/data/b") == "AccessControlException"


@pytest.mark.cluster(nodes=1, s3=True)
def test_a_client_without_a_login_may_use_a_name_of_http_names(cluster, node):
    assert node.terminate(PATIENCE) == 0
    node.options += ["--http-names", "files.example"]
    cluster.revive(node)
    assert Hdfs(node, Host="files.example")("GETHOMEDIRECTORY", "/") == "/"
    assert Hdfs(node, Host="other.example")("GETHOMEDIRECTORY", "/") == "AccessControlException"


@pytest.mark.cluster(nodes=1, s3=True)
def test_a_user_reaches_only_its_own_paths(cluster, node):
    close(cluster)
    add_user(node, "job", "--role", "writer", "--keys", "data/own/*")
    add_user(node, "reader", "--role", "reader")
    root, reader = (
        Hdfs(node, Authorization=basic(one, password_of(one))) for one in ("root", "reader")
    )
    assert root("MKDIRS", "/data") is True and root("CREATE", "/data/private", b"p") == 201

    def token(password):
        form = urllib.parse.urlencode({"client_id": "job", "refresh_token": password})
        return json.loads(Hdfs(node).first("TOKEN", "", form)[2]).get("access_token")

    assert token("wrong") is None
    job = Hdfs(node, Authorization="Bearer " + token(password_of("job")))
    for stranger in ({}, {"Authorization": basic("root", "wrong")}, {"Authorization": "Bearer x"}):
        assert (
            Hdfs(node, **stranger)("OPEN", "/data/private", **{"user.name": "root"})
            == "SecurityException"
        )
    assert Hdfs(node).send("GET", root.first("OPEN", "/data/private")[1])[0] == 401

    assert job("MKDIRS", "/data/own") is True and job("CREATE", "/data/own/a", b"a") == 201
    assert (job.names("/data/own"), job.names("/")) == (["a"], [])
    assert reader("OPEN", "/data/own/a") == b"a"
    refused = [
        *(job(op, "/data/private") for op in ("OPEN", "GETFILESTATUS", "CREATE", "DELETE")),
        job("LISTSTATUS", "/data"),
        job("DELETE", "/data", recursive="true"),
        job("MKDIRS", "/other"),
        job("RENAME", "/data/private", destination="/data/own/b"),
        job("RENAME", "/data/own/a", destination="/data/b"),
        *(reader(op, "/data/own/b") for op in ("CREATE", "MKDIRS")),
        *(reader(op, "/data/own/a") for op in SETTERS),
        reader("CHECKACCESS", "/data/own/a", fsaction="rw-"),
        job("GETFILECHECKSUM", "/data/private"),
        reader("DELETE", "/data/own/a"),
        reader("RENAME", "/data/own", destination="/data/b"),
    ]
    assert refused == len(refused) * ["AccessControlException"]
