"""Writes orders to vtop, and reads them in a consumer group."""

import logging
import os
import signal
import sys
from collections.abc import Callable, Iterable, Iterator
from functools import partial
from queue import Empty, Queue
from threading import Event, Thread

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer
from confluent_kafka.admin import AdminClient
from confluent_kafka.cimpl import NewTopic

TOPIC = "orders"
GROUP = "billing"
# List at least three nodes, so that a client can start while one is down.
DEFAULT_BOOTSTRAP = "127.0.0.1:9092,127.0.0.1:9192,127.0.0.1:9292"
# The client reports these errors as temporary, but only an operator can correct them.
PERMANENT_ERRORS = {
    KafkaError.GROUP_AUTHORIZATION_FAILED,
    KafkaError.INCONSISTENT_GROUP_PROTOCOL,
    KafkaError.TOPIC_AUTHORIZATION_FAILED,
}

log = logging.getLogger("orders")


class WriteError(Exception):
    """Not every line was written. The message says how many were."""


def settings(bootstrap: str) -> dict[str, str | int]:
    return {
        "bootstrap.servers": bootstrap,
        # Give up on a silent node after seconds. The defaults are 60 s and 30 s.
        "socket.timeout.ms": 5000,
        "socket.connection.setup.timeout.ms": 2000,
    }


def create_topic(bootstrap: str) -> None:
    """Creates the topic, with the cluster's default replication, unless it exists."""
    admin = AdminClient({**settings(bootstrap)})
    try:
        admin.create_topics([NewTopic(TOPIC, 3)], request_timeout=30)[TOPIC].result()
    except KafkaException as error:
        if error.args[0].code() != KafkaError.TOPIC_ALREADY_EXISTS:
            reason = error.args[0].str()
            raise OSError(f"cannot create topic {TOPIC} at {bootstrap}: {reason}") from error


def decode_lines(file: Iterable[bytes]) -> Iterator[str]:
    """Yields the lines of a UTF-8 file, without line ends and without a byte order mark."""
    for number, line in enumerate(file, 1):
        try:
            text = line.decode("utf-8-sig" if number == 1 else "utf-8")
        except UnicodeDecodeError:
            raise ValueError(f"line {number} is not valid UTF-8") from None
        yield text.removesuffix("\n").removesuffix("\r")


def poll_lines(lines: Iterable[str]) -> Iterator[tuple[int, str]]:
    """Yields numbered lines, and an empty line whenever the input is idle for 0.2 s."""
    queue: Queue[tuple[int, str] | BaseException | None] = Queue(1000)

    def fill() -> None:
        try:
            for item in enumerate(lines, 1):
                queue.put(item)
            queue.put(None)
        except BaseException as error:  # noqa: BLE001 (raised again below)
            queue.put(error)

    Thread(target=fill, daemon=True).start()  # Nothing can interrupt a read of stdin.
    while True:
        try:
            item = queue.get(timeout=0.2)
        except Empty:
            item = (0, "")
        if item is None:
            return
        if isinstance(item, BaseException):
            raise item
        yield item


def write(bootstrap: str, lines: Iterable[str], stop: Event) -> int:
    """Writes lines of the form KEY VALUE, and returns their number once all are acknowledged.

    If a line fails or stop is set, it waits for the orders already sent and raises WriteError.
    """
    create_topic(bootstrap)
    producer = Producer(
        {
            **settings(bootstrap),
            "acks": "all",  # An acknowledged record is on a majority of the replicas.
            "enable.idempotence": True,  # A retry neither repeats nor reorders records.
            "delivery.timeout.ms": 60_000,  # Retry for much longer than a failover takes.
            "compression.type": "lz4",  # Cheap for the leader, which validates every batch.
            "partitioner": "murmur2_random",  # Send a key to the same partition as Java does.
        }
    )
    sent = written = number = 0
    problems: list[str] = []
    failures: list[str] = []

    def delivered(number: int, error: KafkaError | None, _: Message) -> None:
        nonlocal written
        if error is None:
            written += 1
        elif not failures:
            failures.append(f"line {number}: {error.str()}")

    try:
        for number, line in poll_lines(lines):
            producer.poll(0)  # Calls delivered.
            if failures or stop.is_set():
                break
            if not line:
                continue
            key, _, value = line.partition(" ")
            if not value:
                problems.append(f"line {number} has no value: expected KEY VALUE")
                break
            try:
                producer.produce(TOPIC, value, key, on_delivery=partial(delivered, number))
            except BufferError:  # The client's queue is full.
                producer.flush()
                if failures or stop.is_set():
                    break
                producer.produce(TOPIC, value, key, on_delivery=partial(delivered, number))
            sent += 1
    except KafkaException as error:
        problems.append(f"line {number}: {error.args[0].str()}")
    except (OSError, ValueError) as error:
        problems.append(str(error))
    finally:
        producer.flush()  # produce only queues a record. Wait for every result.
    if stop.is_set():
        problems.append("interrupted")
    if written < sent:
        failures.append(f"{sent - written} orders were not acknowledged and may be missing")
    if problems or failures:
        raise WriteError("; ".join([*problems, *failures, f"wrote {written} orders"]))
    return written


def read(bootstrap: str, handle: Callable[[Message], None], stop: Event) -> None:
    """Calls handle at least once for each record, until stop is set or handle raises."""
    create_topic(bootstrap)  # The reader may start before the first writer.
    consumer = Consumer(
        {
            **settings(bootstrap),
            "group.id": GROUP,
            "auto.offset.reset": "earliest",  # A new group starts at the oldest record.
            "isolation.level": "read_committed",  # Skip the records of aborted transactions.
            # Commit only the offsets that we store. The client commits them in the background,
            # before a rebalance and in close. By default, it stores them before they are handled.
            "enable.auto.offset.store": False,
        }
    )
    try:
        consumer.subscribe([TOPIC])
        while not stop.is_set():
            record = consumer.poll(0.2)
            if record is None:
                continue
            if error := record.error():
                if error.fatal() or error.code() in PERMANENT_ERRORS:
                    raise KafkaException(error)
                log.warning("the client will retry: %s", error.str())
                continue
            handle(record)
            try:
                consumer.store_offsets(record)
            except KafkaException as lost:
                # _STATE: the partition has moved to another member, which repeats the record.
                if lost.args[0].code() != KafkaError._STATE:
                    raise
    finally:
        # Commits and leaves the group. The other members take over immediately if the coordinator
        # is reachable, and otherwise after the session timeout.
        consumer.close()


def print_order(record: Message) -> None:
    # Leave nothing in a buffer, so that a closed stdout is an error before the record is committed.
    with open(sys.stdout.fileno(), "wb", closefd=False) as out:
        out.write(b"%s %s\n" % (record.key() or b"", record.value() or b""))


def main() -> int:
    bootstrap = os.environ.get("BOOTSTRAP") or DEFAULT_BOOTSTRAP
    stop = Event()

    def interrupt(signum: int, _: object) -> None:
        stop.set()
        signal.signal(signum, signal.SIG_DFL)  # A second signal ends the program immediately.

    for signum in signal.SIGINT, signal.SIGTERM:
        signal.signal(signum, interrupt)
    try:
        if sys.stdout is None:
            raise OSError("stdout is closed")
        match sys.argv[1:]:
            case ["write"]:
                # Python aborts at exit if a thread still reads sys.stdin, so open it again.
                stdin = open(0, "rb", closefd=False)  # noqa: SIM115
                print(f"wrote {write(bootstrap, decode_lines(stdin), stop)} orders")
            case ["read"]:
                read(bootstrap, print_order, stop)
            case _:
                print("usage: orders.py write|read", file=sys.stderr)
                return 2
    except (KafkaException, WriteError, OSError) as error:
        print(f"orders: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
