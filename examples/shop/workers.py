"""The workers behind the shop. One that fails starts again, at some other node."""
import contextlib
import http.client
import json
import threading
import time
from collections.abc import Callable
from typing import Any

from books import invoice
from clients import TIMEOUT_SECONDS, Address, Doors, fields
from services import complain

LEASE_MS = 30_000

# The outbox receives a sale only if the table did not have it.
BOOK = """with new as (insert into sales values (%s, %s) on conflict do nothing returning cents)
insert into outbox (body) select cents from new"""


def keep_running(work: Callable[..., None], *arguments: Any) -> None:
    def run() -> None:
        while True:
            try:
                work(*arguments)
            except Exception as error:  # each library has its own, and all mean: try again
                complain(work.__name__, error)
            time.sleep(0.5)

    threading.Thread(target=run, daemon=True).start()


def registrar(doors: Doors, services: dict[str, Address], registered: threading.Event) -> None:
    with doors.redis() as keys:
        for name, address in services.items():
            instance = (f"shop/{name}", f"shop-{name}", *address)
            keys.execute_command("SERVICE.REGISTER", *instance, "TTL", LEASE_MS)
        registered.set()
        while True:
            time.sleep(LEASE_MS / 10_000)
            for name in services:
                keys.execute_command("SERVICE.RENEW", f"shop/{name}", f"shop-{name}")


def paid_for(order: str, resolver: Any) -> str | None:
    """Asks the payment service, which it finds by DNS. None means that it has no payment."""
    service = resolver.resolve("payment.shop.service.asterias.", "SRV")[0]
    host = resolver.resolve(service.target, "A")[0].address
    with contextlib.closing(http.client.HTTPConnection(host, service.port, 60)) as link:
        link.request("POST", "/receipt", json.dumps({"order": order}))
        if (answer := link.getresponse()).status != 200:
            raise ConnectionError("the payment service has no receipt now")
        return json.load(answer)["cents"]


def listen(radio: Any, until: Callable[[], bool] = lambda: False) -> None:
    while not until():
        if code := radio.loop():
            raise ConnectionError(f"paho's error {code}")


def warehouse(doors: Doors) -> None:
    """Packs each parcel at least once: it stores the invoice, and calls the courier."""
    files, resolver, radio = doors.s3(), doors.dns(), doors.mqtt()
    radio.connect(*doors.some("mqtt"), TIMEOUT_SECONDS)
    with contextlib.closing(radio.socket()), doors.amqp() as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.basic_qos(prefetch_count=8)
        for parcel, _, body in channel.consume("shop:parcels", inactivity_timeout=1):
            if parcel is None:
                radio.loop(0)  # keeps its connection alive
                continue
            order = body.decode()
            if (cents := paid_for(order, resolver)) is None:  # its keys were deleted
                complain("warehouse", LookupError(f"the order {order} has no payment"))
                channel.basic_ack(parcel.delivery_tag)
                continue
            text = invoice(order, int(cents))
            files.put_object(Bucket="shop-invoices", Key=order, Body=text)
            channel.basic_publish("", "shop:mail", f"{order} packed", mandatory=True)
            listen(radio, radio.publish("shop/parcels", order, qos=1).is_published)
            channel.basic_ack(parcel.delivery_tag)


def courier(doors: Doors, radio: Any, subscribed: threading.Event) -> None:
    """A device. While it is away, its session in the cluster keeps its calls."""
    address, second = doors.some("mqtt"), doors.mqtt()

    def deliver(_radio: Any, _data: Any, call: Any) -> None:
        """paho acknowledges the call when this returns, so the news must be stored by then.
        A callback cannot wait on its own connection."""
        news = second.publish("shop/news", call.payload + b" delivered", qos=1)
        listen(second, news.is_published)

    radio.on_message, radio.on_subscribe = deliver, lambda *_: subscribed.set()
    second.connect(*address, TIMEOUT_SECONDS)
    with contextlib.closing(second.socket()):
        radio.connect(*address, TIMEOUT_SECONDS)
        radio.subscribe("shop/parcels", qos=1)
        listen(radio, until=lambda: second.loop(0) != 0)  # keeps both connections alive


def accountant(doors: Doors) -> None:
    """Copies each sale from the topic into the table."""
    with contextlib.closing(doors.sql()) as database:
        with contextlib.closing(doors.kafka("shop-accountants")) as consumer:
            consumer.subscribe(["sales"])
            while True:
                if not (sales := consumer.consume(500, timeout=0.5)):
                    continue
                with database, database.cursor() as cursor:
                    for sale in sales:
                        if sale.error():
                            raise ConnectionError(sale.error())
                        order = dict(sale.headers())["order"].decode()
                        cursor.execute(BOOK, (order, int(sale.value())))
                consumer.commit(asynchronous=False)


def cashier(doors: Doors) -> None:
    """Adds each booked sale to the till exactly once, while it holds the till's lock."""
    with doors.redis() as keys:
        call = keys.execute_command
        lease = call("LEASE.GRANT", 5000)
        while call("LEASE.RENEW", lease):
            token = call("LOCK.ACQUIRE", "shop:till", lease, "WAIT", 1000)
            taken = token and call("QUEUE.TAKE", "shop:booked", "COUNT", 100, "WAIT", 1000)
            if not taken:
                continue
            with keys.pipeline() as together:
                together.execute_command("ASTERIAS.FENCE", "shop:till", token)
                for sale in map(fields, taken):
                    together.incrby("shop:till", sale["body"])
                    together.execute_command("QUEUE.ACK", "shop:booked", sale["receipt"])
                together.execute()
