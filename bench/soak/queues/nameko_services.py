"""Two services of nameko, of which one calls the other. As a program, it calls the first one so
many times at once, and prints the answers."""
import json
import sys
from typing import Any

from nameko.rpc import RpcProxy, rpc  # type: ignore
from nameko.standalone.rpc import ClusterRpcProxy  # type: ignore


class Prices:
    name = "prices"

    @rpc  # type: ignore
    def price(self, item: int) -> int:
        return item * item


class Orders:
    name = "orders"
    prices = RpcProxy("prices")

    @rpc  # type: ignore
    def total(self, item: int) -> Any:
        return self.prices.price(item) + 1


if __name__ == "__main__":
    with ClusterRpcProxy({"AMQP_URI": sys.argv[1]}) as services:
        calls = [services.orders.total.call_async(item) for item in range(int(sys.argv[2]))]
        print(json.dumps([call.result() for call in calls]))
