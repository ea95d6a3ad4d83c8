"""The application of package apps on librdkafka. That package describes its arguments and its output."""

import os
import queue
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

import confluent_kafka
from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

NO_RANGE = -1
Answer = Callable[[int, int, object], None]

settings = dict(arg.split("=", 1) for arg in sys.argv[1:])
topic = settings["topic"]
ranges = [int(index) for index in settings["ranges"].split()]
events: queue.SimpleQueue[str] = queue.SimpleQueue()


def on(setting: str) -> bool:
    return settings[setting] == "true"


def now() -> int:
    return time.time_ns() // 1000


def note(kind: str, start: int, index: int = NO_RANGE, error: object = None) -> None:
    events.put(f"{kind} {start} {now()} {index} {error!r}\n")


def note_event(error: KafkaError) -> None:
    """Without this callback, the library raises a fatal error, and only logs the others."""
    note("error" if error.fatal() else "warning", now(), error=error)


def config(role: str) -> dict[str, Any]:
    common: dict[str, Any] = {"bootstrap.servers": settings["servers"], "error_cb": note_event}
    if on(f"impatient-{role}"):
        common |= {"socket.timeout.ms": 5000, "socket.connection.setup.timeout.ms": 2000}
    if on("debug"):
        common["debug"] = "broker,topic,metadata,cgrp,fetch,msg,protocol,eos"
    if settings["user"]:
        common |= {"security.protocol": "SASL_SSL", "sasl.mechanism": "SCRAM-SHA-512",
                   "ssl.ca.location": settings["ca"], "sasl.username": settings["user"],
                   "sasl.password": settings["password"]}
    return common


class Writer:
    def __init__(self) -> None:
        self.connect()
        self.due, self.last, self.sent = time.monotonic(), 0, 0

    def connect(self) -> None:
        chosen = {"enable.idempotence": settings["idempotence"], "transactional.id": settings["transaction"]}
        self.producer = Producer(config("writer") | {name: value for name, value in chosen.items() if value})
        if settings["transaction"]:
            persist(self.producer.init_transactions)

    def run(self) -> None:
        while True:
            if settings["transaction"]:
                self.transact()
            else:
                self.send(lambda start, index, error: note("failed" if error else "ack", start, index, error))

    def send(self, answer: Answer) -> None:
        """Waits until the next record is due, and sends it."""
        time.sleep(max(0, self.due - time.monotonic()))
        self.due += 1 / int(settings["rate"])
        start = self.last = max(now(), self.last + 1)
        self.sent += 1
        note("sent", start)
        try:
            self.producer.produce(topic, str(start), str(start), ranges[self.sent % len(ranges)] if ranges else -1,
                                  on_delivery=lambda error, m: answer(start, range_of(m), error))
        except (KafkaException, BufferError) as e:
            answer(start, NO_RANGE, e)
        self.producer.poll(0)

    def transact(self) -> None:
        self.producer.begin_transaction()
        records: dict[int, int] = {}
        began = now()
        while now() - began < 100_000:
            self.send(lambda start, index, _: records.update({start: index}))  # an error also fails the commit
            records.setdefault(self.last, NO_RANGE)
        committing, failure = now(), None
        try:
            persist(self.producer.commit_transaction)
            note("commit", committing)
        except KafkaException as e:
            failure = e
            note("error", committing, error=e)
            self.abort()
        for start, index in records.items():
            note("failed" if failure else "ack", start, index, failure)

    def abort(self) -> None:
        """A producer whose transaction has timed out is fenced, and only a new one can go on."""
        began = now()
        try:
            persist(self.producer.abort_transaction)
        except KafkaException as e:
            if not e.args[0].fatal():
                raise
            note("warning", began, error=e)
            self.connect()


def persist(step: Callable[[], None]) -> None:
    """After a retriable error, the library allows only the same call again."""
    while True:
        try:
            return step()
        except KafkaException as e:
            if not e.args[0].retriable():
                raise
            note("error", now(), error=e)


def range_of(message: Message) -> int:
    index = message.partition()
    return NO_RANGE if index is None else index


def note_message(message: Message) -> None:
    if message.error():
        note("error", now(), range_of(message), message.error())
    else:
        note("got", int(message.value()), range_of(message))


def note_commit(error: KafkaError | None, committed: list[TopicPartition]) -> None:
    error = error or next((p.error for p in committed if p.error), None)
    if error and error.code() != KafkaError._NO_OFFSET:
        note("warning", now(), error=error)


def consume() -> None:
    chosen = {"group.protocol": "consumer"} if on("new-protocol") else {}  # read_committed is the default
    consumer = Consumer(config("reader") | chosen | {"group.id": settings["group"], "on_commit": note_commit})
    if ranges:
        consumer.assign([TopicPartition(topic, index) for index in ranges])
    else:
        consumer.subscribe([topic], on_assign=lambda *_: note("rebalance", now()))
    committed = now()
    while True:
        note_message(consumer.poll())
        if on("blocking-commit") and now() - committed >= 1_000_000:
            committed = now()
            commit(consumer, committed)


def commit(consumer: Consumer, start: int) -> None:
    try:
        errors = [p.error for p in consumer.commit(asynchronous=False) if p.error]
        note("error" if errors else "commit", start, error=errors)
    except KafkaException as e:
        if e.args[0].code() != KafkaError._NO_OFFSET:  # an automatic commit came first
            note("error", start, error=e)


def note_acknowledgement(_: object, error: KafkaException | None) -> None:
    if error:
        note("warning", now(), error=error)


def work() -> None:
    consumer = confluent_kafka.ShareConsumer(config("reader") | {"group.id": settings["group"]})
    consumer.set_acknowledgement_commit_callback(note_acknowledgement)
    consumer.subscribe([topic])
    while True:
        try:
            for message in consumer.poll(1):
                note_message(message)
        except KafkaException as e:
            note("error", now(), error=e)


threading.excepthook = lambda failure: note("error", now(), error=failure.exc_value)
for part in (lambda: Writer().run(), work if on("queue") else consume):
    threading.Thread(target=part, daemon=True).start()
try:
    while True:
        time.sleep(0.1)
        print("".join(events.get() for _ in range(events.qsize())), end="", flush=True)
finally:
    os._exit(1)  # the test has ended
