"""The drill's service: gunicorn serves `application`, which sends each order to a Celery worker."""

import os
from collections.abc import Callable

from celery import Celery  # type: ignore[import-not-found]  # only the hosts have it

REDIS = "redis://127.0.0.1:6379"
ORDERS = "/var/spool/orders"

queue = Celery("shop", broker=REDIS, backend=REDIS)
# Like many real workers, this one exits when its database is unavailable.
queue.conf.broker_connection_retry = False
queue.conf.result_backend_transport_options = {"retry_policy": {"max_retries": 0}}


def store_order(order: str) -> str:
    """Write the order to disk and return a receipt. Crash if the disk is full."""
    try:
        with open(ORDERS, "w") as file:
            file.write(order)
    except OSError:
        os._exit(1)
    return f"stored {order}"


task = queue.task(store_order)


def application(environ: dict[str, str], start_response: Callable[..., object]) -> list[bytes]:
    """Respond to `/?ORDER` with the worker's receipt, and to a health check without the worker."""
    order = environ["QUERY_STRING"]
    body = task.apply_async([order], expires=2, retry=False).get(timeout=1) if order else "ok"
    start_response("200 OK", [])
    return [body.encode()]
