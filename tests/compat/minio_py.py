#!/usr/bin/python3
"""usage: ./dev compat minio-py=CHECKOUT

Runs the functional tests of minio-py over TLS. CHECKOUT is minio/minio-py at the tag 7.2.20.
"""
import json

from _libraries import Suite

# By itself, the suite ends at its first failure.
PROGRAM = """
import contextlib
from tests.functional import tests

def go_on(*arguments, call=tests._call_test, **keywords):
    with contextlib.suppress(tests.TestFailed):
        call(*arguments, **keywords)

tests._call_test = go_on
tests.main()
"""
EXPLAINED = ["test_select_object_content", "test_upload_snowball*", "get_bucket_versioning"]

if __name__ == "__main__":
    suite = Suite("minio-py", __doc__, "tests/functional/tests.py")
    lines = suite.run_as_in_mint(suite.python, "-c", PROGRAM, tls=True).splitlines()
    seen = [json.loads(line) for line in lines if line.startswith("{")]
    suite.conclude([(one["name"], one["status"] == "PASS") for one in seen], EXPLAINED)
