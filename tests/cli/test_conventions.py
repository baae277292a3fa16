"""All commands share their verbs, options, exit codes and errors. The cases come from
`asterias help --json`, so a new command has to keep the rules, too."""
import functools
import json
import re

import pytest
from _cli import CHECK_FAILED, DONE, REFUSED, UNREACHABLE, USAGE
from _cluster import HOST, free_ports, run

SAME_VERBS = ["list ls", "describe show info", "set alter update", "delete drop remove rm del"]
TYPES = {
    "TIME": r"--(.*timeout|.*interval|wait|seconds|delay|lease|grace|since|every)",
    "SIZE": r"--(.*memory|disk|.*-size|max-bytes|bytes-max|value-bytes)",
}
# A valid value for a required argument, where the word `none` is not one.
VALUES = {"address": f"{HOST}:1", "schedule": "@daily", "command": "true", "paths": "none/a none/b"}
VALUES |= dict.fromkeys(["number", "lease", "--node", "--from"], "9")
MORE = {"kv put": "v", "topic alter": "--partitions 2", "route add": "--service none"}
MORE |= {"topic reset": "--to 0", "topic trim": "--to 0", "top": "--once", "backup": "backups"}
MORE |= {"profile save": "--profile made", "user add": "--role reader --no-password"}
MORE |= {"keyspace set": "--evict", "user set": "--login", "backup schedule": "--off"}
MORE |= {"site follow": "--discard --yes", "apply": "--export"}
MORE |= {"mqtt bridge add": f"{HOST}:1 --topics none"}
MORE |= {"zookeeper show": "/none"}
# These work without a node, or read local files before they ask one.
LOCAL_FIRST = {"agent", "share", "restore", "import", "route apply", "mapreduce", "user import"}
LOCAL_FIRST |= {"certificate add"}


@functools.cache
def commands():
    found = json.loads(run("help", "--json").stdout)["commands"]
    return {" ".join(each["path"]): each["options"] for each in found if each["path"]}


def flags_of(name):
    return {flag for option in commands()[name] for flag in option["names"]}


def asking():
    return [name for name in commands() if "--node-address" in flags_of(name)]


@pytest.fixture
def call(tmp_path):
    """Runs a command with a value for each argument that it requires."""
    (tmp_path / "none").write_text('[[step]]\nname = "a"\nsleep = "0s"\n')

    def called(name, address, *more):
        words = [*name.split(), "--node-address", "%s:%d" % address, *more]
        for option in commands()[name]:
            first = option["names"][0]
            if option["required"] and "--node-address" not in option["names"]:
                value = "new.rdb" if name == "export" else VALUES.get(first, "none")
                words += [first] * (not option["positional"]) + value.split()
        words += MORE.get(name, "").split()
        return run(*words, "--json", input="", cwd=tmp_path, start_new_session=True)

    return called


def wrong_failures(results, code, pattern):
    """Those that do not have this code, name the command and the cause, and repeat both as JSON."""
    return {
        name: (done.returncode, done.stderr)
        for name, done in results.items()
        if done.returncode != code
        or not re.match(f"asterias {name.split()[0]}[a-z ]*: .*({pattern})", done.stderr, re.S)
        or re.search("NOTFOUND|EXISTS", done.stderr)
        or json.loads(done.stdout)["exit_code"] != code
    }


def test_the_overview_has_each_command_once_and_fits_a_screen():
    lines = run("--help").stdout.splitlines()
    assert len(lines) < 24 and max(map(len, lines)) <= 80
    listed = [name for line in lines if line.startswith("  ") for name in line[27:].split(", ")]
    assert sorted(listed) == sorted(name for name in commands() if " " not in name)
    assert re.findall(r"^  ([a-z-]+) ", run("help").stdout, re.M) == listed


@pytest.mark.parametrize("verbs", SAME_VERBS)
def test_a_verb_has_all_its_spellings(verbs):
    for name in commands():
        *family, verb = name.split()
        for other in verbs.split() if verb in verbs.split() else []:
            assert f"asterias {name} [" in run(*family, other, 1, "--help").stdout, other


def test_an_option_has_one_type_and_the_login_is_complete():
    for name in commands().keys() - {"serve", "config"}:  # their options are the settings
        for option in commands()[name]:
            for kind, pattern in TYPES.items():
                if re.fullmatch(pattern, option["names"][0]):
                    assert option["type"] == kind, (name, option)
        assert "--count" not in flags_of(name) or "--limit" in flags_of(name), name
    for name in asking():
        assert {"--json", "--profile", "--user", "--password-file", "--tls-ca"} <= flags_of(name)


def test_without_a_node_every_command_ends_with_3(call):
    nowhere = (HOST, free_ports(1)[0])
    results = {name: call(name, nowhere) for name in asking() if name not in LOCAL_FIRST}
    assert not wrong_failures(results, UNREACHABLE, "Connection refused")


@pytest.mark.cluster(nodes=1)
def test_without_a_login_every_command_ends_with_5(node, call):
    with node.resp_client() as client:
        client.call("ACL", "SETUSER", "default", "resetpass", ">correct horse battery")
    results = {name: call(name, node.resp) for name in asking() if name not in LOCAL_FIRST}
    assert not wrong_failures(results, REFUSED, "--password-file")


@pytest.mark.cluster(nodes=1)
def test_a_missing_name_ends_with_4_and_a_missing_part_of_the_cluster_with_2(cluster, call):
    verbs = "describe show delete drop remove rm deregister unlink unfeed kill logs".split()
    for name in asking():
        if name.split()[-1] in verbs:
            is_part = name.split()[0] in ("app", "keyspace", "node", "replica", "site", "user")
            results = {name: call(name, cluster.nodes[0].resp)}
            assert not wrong_failures(results, USAGE if is_part else CHECK_FAILED, "no |nobody")


@pytest.mark.cluster(nodes=1)
def test_what_people_type_works_or_is_told_by_name(cluster):
    for line, code, text in (
        ("Queue CREATE ls", DONE, "Created the queue ls"),
        ("queue put ls rm", DONE, "Added"),
        ("queues", DONE, "\nls "),
        ("queue take ls --limit 1 --ack", DONE, "rm\n"),
        ("queue rm ls --yes", USAGE, "asks for no confirmation"),
        ("queues rm ls", DONE, "Deleted the queue ls"),
        ("topic create t", DONE, "Created"),
        ("topic create t", DONE, "exists already"),
        ("topic create t --partitions 2", CHECK_FAILED, "create: the topic 't' exists"),
        ("file bucket create docs", DONE, "Created"),
        ("file bucket create docs", DONE, "exists already"),
        ("file buckets", DONE, "\ndocs "),
        ("route create r --service s", DONE, "Added"),
        ("keyspace create k --timeout 2min", DONE, "done"),
        ("keyspace rm k --timeout soon", USAGE, "takes a time such as"),
        ("keyspace rm k --yes", USAGE, "Did you mean --force?"),
        ("top --once --interval 0.2s", DONE, "default"),
        ("queue add q", USAGE, "Did you mean create?"),
        ("topic produce t", USAGE, "Did you mean append?"),
        ("kafka", USAGE, "there is no command 'kafka'\nDid you mean topic?"),
        ("buckets", USAGE, "Did you mean file bucket?"),
        ("runs list", USAGE, "Did you mean run?"),
        ("status --host x", USAGE, "Did you mean --node?"),
        ("--json status", USAGE, "a subcommand is required before --json"),
    ):
        done = run(*line.split(), "--node", "%s:%d" % cluster.nodes[0].resp)
        assert done.returncode == code and text in done.stdout + done.stderr, done
