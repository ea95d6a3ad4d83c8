from collections import defaultdict
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from io import BytesIO
from threading import Event

import pytest
from confluent_kafka import Message

import orders
from conftest import Cluster

KEYS = [f"customer-{n}" for n in range(10)]


def test_orders_survive_a_killed_leader(cluster: Cluster) -> None:
    expected: dict[str, list[str]] = defaultdict(list)
    received: dict[str, list[str]] = defaultdict(list)
    offsets: set[tuple[int | None, int | None]] = set()
    reading, stop = Event(), Event()

    def handle(record: Message) -> None:
        # The group may deliver an offset again. An order that is stored twice has two offsets.
        if (record.partition(), record.offset()) not in offsets:
            offsets.add((record.partition(), record.offset()))
            received[(record.key() or b"").decode()].append((record.value() or b"").decode())
        reading.set()
        if all(received[key][-1:] == ["end"] for key in KEYS):
            stop.set()

    def line(key: str, value: str) -> str:
        expected[key].append(value)
        return f"{key} {value}"

    def lines(start: int, end: int) -> Iterator[str]:
        return (line(KEYS[n % len(KEYS)], f"order {n}") for n in range(start, end))

    def lines_and_kill() -> Iterator[str]:
        yield from lines(0, 2000)
        reading.wait()
        kill = cluster.kill_leader(orders.TOPIC, 0)
        yield from lines(2000, 4000)
        kill.join()
        yield from lines(4000, 6000)

    with ThreadPoolExecutor() as pool:
        reader = pool.submit(orders.read, cluster.bootstrap, handle, stop)
        reader.add_done_callback(lambda _: reading.set())  # Don't wait for a failed reader.
        try:
            assert orders.write(cluster.bootstrap, lines_and_kill(), Event()) == 6000
            # The reader has seen everything once it has seen this last record of each key.
            orders.write(cluster.bootstrap, [line(key, "end") for key in KEYS], Event())
            reader.result()
        finally:
            stop.set()

    assert received == expected


def test_write_stops_at_a_line_without_a_value(cluster: Cluster) -> None:
    with pytest.raises(orders.WriteError, match=r"^line 3 has no value.*; wrote 1 orders$"):
        orders.write(cluster.bootstrap, ["ann tea", "", "bob", "eve milk"], Event())


def test_write_stops_while_the_input_is_idle(cluster: Cluster) -> None:
    stop, finished = Event(), Event()

    def lines() -> Iterator[str]:
        stop.set()
        finished.wait()
        yield "ann tea"

    with pytest.raises(orders.WriteError, match=r"^interrupted; wrote 0 orders$"):
        orders.write(cluster.bootstrap, lines(), stop)
    finished.set()


def test_input_is_unchanged_or_refused() -> None:
    text = "\ufeffann café\r\n\nbob a\rb"
    assert list(orders.decode_lines(BytesIO(text.encode()))) == ["ann café", "", "bob a\rb"]
    with pytest.raises(ValueError, match=r"^line 2 is not valid UTF-8$"):
        list(orders.decode_lines(BytesIO(b"ann tea\nbob caf\xe9\n")))


def test_a_failed_order_is_delivered_again(cluster: Cluster) -> None:
    orders.write(cluster.bootstrap, ["ann tea"], Event())
    values: list[bytes | None] = []
    stop = Event()

    def fail(_: Message) -> None:
        raise OSError("disk full")

    def handle(record: Message) -> None:
        values.append(record.value())
        stop.set()

    with pytest.raises(OSError, match="disk full"):
        orders.read(cluster.bootstrap, fail, stop)
    orders.write(cluster.bootstrap, ["ann milk"], Event())
    orders.read(cluster.bootstrap, handle, stop)
    assert values == [b"tea"]
