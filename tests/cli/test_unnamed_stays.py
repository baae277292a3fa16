"""What a command does not name stays. Each command of `asterias help --json` that changes a stored
object is repeated with each of its options, on an object whose fields all have chosen values.

A new command needs a row in WALKS, or in one of the lists above it. A new option of a command in
WALKS needs a sample there."""
import base64
import concurrent.futures
import dataclasses
import itertools
import json
import shlex
import socket

import pytest
from _cli import CHECK_FAILED, DONE, REFUSED, USAGE, asterias, command_tree, finished, told
from _cluster import HOST
from _resp import Error
from _tap import PATIENCE
from _tls import certificate

pytestmark = [pytest.mark.long, pytest.mark.together, pytest.mark.cluster(nodes=1)]

# Options that say how a command runs, and describe no field.
MANNER = set(
    """--help --json --node --node-address --user --password-file --profile --tls --tls-ca
    --tls-cert --tls-key --tls-name --tls-no-verify --dry-run --no-wait --force""".split()
)

NOT_SAMPLED = {
    "it only reads": """
        config, config list, check-config, upgrade, secure status, user hash, user list,
        user temporary-keys, profile show, profile authority, profile password, audit, app list,
        fault list, status, why, top, transaction list, client list, node list, keyspace list,
        keyspace describe, replica list, site, site status, may-stop, backup list, backup verify,
        backup status, backup drill, export, kv get, kv scan, kv watch, file get, file ls,
        file bucket list, sql list, sql shell, storage status, placement list, queue list,
        queue describe, queue peek, queue connections, queue holders, queue vhost list,
        queue exchange list, queue exchange bindings, queue policy list, topic list,
        topic describe, topic groups, mqtt list, mqtt describe, mqtt retained, mqtt bridge list,
        lock list, lock describe, flow check, flow wait, flow show, flow list, etcd status,
        zookeeper status, zookeeper show, zookeeper sessions, service list, service find,
        service watch, service stats, route list, route show, route export, certificate list, ps,
        logs, cron list, peers list, peers sample, peers neighbours, peers metrics, peers key list,
        peers find, peers sum, peers avg, peers max, peers spool, peers get, help, map,
        completion""",
    "it deletes the object that it names": """
        config unset, user remove, app delete, app retire, keyspace drop, site remove, kv del,
        file rm, file policy, file bucket drop, sql drop, placement clear, queue delete,
        queue vhost delete, queue exchange delete, queue exchange unbind, queue policy delete,
        topic delete, topic forget, mqtt delete, mqtt unfeed, mqtt bridge remove, flow delete,
        service deregister, service unlink, route remove, certificate remove,
        certificate acme remove, kill, cron remove, backup prune, secure revoke, spark down""",
    "it refuses a name that is in use, or leaves that object as it is": """
        init, profile save, user add, app create, keyspace create, file bucket create, sql create,
        queue vhost create, queue exchange create, queue exchange bind, flow start, flow run, run,
        cron add, spark up, spark submit, user token, secure token""",
    "its object has one field, which the command names": """
        config set, node move, service link, service breaker, service drain, mqtt feed,
        user hand-over, peers tag, peers set, fault cut, fault delay, fault throttle, fault clock,
        fault slow-disk""",
    "it moves data, messages or positions, and has no settings": """
        kv put, file put, file mv, file restore, queue put, queue take, queue ack, queue nack,
        queue extend, queue purge, queue retry, queue exchange publish, topic append, topic read,
        topic reset, topic trim, call, mapreduce, bench, peers event, peers send, peers skip,
        peers put, share, fetch, backup, backup now, sql backup, sql import""",
    "it runs a process or an operation, whose options are not stored": """
        serve, dev, demo, agent, lab, sim, compose, lock run, elect run, service run, lock revoke,
        lock reset, flow signal, flow cancel, flow retry, flow skip, queue disconnect, verify,
        verify start, verify cancel, upgrade finalize, secure, secure authority, recover,
        node drain, node remove, node cancel, replica add, replica remove, replica replace,
        replica transfer, site promote, site cancel, site follow, fault freeze, fault kill,
        fault fill-disk, fault heal, user end-sessions, peers key new, sql restart, sql upgrade,
        sql switchover, sql password""",
    "it returns whole objects to a state that the operator names": """
        restore, sql restore, user reset""",
    "it takes a file of many objects, and has tests of its own": """
        apply, route apply, import, user import""",
    "no command prints its fields, or it needs PostgreSQL; it has tests of its own": """
        site invite, site set, sql set, sql outbox""",
}


@dataclasses.dataclass
class Walk:
    """In each text, NAME stands for a new name, and DIR for the folder of `files`."""

    setup: list[str]  # makes the object, with a value other than the default in each field
    read: str  # prints the object, or a list that has it
    arguments: str  # those that the command always needs; alone, they change nothing
    samples: dict[str, str]  # the options, and the fields that they change
    not_fields: str = ""  # further options that describe no field of an existing object
    drifting: str = ""  # fields that change by themselves


KEYSPACE = "keyspace describe NAME"
BUCKET = [
    "file bucket create NAME",
    "file bucket set NAME --versioning enabled",
    "storage set NAME log",
    "file notify NAME/in/ --queue first",
    "file notify NAME/in/ --queue second",
    "file public NAME/site/",
]
OF_BUCKET = "file bucket list; file policy NAME; storage status"
TOPIC = (
    "topic create NAME --partitions 2 --retention 90d --retention-bytes 5GiB "
    "--set cleanup.policy=compact,delete --set max.message.bytes=5000"
)
TOPIC_SAMPLES = {
    "--partitions 3": "partitions",
    "--set max.message.bytes=6000": "max.message.bytes",
    "--retention 80d": "retention.ms",
    "--retention-bytes 6GiB": "retention.bytes",
    "--compact": "cleanup.policy",
}
CERTIFICATE = [
    "certificate acme set https://127.0.0.1:1/directory --accept-terms",
    "certificate add NAME DIR/one.crt DIR/one.key",
    "certificate order NAME --hosts a.example,b.example",
]
ORDERING = "next_attempt_ms failures trouble account"
USER = [
    "user add NAME --role writer --keys shop:* --rules +slowlog --subject /CN=NAME "
    "--connections-max 7 --commands-per-second 900"
]
APP = [
    "app create NAME --quota 1GiB --names bucket:NAME-media --script-timeout 2s --host a.example",
    "user set NAME --rules=-function --connections-max 7",
    "app redis NAME --db 1 --mode lazy --lag-max 50ms --bytes-max 9MiB --policy volatile-lru",
]

WALKS = {
    "keyspace set": Walk(
        [
            "keyspace create NAME --mode async --copies 1 --lag-max 50ms --consistency age=2s",
            "keyspace set NAME --bytes-max 9MiB --policy volatile-lru --history 48h "
            "--history-bytes 9MiB",
        ],
        KEYSPACE,
        "NAME",
        {
            "--partitions auto": "partitions_auto",
            "--copies auto": "copies_chosen",
            "--bytes-max 10MiB": "bytes_max",
            "--bytes-max 0": "bytes_max evict policy",
            "--evict": "",
            "--no-evict": "evict policy",
            "--policy volatile-ttl": "policy",
            "--history on": "",
            "--history 72h": "history_ms",
            "--history-bytes 10MiB": "history_bytes",
            "--mode lazy": "mode",
            "--mode async": "",
            "--consistency lag=5": "consistency",
            "--lag-max 60ms": "lag_max_ms",
            "--conflicts latest": "",
            "--unsynced-max 0": "",
            "--without none": "",
        },
        not_fields="--timeout",
        drifting="now usage generation era in_a_partition",
    ),
    "placement set": Walk(
        [
            "placement set NAME --home eu --second-home us --survive region "
            "--regions eu,us,asia,uk --tags ssd --force"
        ],
        "placement list",
        "NAME --force",
        {
            "--home asia": "home",
            "--second-home uk": "second_home",
            "--survive zone --unset second-home": "survive second_home",
            "--regions eu,us,asia": "regions",
            "--tags nvme": "tags",
            "--unset tags": "tags",
        },
        drifting="what next met regions.copies round_trips",
    ),
    "backup schedule": Walk(
        [
            "backup schedule DIR/NAME --every 9h --keep 90d --unencrypted",
            "backup schedule DIR/NAME-2 --unencrypted",
        ],
        "backup status",
        "",
        {
            "--every 8h": "every_ms",
            "--keep 80d": "keep_ms",
            "DIR/NAME-3 --unencrypted": "store",
            "DIR/NAME-3 --passphrase-file DIR/secret": "store encrypted",
            "--off; backup schedule DIR/NAME --unencrypted": "store",
        },
        drifting="now_ms shipper timeline restorable gaps inexact backups running_bytes next_ms "
        "request fulfilled delay findings exit_code",
    ),
    "file notify": Walk(
        BUCKET,
        OF_BUCKET,
        "NAME/in/",
        {
            "--queue first": "",
            "--queue third": "+arrivals",
            "--off --queue second": "-arrivals",
        },
    ),
    "file public": Walk(
        BUCKET, OF_BUCKET, "", {"NAME/more/": "+Statement", "NAME/site/ --off": "policy"}
    ),
    "file bucket set": Walk(BUCKET, OF_BUCKET, "NAME", {"--versioning suspended": "versioning"}),
    "storage set": Walk(BUCKET, OF_BUCKET, "NAME", {"copies": "code"}),
    "queue create": Walk(
        [
            "queue create NAME --lease 1min --backoff 2s --backoff-max 9s --attempts 4 "
            "--dead-letter-queue lost --max-length 9 --max-bytes 1MiB --overflow drop-head "
            "--max-age 1h --dedup-window 1h --arguments '{\"x-max-priority\": 4}'"
        ],
        "queue describe NAME",
        "NAME",
        {
            "--lease 2min": "lease_ms",
            "--backoff 3s": "backoff_ms",
            "--backoff-max 8s": "backoff_max_ms",
            "--attempts 5": "attempts",
            "--dead-letter-queue other": "dead_letter_queue",
            "--max-length 0": "max_length",
            "--max-bytes 2MiB": "max_bytes",
            "--overflow reject-publish": "overflow",
            "--max-age 2h": "max_age_ms",
            "--dedup-window 2h": "dedup_window_ms",
            "--arguments '{\"x-max-priority\": 4}'": "",
        },
    ),
    "queue policy set": Walk(
        ["queue policy set NAME ^NAME '{\"max-length\": 9}' --apply-to queues --priority 5"],
        "queue policy list",
        "NAME ^NAME '{\"max-length\": 9}'",
        {"--apply-to all": "apply_to", "--priority 0": "priority", "--operator": ""},
    ),
    "topic alter": Walk(
        [TOPIC],
        "topic describe NAME",
        "NAME",
        TOPIC_SAMPLES | {"--unset max.message.bytes": "max.message.bytes own_settings"},
        drifting="logs",
    ),
    "topic create": Walk(
        [TOPIC],
        "topic describe NAME",
        "NAME",
        dict.fromkeys([*TOPIC_SAMPLES, "--from-keyspace default"], "!"),
    ),
    "mqtt bridge add": Walk(
        [
            "mqtt bridge add NAME 127.0.0.1:1 --topics 'a/# out 1' --client-id NAME "
            "--remote-user ann --remote-ca DIR/one.crt"
        ],
        "mqtt bridge list",
        "NAME",
        {
            "127.0.0.1:2": "addresses",
            "--topics 'a/# out 1'": "",
            "--config DIR/NAME.conf": "addresses",
            "--protocol 3.1.1": "",
            "--client-id NAME": "",
            "--remote-user bob": "",
            "--remote-tls": "",
            "--remote-ca DIR/two.crt": "",
            "--remote-cert DIR/one.crt --remote-key DIR/one.key": "",
            "--unset remote-ca": "",
            "--unset remote-tls": "tls",
        },
        drifting="serial node trouble",
    ),
    "service register": Walk(
        [
            "service register NAME 127.0.0.1:1 --id NAME --ttl 1h --weight 5 --attribute zone=a "
            "--attribute mem=8 --http /health --check-port 2 --every 9s --timeout 3s --failures 4 "
            "--tag blue"
        ],
        "service find NAME --all",
        "NAME 127.0.0.1:1 --id NAME",
        {
            "--ttl 2h": "ttl_ms",
            "--weight 6": "weight",
            "--attribute zone=b": "zone",
            "--tcp": "kind path",
            "--http /ready": "path",
            "--check-port 3": "check.port",
            "--every 8s": "every_ms",
            "--timeout 4s": "timeout_ms",
            "--failures 5": "failures",
            "--tag green": "tags",
            "--unset check": "check",
            "--unset ttl": "ttl_ms",
        },
        not_fields="--id",
        drifting="health reason",
    ),
    "service policy": Walk(
        ["service policy NAME --set retries=1 --set tls=true --set breaker.pause=9s"],
        "service policy NAME",
        "NAME",
        {"--set breaker.window=9s": "window", "--unset retries": "retries"},
        not_fields="--remove",
    ),
    "service deliver": Walk(
        [
            "service deliver NAME --service a --queue NAME --prefix a: --path /a --timeout 9s "
            "--concurrency 2"
        ],
        "service deliver NAME",
        "NAME",
        {
            "--service b": "service",
            "--queue NAME-2": "queue",
            "--topic t --unset queue --unset feed": "topic queue feed",
            "--prefix b:": "prefix",
            "--path /b": "path",
            "--timeout 8s": "timeout",
            "--concurrency 3": "concurrency",
            "--set method=PUT": "method",
        },
        not_fields="--remove",
    ),
    "route add": Walk(
        [
            "route add NAME --service a --host NAME.example --path /a --listener inner --login "
            "--strip-path --buffer-requests --cache 9s --set tls=true"
        ],
        "route show NAME",
        "NAME",
        {
            "--service b": "service",
            "--host b.example": "host",
            "--path /b": "path",
            "--port 5432": "!",
            "--listener outer": "listeners",
            "--strip-path": "",
            "--login": "",
            "--buffer-requests": "",
            "--cache 8s": "cache",
            "--set cache-stale=1s": "cache-stale",
            "--unset login": "login",
        },
    ),
    "certificate add": Walk(
        CERTIFICATE,
        "certificate list",
        "NAME DIR/one.crt DIR/one.key",
        {"--unset acme": "acme"},
        drifting=ORDERING,
    ),
    "certificate order": Walk(
        CERTIFICATE,
        "certificate list",
        "NAME",
        {"--hosts c.example": "acme.hosts"},
        drifting=ORDERING,
    ),
    "certificate renew": Walk(CERTIFICATE, "certificate list", "NAME", {}, drifting=ORDERING),
    "certificate acme set": Walk(
        [
            "certificate acme set https://127.0.0.1:1/directory --accept-terms "
            "--email a@shop.example --eab-id one --directory-ca DIR/one.crt"
        ],
        "certificate list",
        "https://127.0.0.1:1/directory --accept-terms",
        {
            "--email b@shop.example": "email",
            "--directory-ca DIR/two.crt": "",
            "--eab-id two": "eab_id",
            "--unset eab-id": "eab_id",
        },
        not_fields="--accept-terms",
        drifting="certificates",
    ),
    "user set": Walk(
        USER,
        "user list",
        "NAME",
        {
            "--role reader": "=roles reader~shop:*",
            "--keys cart:*": "!",
            "--rules +latency": "rules",
            "--subject /CN=NAME-2": "subjects",
            "--connections-max 8": "connections_max",
            "--commands-per-second 800": "commands_per_second",
            "--new-password": "",
            "--login": "",
            "--no-login": "enabled",
        },
    ),
    "user key": Walk(
        [*USER, "user key NAME --id NAME-key --expires 1d"],
        "user list",
        "NAME",
        {
            "": "tokens",
            "--id NAME-key": "",
            "--id NAME-key --expires 2d": "expires",
            "--revoke NAME-key": "tokens",
        },
        drifting="created",
    ),
    "user role": Walk(
        ["user role NAME --rules '+get ~a:*'"],
        "user list",
        "NAME",
        {"--rules '+get ~b:*'": "rules"},
        not_fields="--remove",
    ),
    "user quota": Walk(
        ["user quota NAME --producer-byte-rate 5000 --consumer-byte-rate 6000"],
        "user list",
        "NAME",
        {
            "--producer-byte-rate 5000": "",
            "--consumer-byte-rate 6000": "",
            "--client-id c --producer-byte-rate 1": "+quotas",
        },
    ),
    "app set": Walk(
        APP,
        "app list NAME; user list",
        "NAME",
        {
            "--quota 2GiB": "quota rules",
            "--names bucket:NAME-other": "names claims rules",
            "--add-names bucket:NAME-other": "+names claims parts rules",
            "--script-timeout 3s": "script_timeout_ms rules",
            "--paused": "enabled",
            "--no-paused": "",
            "--host b.example": "host rules",
            "--sql": "sql parts rules",
            "--no-sql": "",
            "--upgrade": "",
        },
        not_fields="--adopt",
    ),
    "app password": Walk(
        APP,
        "app list NAME; user list",
        "NAME",
        {"--overlap": "passwords", "--host b.example": "host rules"},
        not_fields="--sql --sql-in",
        drifting="tokens",
    ),
    "app redis": Walk(
        APP,
        "app list NAME",
        "NAME --db 1",
        {
            "--mode lazy": "",
            "--lag-max 60ms": "lag_max_ms",
            "--bytes-max 10MiB": "bytes_max",
            "--policy volatile-ttl": "policy",
        },
        not_fields="--db",
    ),
}
NUMBERS = itertools.count()


def names_in(text):
    return [" ".join(name.split()) for name in text.split(",")]


def test_each_command_and_each_option_of_a_changing_one_is_sampled_or_has_a_reason():
    commands = {
        " ".join(one["path"]): {option["names"][0] for option in one["options"]}
        for one in command_tree()["commands"]
        if one["path"] and (one["leaf"] or len(one["options"]) > 1)
    }
    others = [name for text in NOT_SAMPLED.values() for name in names_in(text)]
    assert sorted([*WALKS, *others]) == sorted(commands)
    for command, walk in WALKS.items():
        known = " ".join([*walk.samples, walk.not_fields]).replace("=", " ").replace(";", " ")
        options = {name for name in commands[command] if name.startswith("-")}
        assert options - MANNER - set(known.split()) == set(), command


@pytest.fixture(scope="module")
def files(tmp_path_factory):
    folder = tmp_path_factory.mktemp("files")
    for name in ("one", "two"):
        certificate(folder / name, name, valid_for="DNS:a.example")
    (folder / "secret").write_text("c2VjcmV0LXNlY3JldA\n")
    return folder


@pytest.fixture(scope="module")
def node(shared_cluster, files):
    node = shared_cluster.nodes[0]
    asterias(node, "user", "add", "root", "--role", "admin", stdin=(files / "secret").read_bytes())
    node.login_options = ["--user", "root", "--password-file", files / "secret"]
    return node


def fields_of(value, name, path=""):
    """Yields each field with its path. Of a list of objects with names, only `name` counts."""
    if isinstance(value, dict):
        for key, member in value.items():
            yield from fields_of(member, name, f"{path}.{key}")
    elif value and isinstance(value, list) and all(isinstance(one, dict) for one in value):
        if "name" in value[0] or len(value) == 1:
            for one in value:
                if name in one.get("name", name).split(":"):
                    yield from fields_of(one, name, path)
        else:
            yield path + ".", value
    else:
        yield path + ".", value


def items_of(fields, word):
    """Returns the items of the list `word`, which fields_of() has taken apart if there is one."""
    found = {path: value for path, value in fields.items() if f".{word}." in path}
    if len(found) == 1:
        return next(iter(found.values()))
    return [{path.split(".")[-2]: value for path, value in found.items()}]


def samples():
    for command, walk in WALKS.items():
        for options, changed in ({"": "!"} | walk.samples).items():
            title = f"{command} {options}".strip()
            if options or walk.arguments:
                yield pytest.param(command, options, changed, id=title)


@pytest.mark.parametrize("command, options, changed", samples())
def test_a_command_changes_only_what_it_names(node, files, command, options, changed):
    """A field with + gains an item, one with - loses one, and one with = gets the next word.
    With !, the command may refuse."""
    walk, name = WALKS[command], f"thing-{next(NUMBERS)}"
    (files / f"{name}.conf").write_text(f"connection {name}\naddress 127.0.0.1:3\n")

    def run(text, *codes):
        for line in text.replace("NAME", name).replace("DIR", str(files)).split(";"):
            done = finished(node, *shlex.split(line), "--json", stdin=b"b3RoZXItc2VjcmV0\n")
            assert done.returncode in (DONE, *codes), done
            yield json.loads(done.stdout)

    def read():
        fields = dict(fields_of(dict(enumerate(run(walk.read, CHECK_FAILED))), name))
        drifting = [*walk.drifting.split(), "census", "disks", "counted", "current", "converting"]
        return {path: value for path, value in fields.items() if not is_named(path, drifting)}

    def is_named(path, words):
        return any(f".{word.lstrip('+-=')}." in path for word in words)

    for line in walk.setup:
        list(run(line))
    before, refusals = read(), [USAGE, CHECK_FAILED, REFUSED] if changed == "!" else []
    list(run(f"{command} {walk.arguments} {options}", *refusals))
    after, words = read(), changed.strip("!").split()
    if changed.startswith("="):
        assert items_of(after, words[0][1:]) == [words.pop()]
    differing = {path for path in before | after if before.get(path) != after.get(path)}
    resets = {path: (before.get(path), after.get(path)) for path in differing}
    assert {path: pair for path, pair in resets.items() if not is_named(path, words)} == {}
    for word in words:
        assert any(is_named(path, [word]) for path in differing), word
        if word[0] in "+-":
            few, many = (items_of(one, word[1:]) for one in (before, after))
            few, many = (few, many) if word[0] == "+" else (many, few)
            assert len(many) == len(few) + 1 and all(one in many for one in few)


def test_concurrent_changes_of_one_object_lose_nothing(node):
    headers = [f"X-{number}" for number in range(12)]
    asterias(node, "route", "add", "busy", "--service", "a")
    asterias(node, "file", "bucket", "create", "busy")
    lines = [("route", "add", "busy", f"--set=request-headers.set.{one}=a") for one in headers]
    lines += [("file", "public", f"busy/{one}/") for one in headers]
    with concurrent.futures.ThreadPoolExecutor(len(lines)) as pool:
        list(pool.map(lambda words: asterias(node, *words), lines))
    route = told(node, "route", "show", "busy")["route"]["busy"]
    assert set(route["request-headers"]["set"]) == set(headers)
    assert len(told(node, "file", "policy", "busy")["policy"]["Statement"]) == len(headers)


def test_a_rule_of_a_program_or_a_file_keeps_the_members_that_it_lacks(node, files):
    def stored():
        return told(node, "route", "show", "staff")["route"]["staff"]

    first = {"service": "blue", "login": True, "strip_path": True}
    with node.resp_client() as client:
        client.call("AUTH", "root", (files / "secret").read_text().strip())
        for rule in first, {"service": "green", "strip-path": None}:
            client.call("PROXY.SET", "route", "staff", json.dumps(rule))
        assert stored() == {"service": "green", "login": True}
        with pytest.raises(Error, match="^CONFLICT"):
            client.call("PROXY.SET", "route", "staff", json.dumps(first | {"replaces": first}))
    text = b"route.staff.service = 'red'"
    for command in ["apply"], ["route", "apply"]:
        asterias(node, *command, "-", stdin=text)
        assert stored() == {"service": "red", "login": True}
    asterias(node, "route", "apply", "-", "--prune", stdin=text)
    assert stored() == {"service": "red"}


def test_a_bridge_keeps_its_login_and_protocol_at_a_new_address(node):
    def connect_packet(*words, **keywords):
        with socket.create_server((HOST, 0)) as broker:
            broker.settimeout(PATIENCE)
            address = "%s:%d" % broker.getsockname()
            asterias(node, "mqtt", "bridge", "add", "moved", address, *words, **keywords)
            with broker.accept()[0] as link:
                return link.recv(1000)

    topics = "--topics", "a/# out 1"
    first = connect_packet(*topics, "--protocol=3.1.1", "--remote-user=ann", stdin=b"hush\n")
    assert b"hush" in first and connect_packet(*topics) == first
    assert b"hush" not in connect_packet("--unset", "remote-user")


def test_a_second_invitation_keeps_the_address_of_the_first(start_cluster):
    node = start_cluster(nodes=1).nodes[0]
    asterias(node, "site", "invite", "--address", "site.example:8080")
    token = told(node, "site", "invite")["token"]
    # The bytes of the address appear in one of three spellings.
    spellings = [base64.b64encode(b"site.example:8080"[skip:][:12]).decode() for skip in range(3)]
    assert any(one in token for one in spellings)


def test_a_first_goal_keeps_the_confinement_of_all_keyspaces(start_cluster):
    node = start_cluster(nodes=1).nodes[0]
    asterias(node, "placement", "set", "--regions", "eu,uk", "--force")
    goal = ["placement", "set", "cart", "--home", "eu", "--force"]
    assert "--regions eu,uk" in told(node, *goal)["goal"]
    assert "--regions" not in told(node, *goal, "--unset", "regions")["goal"]
