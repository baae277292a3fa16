#!/usr/bin/python3
"""usage: ./dev compat s3fs=CHECKOUT

Runs the tests of s3fs, with the nodes in place of moto. CHECKOUT is fsspec/s3fs at the tag
2026.4.0.
"""
import secrets

from _libraries import Suite

# isort: split
from _cluster import HOST, Cluster

# Their clients have another endpoint, or none.
LEFT_OUT = ["test_client_kwargs", "test_user_session_is", "test_async_close", "url_to_fs"]
LEFT_OUT += ["test_session_close"]
EXPLAINED = [
    " test_info",  # it expects no ChecksumType in a listing
    " test_xattr",  # it expects a copy to keep the ACL
    " test_rm",  # it expects a quiet deletion to list the keys
    " test_write_small_secure",  # SSE-KMS
]

if __name__ == "__main__":
    suite = Suite("s3fs", __doc__, "s3fs/tests/test_s3fs.py")
    server = suite.folder / "moto/moto_server"  # files, since the tests start other processes
    server.mkdir(parents=True, exist_ok=True)
    (server.parent / "__init__.py").write_text("__version__ = '5'")
    (server / "threaded_moto_server.py").write_text("from _s3fs_part import ThreadedMotoServer")
    keys = suite.folder / "master.keys"
    keys.write_text(secrets.token_hex(32))
    cluster = Cluster(options=["--master-key-file", str(keys)])
    cluster.nodes[0].s3, cluster.nodes[1].s3 = (HOST, 5555), (HOST, 5556)  # the suite's ports
    login = dict.fromkeys(("AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"), "foo")
    with cluster:
        suite.run_pytest("_s3fs_part", LEFT_OUT, AWS_ENDPOINT_URL=f"http://{HOST}:5555", **login)
    suite.conclude(suite.reported(), EXPLAINED)
