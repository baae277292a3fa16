"""Checks on a bare Debian. Each is a script in debian/, and needs root and debootstrap."""
import pathlib
import platform

import pytest
from _cluster import ROOT
from harness.soak import unpack_earlier
from soak.commands import output_of


def run_script(name: str, directory: pathlib.Path, earlier: str = "") -> None:
    script = f"bench/soak/debian/{name}.sh"
    output_of("bash", script, ROOT=ROOT, STATE=directory, EARLIER_PROGRAM=earlier)


@pytest.mark.soak("bare_debian", packages="", build="")
def test_clone(soak_directory: pathlib.Path) -> None:
    """On a bare Debian 12 and 13 with only git, a clone starts, serves clients and passes tests."""
    run_script("bare_debian", soak_directory)


@pytest.mark.soak("package", packages="package lintian", build="")
def test_package(soak_directory: pathlib.Path, request: pytest.FixtureRequest) -> None:
    """On a bare Debian, the package installs, serves, upgrades the last release, and is purged."""
    earlier = ""
    if platform.freedesktop_os_release().get("VERSION_ID") == "12":  # it builds on no other
        earlier = request.getfixturevalue("earlier_program")
        unpack_earlier(soak_directory / "earlier")
    run_script("package", soak_directory, earlier)


@pytest.mark.soak("service", packages="package service", build="")
def test_service(soak_directory: pathlib.Path) -> None:
    """Under systemd, the package runs jobs, PostgreSQL and the shop, and restarts its node."""
    run_script("service", soak_directory)


@pytest.mark.soak("cpus", packages="package bare machine", build="")
def test_cpus(soak_directory: pathlib.Path) -> None:
    """Under systemd and a kernel with cgroup v2, a job gets no more than its `--cpus`."""
    run_script("cpus", soak_directory)


@pytest.mark.soak("container", packages="package image", build="")
def test_container(soak_directory: pathlib.Path) -> None:
    """The Containerfile builds, and its nodes form a secured cluster, stop, and keep their data."""
    run_script("container", soak_directory)
