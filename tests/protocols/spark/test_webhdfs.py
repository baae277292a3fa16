"""WebHDFS at the S3 port. `./dev soak spark` runs Hadoop's own client."""
import http.client
import json
import random
import socket
import urllib.parse

import pytest
from _http import basic
from _locks import surely
from _users import add_user, close, password_of

METHODS = {"CREATE": "PUT", "MKDIRS": "PUT", "RENAME": "PUT", "DELETE": "DELETE", "TOKEN": "POST"}


class Hdfs:
    def __init__(self, node, **headers):
        self.address, self.headers = node.s3, headers

    def send(self, method, target, body=None):
        link = http.client.HTTPConnection(*self.address, timeout=60)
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


@pytest.mark.cluster(nodes=1, s3=True)
def test_files_and_folders_behave_as_in_hdfs(node):
    hdfs, content = Hdfs(node), random.randbytes(2_500_000)
    assert hdfs("CREATE", "/data/a", b"") == "FileNotFoundException"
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
    assert hdfs("RENAME", "/data/out", destination="/data/out/in") == "IllegalArgumentException"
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
    assert hdfs.names("/data") == ["b"]

    with socket.create_connection(node.s3) as cut:
        head = "PUT /webhdfs/v1/data/cut?op=CREATE&data=true HTTP/1.1\r\nHost: 127.0.0.1\r\n"
        cut.sendall(f"{head}Transfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n".encode())
        cut.shutdown(socket.SHUT_WR)
        assert b" 201 " not in cut.recv(100)
    assert hdfs("GETFILESTATUS", "/data/cut") == "FileNotFoundException"
    assert (
        hdfs("APPEND", "/data/b") == hdfs("SETOWNER", "/data/b") == "UnsupportedOperationException"
    )
    for path, more in (("/data/../b", {}), ("/data/b", {"offset": 2}), ("/data/b", {"length": -1})):
        assert hdfs("OPEN", path, **more) == "IllegalArgumentException"
    assert hdfs.send("GET", "/webhdfs/v1/data/b?op=DELETE")[0] == 400
    for lured in (Hdfs(node, Host="evil.example"), Hdfs(node, Origin="http://evil.example")):
        assert lured("OPEN", "/data/b") == "AccessControlException"


@pytest.mark.cluster(nodes=1, s3=True)
def test_a_client_without_a_login_may_use_a_name_of_http_names(cluster, node):
    assert node.terminate(120) == 0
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
        reader("DELETE", "/data/own/a"),
        reader("RENAME", "/data/own", destination="/data/b"),
    ]
    assert refused == len(refused) * ["AccessControlException"]
