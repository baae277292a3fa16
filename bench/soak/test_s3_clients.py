"""The tests of the S3 port, with a newer client than Debian has."""
import pathlib
import sys

import pytest
from conda import installed_prefix
from soak.commands import output_of


@pytest.mark.soak("s3_clients")
def test_newest_boto3(soak_directory: pathlib.Path) -> None:
    """The newest boto3 of conda-forge passes the tests of the S3 port, over HTTP and HTTPS."""
    python = installed_prefix("boto3", "boto3", "python") / "bin/python"
    # Debian's pytest runs the tests, and sees only these packages of the other Python.
    for name in ("boto3", "botocore", "s3transfer"):
        folder = output_of(python, "-c", f"import {name}; print({name}.__path__[0])").strip()
        (soak_directory / name).unlink(missing_ok=True)
        (soak_directory / name).symlink_to(folder)
    version = "import boto3; print('boto3', boto3.__version__)"
    for words in ("-c", version), ("-m", "pytest", "-q", "tests/protocols/s3"):
        output_of(sys.executable, *words, PYTHONPATH=soak_directory)
