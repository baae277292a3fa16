"""A wrong command line or setting ends with the documented exit code, and the error names it."""
import json
import os
import shlex

import pytest
from _cli import CHECK_FAILED, DONE, REFUSED, UNREACHABLE, USAGE
from _cli import assert_ended, unused_address
from _cluster import run

pytestmark = pytest.mark.usefixtures("workdir")

# Each command line is followed by parts of its error.
WRONG_USAGE = [
    ("", "subcommand"),
    ("nonsense", "subcommands are: init serve config check-config apply upgrade secure user"),
    ("statsu", "Did you mean status?", "The subcommands are: init"),
    ("kv gte", "Did you mean get?", "The subcommands are: get put del scan watch"),
    ("kv set k v", "Did you mean put?"),
    ("help bnech", "Did you mean bench?"),
    ("status --jsn", "Did you mean --json?"),
    ("status --node nowhere", "--node"),
    ("init --nodes 0", "1 to 7"),
    ("init --nodes 8", "1 to 7"),
    ("init --keyspace default", "default"),
    ("init --keyspace a:b", "a:b"),
    ("init --keyspace 'a b'", "a b"),
    ("init --keyspace a --keyspace a", "once"),
    ("serve --nonsense", "--nonsense"),
    ("serve --resp-prot=1", "Did you mean --resp-port?"),
    ("serve --port 6380", "Did you mean --resp-port?"),
    ("serve --requirepass x", "asterias user hash"),
    ("serve --shards 0", "--shards"),
    ("serve --log-level loud", "--log-level"),
    ("serve --replace x", "--replace: takes 0 to 65535"),
    ("serve --join 127.0.0.1:port", "--join"),
    ("serve --resp-port 70000", "--resp-port"),
    ("serve --resp-port 7400", "--resp-port", "--peer-port", "7400"),
    ("serve --resp-port 5000 --http-port 5000", "--resp-port", "--http-port"),
    ("serve --insecure --host 0.0.0.0", "Also set advertise"),
    ("serve --host 0.0.0.0 --advertise n1", "is not a loopback address"),
    ("init --secure --host 0.0.0.0", "one numeric address", "--advertise"),
    ("serve --config none", "No such file"),
    ("serve --config ''", "--config", "empty"),
    ("dev --nodes 16", "--nodes"),
    ("dev --nodes x", "--nodes"),
    ("dev --shards 0", "--shards"),
    ("dev --log-level loud", "--log-level"),
    ("dev --http-port 6379", "--resp-port", "--http-port", "6379"),
    ("dev --nodes 3 --http-port 7398", "--http-port", "--peer-port", "7400"),
    ("dev --nodes 3 --peer-port 8082", "--http-port", "--peer-port", "8082"),
    ("dev --nodes 3 --resp-port 65534", "--resp-port: 3 nodes need 3 ports"),
    ("demo /no/such/file", "/no/such/file"),
    ("demo --chaos some", "--chaos"),
    ("demo --column x", "--text"),
    ("demo --chaos follower --nodes 1", "one node has no follower"),
    ("demo --loop 0", "a number of rounds from 1"),
    ("demo --loop 2 --data kept", "excludes"),
    ("demo --seed -1", "takes a number"),
    ("replica", "subcommand"),
    ("replica lst", "Did you mean list?"),
    ("replica bogus", "The subcommands are: list add remove replace transfer"),
    ("replica add --keyspace default", "--node"),
    ("replica add --keyspace default --node abc", "1 to 65535"),
    ("replica add --keyspace default --node -1", "--node: takes the number"),
    ("replica replace --keyspace k --node 1 --from 0", "--from: takes"),
    ("replica transfer --keyspace default --force", "--force"),
    ("replica remove --node 3", "--keyspace"),
    ("replica list --node-address nowhere", "--node-address"),
    ("sim --scenario swam", "one of aba, ap, ap_expiry,"),
    ("sim --nonsense", "--nonsense"),
    ("sim --trace", "--seed"),
    ("sim --mutant raft_double_vote", "mutants"),
]
# DEAD stands for an address at which no node listens.
FAILURES = [
    ("status --node DEAD", UNREACHABLE, "refused"),
    ("why --node DEAD", UNREACHABLE, "refused"),
    ("top --node DEAD", UNREACHABLE, ""),
    ("top --node DEAD --once", UNREACHABLE, ""),
    ("replica list --node-address DEAD", UNREACHABLE, "refused"),
    ("replica remove --keyspace default --node 2 --node-address DEAD", UNREACHABLE, "refused"),
    ("kv get k --node DEAD", UNREACHABLE, "Connection refused"),
    ("kv put k v --node DEAD", UNREACHABLE, "Connection refused"),
    ("kv scan --node DEAD", UNREACHABLE, "Connection refused"),
    ("kv watch k --node DEAD", UNREACHABLE, "Connection refused"),
    ("bench --node DEAD", UNREACHABLE, "Connection refused"),
    ("why --node nowhere", USAGE, "--node"),
    ("replica remove --keyspace default --node x --node-address DEAD", USAGE, "--node"),
    ("kv gte k", USAGE, "gte"),
    ("kv get k --node nowhere", USAGE, "--node"),
    ("kv get k --tls-cert f --node DEAD", USAGE, "--tls-key"),
    ("kv get k --tls-ca /no/such --node DEAD", USAGE, "/no/such"),
    ("kv get k --password-file /no/such --node DEAD", USAGE, "/no/such"),
    ("kv put k --node DEAD", USAGE, "value is missing"),
    ("kv put k --file /no/such --node DEAD", USAGE, "/no/such"),
    ("kv put k --file / --node DEAD", USAGE, "Is a directory"),
    ("kv put k v --file f --node DEAD", USAGE, "--file"),
    ("kv put k v --ttl 0 --node DEAD", USAGE, "--ttl"),
    ("kv put k v --ttl nan --node DEAD", USAGE, "--ttl"),
    ("bench every --node DEAD", USAGE, "every"),
    ("bench --seconds nan --node DEAD", USAGE, "--seconds"),
    ("check-config /no/such", USAGE, "/no/such"),
    ("config --config /no/such", USAGE, "/no/such"),
    ("init --nodes 9", USAGE, "--nodes"),
    ("init --data /proc/none", REFUSED, "/proc/none"),
]


@pytest.mark.parametrize("case", WRONG_USAGE, ids=lambda case: case[0])
def test_wrong_usage_ends_with_2_and_creates_nothing(case):
    line, *parts = case
    assert_ended(run(*shlex.split(line)), USAGE, *parts)
    assert os.listdir() == []


@pytest.mark.parametrize("line, code, cause", FAILURES)
def test_with_json_a_failure_is_also_one_document_with_its_exit_code(line, code, cause):
    done = run(*line.replace("DEAD", unused_address()).split(), "--json")
    assert_ended(done, code, cause)
    found = json.loads(done.stdout)
    assert found["exit_code"] == code and found["error"] and cause in found["error"]


def test_a_search_of_the_map_without_a_match_ends_with_4():
    done = run("map", "no such words", "--json")
    assert done.returncode == CHECK_FAILED and json.loads(done.stdout)


def test_a_word_that_resembles_no_command_gets_no_suggestion():
    done = run("entirely-else")
    assert_ended(done, USAGE, "The subcommands are: init")
    assert "Did you mean" not in done.stderr


def test_an_unreachable_node_is_named_with_the_flag_that_chooses_another():
    address = unused_address()
    assert_ended(run("status", "--node", address), UNREACHABLE, address, "--node")


def test_user_hash_refuses_more_than_one_line():
    done = run("user", "hash", input="alpha\nbeta\n")
    assert (done.returncode, done.stdout) == (USAGE, "") and "one line" in done.stderr


def test_config_shows_the_source_of_each_setting_and_errors_name_their_line(workdir):
    file = workdir / "node.toml"
    file.write_text('pipeline-max = 7\nlog-format = "json"\n')
    assert_ended(run("check-config", file), DONE)
    shown = run("config", "--config", file, "--shards", 2, env={"ASTERIAS_PIPELINE_MAX": "8"})
    assert shown.returncode == DONE and set(shown.stdout.splitlines()) >= {
        "pipeline-max = 8  # ASTERIAS_PIPELINE_MAX",
        f'log-format = "json"  # {file}:2',
        "shards = 2  # --shards",
        "maxclients = 10000  # default",
    }
    no_files = 'tls-cert = "/none.crt"\ntls-key = "/none.key"\n'
    wrong = "resp-prot = 1\nshards = 0\nhttp-port = 7400\nhost = = 1\n"
    file.write_text(file.read_text() + wrong + no_files)
    errors = [
        f"{file}:3: there is no setting 'resp-prot'; did you mean resp-port (0 to 65535)?",
        f"{file}:4: shards takes 1 to 64, not '0'",
        f"{file}:5: http-port and --peer-port both take port 7400; change one of them",
        f"{file}:6: ",
    ]
    assert_ended(run("serve", "--config", file), USAGE, *errors)
    errors += [f"{file}:7: tls-cert /none.crt: No such file", f"{file}:8: tls-key /none.key: No "]
    assert_ended(run("check-config", file), USAGE, *errors)
    # check-config also refuses what only the start of a node would notice.
    for text, cause in ('host = "example.com"\n', "give a numeric one"), (no_files, "/none.crt"):
        file.write_text(text)
        assert_ended(run("check-config", file), USAGE, cause)


def test_the_environment_sets_settings_but_the_variables_of_kubernetes_and_docker_do_not():
    def config(**variables):
        return run("config", env={f"ASTERIAS_{name}": text for name, text in variables.items()})

    assert_ended(config(HOST=""), USAGE, "ASTERIAS_HOST", "empty")
    assert_ended(config(ENVY="1"), USAGE, "there is no such setting")
    shown = config(TLS_CERT="file:///c", TLS_KEY="k").stdout
    assert 'tls-cert = "file:///c"  # ASTERIAS_TLS_CERT' in shown
    # Kubernetes sets these for a service called asterias-http, and Docker for a linked container.
    assert_ended(config(HTTP_PORT="tcp://10.0.0.1:8080", PORT_53_UDP_PROTO="udp"), DONE)
    shown = config(NAME="/web/asterias", ENV_TZ="UTC", PORT="tcp://h").stdout
    assert 'name = ""  # default' in shown


def test_sim_runs_a_scenario_by_name_and_from_a_file_without_a_checkout(workdir):
    def hashes(scenario):
        done = run("sim", "--scenario", scenario, "--seeds", 2, "--hash")
        assert_ended(done, DONE)
        return [line for line in done.stdout.splitlines() if line.startswith("seed ")]

    (workdir / "mine.txt").write_text(run("sim", "--scenario", "crash", "--show").stdout)
    by_name = hashes("crash")
    assert len(by_name) == 2 and hashes("mine.txt") == by_name
