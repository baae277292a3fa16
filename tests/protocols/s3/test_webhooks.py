"""Webhooks get the events of buckets in order, also after their own outage or that of a node."""
import json
import threading

from _cli import finished
from _provider import Server
from _s3 import client, code_of, make_bucket
from _tap import PATIENCE, poll
from _tls import certificates


class Webhook(Server):
    def __init__(self, tls=None):
        super().__init__(tls)
        self.status, self.keys, self.heads = 200, [], set()
        self.answers = threading.Event()

    def answer(self, path, headers, body):
        self.heads.add((path, headers["Authorization"], headers["Content-Type"]))
        self.answers.wait()
        if (status := self.status) == 200:
            self.keys.append(json.loads(body)["Key"])
        return status, {}

    def expect(self, count):
        poll(lambda: len(set(self.keys)) == count, PATIENCE, f"{count} events")
        assert list(dict.fromkeys(self.keys)) == [f"photos/{i}" for i in range(count)]


def rules(*names):
    arns = [f"arn:minio:sqs::{name}:webhook" for name in names]
    listed = [{"QueueArn": arn, "Events": ["s3:ObjectCreated:*"]} for arn in arns]
    return {"Bucket": "photos", "NotificationConfiguration": {"QueueConfigurations": listed}}


def test_events_wait_for_their_webhook_and_for_no_other(start_cluster, tmp_path):
    certificates(tmp_path)
    with Webhook(tmp_path) as quick, Webhook() as slow:
        options = [f"--s3-webhooks=a={slow.url}/hush,ab={quick.url}/in?x=1"]
        options += ["--s3-webhook-tokens=ab=s3cret", f"--s3-webhook-ca={tmp_path}/ca.crt"]
        cluster = start_cluster(s3=True, options=options)
        make_bucket(client(cluster.nodes[0]), "photos")
        leader = cluster.leader("@files")
        node = next(one for one in cluster.nodes if one is not leader)
        s3 = client(node)
        assert code_of(s3.put_bucket_notification_configuration, **rules("b")) == "InvalidArgument"
        s3.put_bucket_notification_configuration(**rules("a", "ab"))
        quick.answers.set()
        for i in range(20):
            s3.put_object(Bucket="photos", Key=str(i))
        quick.expect(20)
        assert quick.heads == {("/in?x=1", "Bearer s3cret", "application/json")}

        poll(lambda: slow.heads, PATIENCE, "a request that hangs")
        assert leader.terminate() == 0
        slow.status = 500
        slow.answers.set()

        def why():
            return finished(node, "why").stdout.decode()

        poll(lambda: "webhook 'a'" in why(), PATIENCE, "the finding")
        assert "500" in why() and "hush" not in why()
        s3.put_object(Bucket="photos", Key="20")
        slow.status = 200
        slow.expect(21)
        quick.expect(21)
        poll(lambda: "webhook" not in why(), PATIENCE, "the end of the finding")
