"""asterias apply plans against the final state, and claims only what it has compared."""
import json
import random
import shutil

import pytest
from _cli import CHECK_FAILED, DONE, REFUSED, USAGE, assert_contains, asterias, finished, told
from _cluster import Cluster
from _kafka import Wire
from _s3 import client
from _tap import PATIENCE, poll
from kafka.protocol.admin import AlterConfigsRequest

pytestmark = pytest.mark.cluster(nodes=1)

MATCHES = "The cluster already matches the file.\n"
ROOT = "user.root = { roles = ['admin'], password = 'hush-root' }\n"
NAMED = "apply.name = 'shop'\n"
UNDO = "apply.withdrawn = 'undo'\n"


@pytest.fixture
def apply(node, tmp_path, monkeypatch):
    """Applies a text together with the administrator, and returns what the command has printed."""
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    (tmp_path / "root").write_text("hush-root")

    def run(text, *words, name="f.toml", **keywords):
        (tmp_path / name).write_text(ROOT + text)
        return asterias(node, "apply", tmp_path / name, *words, **keywords)

    run("")
    node.login_options = ["--user", "root", "--password-file", tmp_path / "root"]
    return run


def exported(node):
    return told(node, "apply", "--export")


def test_further_rights_of_an_application_are_drift(node, apply):
    text = "app.shop = { password = 'hush-shop-hush', names = ['vhost:/', 'vhost:orders'] }\n"
    apply(text)
    assert apply(text, "--drift") == MATCHES
    apply(other := "app.blog.password = 'hush-blog-hush'\n")
    asterias(node, "user", "set", "shop", "--role", "admin", "--keys", "*")
    asterias(node, "user", "set", "blog", "--rules", "(~shop/* +@file)")
    apply(text + other, "--drift", code=CHECK_FAILED)
    said = apply(text + other, "--dry-run")
    assert_contains(said, "app.shop has further rights", "app.blog has further rights")


def test_an_export_has_the_limits_of_an_application(node, apply, start_cluster):
    apply("app.shop = {}\napp.blog = {}\napp.old = {}")
    asterias(node, "user", "set", "shop", "--rules=-@scripting notify=Ex")
    asterias(node, "user", "set", "blog", "--rules=-config|get")
    asterias(node, "app", "set", "old", "--paused")
    text = asterias(node, "apply", "--export").replace("[user.root]\nroles = [\"admin\"]", "")
    assert 'commands = "-@scripting"' in text
    other = start_cluster(nodes=1).nodes[0]
    asterias(other, "apply", "-", stdin=(ROOT + text).encode())
    other.login_options = node.login_options

    def limits(one):
        users = told(one, "user", "list")["users"]
        return {user["name"]: (user["enabled"], user["rules"]) for user in users}

    assert limits(other) == limits(node)


def test_an_export_fails_with_the_names_of_what_it_lacks(node, apply):
    policy = "policy.p = { pattern = 'q', definition.max-length = 5 }"
    apply(f"app.shop = {{}}\nqueue.q.max-length = 3\n{policy}")
    assert exported(node)["queue"]["q"]["max-length"] == 3
    lines = {
        "config set replace-after 1h": "setting replace-after",
        "service register web 127.0.0.1:1": "service web",
        "service link www web": "link www",
        "service breaker web open": "breaker of web",
        "mqtt feed heat home/# --queue q": "feed heat",
        "mqtt bridge add old 127.0.0.1:1 --topics a": "bridge old",
        "certificate acme set https://127.0.0.1:1/dir --accept-terms": "ACME account",
        "certificate order shop.example": "certificate shop.example",
        "keyspace create near --on 1": "--on of the keyspace near",
        "keyspace set @queues --bytes-max 1GiB": "--bytes-max of the keyspace @queues",
        "user set shop --rules mqtt-deny=secret/#": "rules or the subjects of app.shop",
    }
    for line in lines:
        asterias(node, *line.split())
    assert_contains(asterias(node, "apply", "--export", code=CHECK_FAILED), *lines.values())


def test_a_user_of_redis_gets_other_data_only_by_name(node, apply):
    user = "user.cache.password = 'hush-cache'\nuser.cache.rules = '%s'"
    apply(user % "~* +@all data=redis")
    apply(narrower := user % "~* +@read")
    assert "data=redis" in asterias(node, "user", "list") and apply(narrower) == MATCHES
    apply(user % "~* +@read data=all")
    assert "data=redis" not in asterias(node, "user", "list")


def test_an_export_has_the_own_overflow_and_names_an_auto_delete_exchange(node, apply):
    policy = "policy.p = { pattern = 'q', definition = { max-length = 5, overflow = 'drop-head' } }"
    apply(f"queue.q.overflow = 'reject-publish'\n{policy}")
    assert exported(node)["queue"]["q"]["overflow"] == "reject-publish"
    node.call("EXCHANGE.CREATE", "brief", "fanout", "AUTODELETE")
    node.call("EXCHANGE.BIND", "brief", "q", "")
    assert "exchange brief" in asterias(node, "apply", "--export", code=CHECK_FAILED)


def test_a_named_retention_becomes_the_own_setting_of_its_topic(node, apply):
    asterias(node, "topic", "create", "log")
    named = "topic.log.'retention.ms' = '7d'"
    assert apply(named) != MATCHES and apply(named) == MATCHES
    assert told(node, "topic", "describe", "log")["own_settings"] == "retention.ms"


def test_an_export_names_the_defaults_of_topics_and_queues(start_cluster):
    (node,) = start_cluster(nodes=1, kafka=True).nodes
    with Wire(node) as wire:
        default = AlterConfigsRequest[0]([(4, "", [("log.retention.ms", "-1")])], False)
        assert wire.ask(default).resources[0][0] == 0
    node.call("VHOST.CREATE", "mail")
    node.call("VHOST.SETMETA", "mail", '{"default_queue_type": "quorum"}')
    said = asterias(node, "apply", "--export", code=CHECK_FAILED)
    assert_contains(said, "log.retention.ms", "queue type of the virtual host mail")


def test_roles_and_rules_do_not_replace_each_other(node, apply):
    def ann():
        return exported(node)["user"]["ann"]

    apply("user.ann = { roles = ['reader'], rules = 'mqtt-deny=secret/#' }", name="first.toml")
    rules = ann()["rules"]
    assert "user.ann also has rules" in apply("user.ann.roles = ['writer']")
    assert ann() == {"roles": ["writer"], "rules": rules}
    apply("user.ann.rules = ''", name="third.toml")
    assert ann() == {"roles": ["writer"]}


def test_withdrawn_lines_are_named_until_the_file_undoes_or_keeps_them(node, apply, tmp_path):
    rest = NAMED + "queue.audit = {}\nqueue.own = {}\nexchange.events.type = 'topic'\n"
    apply(
        rest + "user.intern.roles = ['admin']\nbucket.bills.public = ['*']\ntopic.old = {}\n"
        "topic.log.retention.ms = '90d'\nexchange.events.bindings = [{ queue = 'audit' }]\n"
    )
    asterias(node, "queue", "exchange", "bind", "events", "own", "kept")
    before = exported(node)
    rest += "user.intern = {}\nbucket.bills = {}\ntopic.log = {}\n"
    assert apply("", name="other.toml") == MATCHES
    for _ in range(2):
        said = apply(rest)
        assert_contains(said, 'roles = ["admin"]', 'public = ["*"]', '"audit"', "topic.old")
        assert "matches" not in said and "kept" not in said and exported(node) == before
    assert not told(node, "apply", tmp_path / "f.toml", "--drift", code=CHECK_FAILED)["matches"]

    assert_contains(apply(rest + UNDO), "Made 3 changes", "retention.ms", "topic.old")
    after = exported(node)
    assert after["user"]["intern"] == after["bucket"]["bills"] == {}
    assert after["exchange"]["events"]["bindings"] == [{"queue": "own", "key": "kept"}]
    assert after["topic"] == before["topic"]

    # A line that was undone no longer belongs to the file.
    asterias(node, "file", "public", "bills/")
    assert "bills" not in apply(rest + UNDO)
    assert apply(rest + "apply.withdrawn = 'keep'") == MATCHES
    assert apply(rest, "--drift") == MATCHES
    apply(rest + "topic.new = {}", "--drift", code=CHECK_FAILED)
    assert "new" not in exported(node)["topic"]


def test_a_line_that_has_moved_to_another_file_is_not_undone(node, apply):
    apply(NAMED + "queue.q.max-length = 5")
    apply("queue.q.max-length = 5", name="other.toml")
    assert apply("queue.q = {}\n" + NAMED + UNDO) == MATCHES


def test_only_lines_that_were_applied_under_a_name_are_undone(node, apply, tmp_path):
    (tmp_path / "other").mkdir()
    apply("queue.q.max-length = 5", name="other/f.toml")
    assert "add a name" in apply("queue.q = {}\n" + UNDO, "--check", code=USAGE)
    assert apply("") == MATCHES
    (tmp_path / "other/f.toml").unlink()  # it has moved
    text = "apply.name = 'f.toml'\n" + UNDO + "queue.q = {}"
    for _ in range(2):
        assert_contains(apply(text), "withdrawn queue.q", "Nothing was changed")
    apply(NAMED + "queue.q.max-length = 5", name="other/f.toml")
    assert apply(text) == MATCHES
    assert "Made 1 change" in apply(NAMED + UNDO + "queue.q = {}", name="moved.toml")


@pytest.mark.parametrize("rest", ["", "user.default.login = false"])
def test_a_password_in_the_environment_does_not_stop_the_first_administrator(
    node, monkeypatch, rest
):
    monkeypatch.setenv("ASTERIAS_PASSWORD", "hush-root")
    text = f"{ROOT}user.ann = {{ access-key = 'ann', secret-key = 'hush-ann-key' }}\n{rest}"
    assert "matches" in asterias(node, "apply", "-", stdin=text.encode())
    assert asterias(node, "apply", "-", stdin=text.encode()) == MATCHES


def test_a_password_of_the_user_default_is_preferred_to_the_file(node, apply, monkeypatch):
    apply("user.default = { roles = ['admin'], password = 'hush-default' }")
    node.login_options = []
    monkeypatch.setenv("ASTERIAS_PASSWORD", "hush-default")
    text = ROOT.replace("hush-root", "hush-next").encode()
    assert "Made 1 change" in asterias(node, "apply", "-", stdin=text)


@pytest.mark.cluster(nodes=1, s3=True)
def test_settings_outside_the_file_are_obstacles_and_are_named_by_an_export(node):
    def run(text, *words, **keywords):
        return asterias(node, "apply", "-", *words, stdin=text.encode(), **keywords)

    s3 = client(node)
    s3.create_bucket(Bucket="plain")
    run("bucket.site.lifecycle = [{ Status = 'Enabled', DelMarkerExpiration.Days = 1 }]")
    run("queue.q = {}")
    assert finished(node, "apply", "--export").stderr == b""
    s3.put_bucket_acl(Bucket="site", ACL="public-read")
    s3.put_bucket_tagging(Bucket="site", Tagging={"TagSet": [{"Key": "a", "Value": "b"}]})
    block = {"BlockPublicPolicy": True}
    s3.put_public_access_block(Bucket="site", PublicAccessBlockConfiguration=block)
    asterias(node, "file", "notify", "site/in/", "--queue", "q")
    node.call("POLICY.SET", "cap", ".", '{"max-length": 9}', "OPERATOR")

    allow = "Effect = 'Allow', Principal = '*', Action = 's3:*', Resource = 'arn:aws:s3:::site/*'"
    for line, reason in {
        "public = '*'": "BlockPublicPolicy",
        f"policy.Statement = {{ {allow} }}": "BlockPublicPolicy",
    }.items():
        assert reason in run(f"bucket.site.{line}", "--dry-run", code=REFUSED)
    run("bucket.plain.public = '*'\nbucket.site = { lock = true, public = [] }")

    said = asterias(node, "apply", "--export", code=CHECK_FAILED)
    assert_contains(said, "ACL of site", "tags of site", "block of site", "NOTIFY rules of site")
    assert "operator policies" in said and "plain" not in said


def test_a_passphrase_is_compared_or_is_said_not_to_be(node, apply, tmp_path):
    store = tmp_path / "store"
    backup = f"backup = {{ store = '{store}', keep = '30d', passphrase.file = 'pass' }}"
    (tmp_path / "pass").write_text("the first one \n")
    assert "ends with a space" in apply(backup, code=REFUSED)
    (tmp_path / "pass").write_text("the first one\n")
    apply(backup)
    (tmp_path / "pass").write_text("another one\n")
    assert "name a new store" in apply(backup, code=REFUSED)
    shutil.move(store / "asterias-backups", tmp_path)
    said = apply(backup)
    assert "not compared: backup" in said and "matches" not in said


def test_a_stored_secret_with_a_trailing_space_still_matches(apply, tmp_path):
    apply("user.ann.password = 'hush-ann '")
    (tmp_path / "ann").write_text("hush-ann \n")
    assert apply("user.ann.password.file = 'ann'") == MATCHES


def test_a_deletion_takes_nothing_that_the_file_or_an_application_needs(node, apply):
    shop = "app.shop.names = ['bucket:media', 'topic:orders', 'service:web']\n"
    kept = "bucket.media = {}\ntopic.orders = {}\nrole.spy.rules = '+@read ~shop.*'\n"
    kept += "route.front.service = 'web'\n"
    apply(shop + kept)
    before = exported(node)
    refusal = apply(kept, "--delete=app.shop", code=REFUSED)
    assert_contains(refusal, "[bucket.media]", "[topic.orders]", "[route.front]", "role spy")
    refusal = apply("", "--delete=bucket.shop", "--delete=vhost.shop", code=REFUSED)
    assert refusal.count("belongs to app.shop") == 2
    refusal = apply("", "--delete=topic.orders", "--delete=topic.order", code=CHECK_FAILED)
    assert "topic.order: it does not exist" in refusal
    assert exported(node) == before
    for _ in range(2):
        apply("app.shop.names = []", "--delete=bucket.media")
    assert "media" not in exported(node)["bucket"]


def test_two_applications_can_swap_names_but_not_share_them(node, apply):
    text = "app.one.names = 'bucket:{}'\napp.two.names = 'bucket:{}'\n"
    assert "overlaps" in apply(text.format("left", "left"), "--dry-run", code=REFUSED)
    apply(text.format("left", "right"))
    assert "adopt" in apply(text.format("right", "left"), "--dry-run", code=REFUSED)
    apply(text.format("right", "left") + "app.one.adopt = true\napp.two.adopt = true")
    assert exported(node)["app"] == {
        "one": {"names": ["bucket:right"]},
        "two": {"names": ["bucket:left"]},
    }


def test_a_dry_run_finds_what_a_new_keyspace_lacks(node, apply):
    asterias(node, "kv", "put", "used:key", "1")
    text = "keyspace.used = {}\nkeyspace.cache.evict = true\ntopic.t.from-keyspace = 'default'"
    refusal = apply(text, "--dry-run", code=REFUSED)
    assert_contains(refusal, "move = true", "without a limit", "needs a history")


@pytest.mark.cluster(nodes=1, options=["--region", "eu"])
def test_a_dry_run_checks_the_other_tables_against_the_goals_of_the_file(node, apply):
    poll(lambda: told(node, "node", "list")["nodes"][0]["region"], PATIENCE, "the region")
    apply("bucket.old = {}")
    shop, forced = "placement.'app:shop'.regions = 'eu'\n", "= { tags = 'ssd', force = true }\n"
    source = "placement.cart.regions = 'eu'\nkeyspace.cart.history = '1h'\n"
    for text, reason in {
        f"placement.cart {forced}keyspace.cart = {{}}": "would miss its goal --tags ssd",
        f"placement.'app:shop' {forced}app.shop = {{}}": "cannot be met for app:shop",
        "placement.default.regions = 'eu'\nkeyspace.cart.move = true": "default is confined",
        source + "topic.'shop.log'.from-keyspace = 'cart'": "@topics may lie elsewhere",
        shop + "app.shop.names = 'bucket:media'": "it is confined",
        "placement.'app:old'.home = 'eu'\napp.old.adopt = true": "bucket.old exists",
    }.items():
        assert reason in apply(text, "--dry-run", code=REFUSED)
    apply(shop + source + "app.shop = {}\ntopic.'shop.log'.from-keyspace = 'cart'")
    assert "with its confinement" in apply("", "--delete=placement.cart", "--dry-run")
    apply("placement.'app:own'.home = 'eu'\napp.own = {}")
    stranded = f"placement.'app:own' {forced}topic.'own.log' = {{}}"
    assert "no node meets the goal of app:own" in apply(stranded, "--dry-run", code=REFUSED)
    apply(f"placement.late {forced}")
    assert "Made 2" in apply("placement.late = { tags = [], home = 'eu' }\nkeyspace.late = {}")


def test_public_keeps_the_other_statements_of_a_policy(node, apply):
    denial = {
        "Effect": "Deny",
        "Principal": "*",
        "Action": "s3:GetObject",
        "Resource": "arn:aws:s3:::site/private/*",
    }
    apply("bucket.site = {}")
    grant = denial | {"Effect": "Allow", "Principal": {"AWS": "arn:aws:iam:::user/ann"}}
    policy = json.dumps({"Statement": [denial, grant]})
    assert node.call("FILE.POLICY", "site", "SET", policy) == "OK"
    for patterns in (["*"], []):
        apply(f"bucket.site.public = {patterns}")
        assert apply(f"bucket.site.public = {patterns}") == MATCHES
        statements = json.loads(node.call("FILE.POLICY", "site"))["Statement"]
        assert denial in statements and grant in statements
        assert len(statements) == 2 + len(patterns)


@pytest.mark.cluster(nodes=1, s3=True)
def test_the_rules_of_a_bucket_pass_between_s3_and_a_file(node, start_cluster):
    s3 = client(node)
    asterias(node, "queue", "create", "scans")
    asterias(node, "topic", "create", "seen")
    tags = [{"Key": "a", "Value": "007"}, {"Key": "b", "Value": "<&>"}]
    prefix = {"Key": {"FilterRules": [{"Name": "prefix", "Value": "2026"}]}}
    documents = {
        "bucket_lifecycle_configuration": {
            "LifecycleConfiguration": {
                "Rules": [
                    {"Status": "Enabled", "Filter": {}, "Expiration": {"Days": 30}},
                    {
                        "Status": "Disabled",
                        "Filter": {"And": {"Prefix": "", "Tags": tags}},
                        "NoncurrentVersionExpiration": {"NoncurrentDays": 2},
                    },
                ]
            }
        },
        "bucket_cors": {
            "CORSConfiguration": {
                "CORSRules": [{"AllowedOrigins": ["*"], "AllowedMethods": ["PUT", "GET"]}]
            }
        },
        "bucket_notification_configuration": {
            "NotificationConfiguration": {
                "QueueConfigurations": [
                    {
                        "QueueArn": "arn:aws:sqs:::scans",
                        "Events": ["s3:ObjectCreated:*"],
                        "Filter": prefix,
                    }
                ],
                "TopicConfigurations": [
                    {"TopicArn": "arn:aws:sns:::seen", "Events": ["s3:ObjectRemoved:*"]}
                ],
            }
        },
        "object_lock_configuration": {
            "ObjectLockConfiguration": {
                "ObjectLockEnabled": "Enabled",
                "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Years": 1}},
            }
        },
    }
    s3.create_bucket(Bucket="docs", ObjectLockEnabledForBucket=True)
    for name, document in documents.items():
        getattr(s3, f"put_{name}")(Bucket="docs", **document)
    text = asterias(node, "apply", "--export").encode()
    assert asterias(node, "apply", "-", stdin=text) == MATCHES
    other = start_cluster(Cluster(nodes=1, s3=True)).nodes[0]
    asterias(other, "apply", "-", stdin=text)
    for name in documents:
        old, new = (getattr(one, f"get_{name}")(Bucket="docs") for one in (s3, client(other)))
        assert old | {"ResponseMetadata": None} == new | {"ResponseMetadata": None}

    text = b"""[bucket.docs]
        lock = false
        notifications = [{ Queue = 'arn:minio:sqs::hook:webhook', Event = 's3:ObjectCreated:*' }]"""
    refusal = asterias(node, "apply", "-", "--dry-run", stdin=text, code=REFUSED)
    assert_contains(refusal, "cannot be turned off", "s3-webhooks lacks hook")


def rule_for(target):
    return f"[{{ Queue = 'arn:aws:sqs:::{target}', Event = 's3:ObjectCreated:*' }}]"


# Each key has a few values, which refer to the other tables and often contradict them.
APP = {
    "names": ["[]", "'bucket:media'", "'topic:ord*'", "['bucket:docs', 'vhost:mail']", "'topic:*'"],
    "adopt": ["true"],
    "quota": ["0", "'1GiB'"],
}
BUCKET = {
    "versioning": ["'enabled'", "'suspended'"],
    "public": ["[]", "'site/*'"],
    "lock": ["true", "false", "{ Mode = 'GOVERNANCE', Days = 1 }"],
    "cors": ["[]", "[{ AllowedOrigin = '*', AllowedMethod = 'GET' }]"],
    "lifecycle": [
        "[{ Status = 'Enabled', Expiration.Days = 1 }]",
        "[{ Status = 'Enabled', DelMarkerExpiration.Days = 1 }]",
    ],
    "notifications": ["[]", rule_for("jobs"), rule_for("@shop/jobs")],
}
TOPIC = {
    "partitions": ["1", "2"],
    "from-keyspace": ["'cart'"],
    "min.compaction.lag.ms": ["5000"],
    "max.compaction.lag.ms": ["1000", "9000"],
}
QUEUE = {
    "max-length": ["0", "5"],
    "backoff": ["'2min'"],
    "backoff-max": ["'2s'", "'1h'"],
    "dead-letter-queue": ["'jobs'", "'dead'"],
}
GOAL = {"regions": ["'eu'", "[]"], "home": ["'eu'", "'eu'", "'us'"]}
# A forced goal of a shared keyspace would stop the features that need it.
FORCED = GOAL | {"tags": ["'ssd'", "[]"], "force": ["true"]}
REQUIRED = {
    "apply": "name = 'drawn'\n",
    "exchange.events": "type = 'topic'\n",
    "backup": "store = 'STORE'\nunencrypted = true\n",
}
TABLES = {
    "apply": {"withdrawn": ["'undo'", "'keep'"]},
    **dict.fromkeys(["app.shop", "app.blog"], APP),
    **dict.fromkeys(["bucket.media", "bucket.docs", "bucket.shop"], BUCKET),
    **dict.fromkeys(["topic.orders", 'topic."shop.log"'], TOPIC),
    **dict.fromkeys(["queue.jobs", 'queue."@shop/jobs"', 'queue."@mail/out"'], QUEUE),
    **dict.fromkeys(['placement."*"', 'placement."@topics"'], GOAL),
    **dict.fromkeys(["placement.cart", 'placement."app:shop"'], FORCED),
    "backup": {"keep": ["'2d'", "'30d'"], "every": ["'1h'", "'3d'"]},
    "vhost.mail": {},
    "role.spy": {"rules": ["'+@read ~shop.*'", "'+@read ~media/*'", "'+get ~other'"]},
    "user.ann": {"roles": ["[]", "'spy'", "'reader~shop.*'"], "login": ["false"]},
    "exchange.events": {
        "bindings": ["[]", "[{ queue = 'jobs' }]", "[{ queue = 'jobs', key = 'a' }]"]
    },
    "keyspace.cart": {
        "mode": ["'cp'", "'async'", "'ap'"],
        "bytes-max": ["0", "'64MiB'"],
        "evict": ["true", "false"],
        "history": ["0", "'1h'"],
        "consistency": ["'default'", "'age=2s'", "'age=1s,lag=5'", "'r=1'"],
        "lag-max": ["'1s'"],
    },
}


def drawn_file(prng):
    """Returns a text, and the options that delete some of the other tables."""
    text, deletions = ROOT, []
    for title, keys in TABLES.items():
        if prng.random() < 0.3:
            text += f"[{title}]\n" + REQUIRED.get(title, "")
            for key, values in keys.items():
                if prng.random() < (0.7 if title.startswith("placement") else 0.35):
                    text += f"{key} = {prng.choice(values)}\n"
        elif title != "apply" and prng.random() < 0.2:
            deletions.append(title)
    return text, deletions


def apply_drawn_files(node, path, prng, count):
    """Each file that passes is the first of a pair with the next one."""
    while count > 0:
        text, deletions = drawn_file(prng)
        path.write_text(text.replace("STORE", f"{path.parent}/store{prng.randrange(2)}"))
        before = asterias(node, "apply", "--export")
        words = ["apply", path, *(f"--delete={one}" for one in deletions if f"[{one}]" in before)]
        dry, real = finished(node, *words, "--dry-run"), finished(node, *words)
        story = f"{before}\n----\n{text}\n{words}\n{dry.stderr.decode()}\n{real.stderr.decode()}"
        assert dry.returncode == real.returncode, story
        after = asterias(node, "apply", "--export")
        if real.returncode != DONE:
            assert after == before, story
            continue
        assert told(node, *words)["changes"] == [], story
        assert asterias(node, "apply", "--export") == after, story
        count -= 1


@pytest.mark.parametrize(
    "turn, count",
    [(0, 3), (1, 3), *(pytest.param(n, 40, marks=pytest.mark.soak("apply")) for n in range(2, 12))],
)
@pytest.mark.cluster(nodes=1, options=["--region", "eu"])
def test_a_file_that_passes_the_dry_run_is_applied_once(node, apply, tmp_path, seed, turn, count):
    """Random files end as their dry run does, and a second run changes nothing."""
    poll(lambda: told(node, "node", "list")["nodes"][0]["region"], PATIENCE, "the region")
    apply_drawn_files(node, tmp_path / "f.toml", random.Random(f"{seed}/{turn}"), count)
