"""The application of package apps on librdkafka. Arguments: the servers, the topic and the log level."""

import os
import queue
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer

servers, topic, level = sys.argv[1:]
settings = {"bootstrap.servers": servers}
if level == "debug":
    settings["debug"] = "broker,topic,metadata,cgrp,fetch,msg"
producer = Producer(settings)
consumer = Consumer({**settings, "group.id": topic})
events: queue.SimpleQueue[str] = queue.SimpleQueue()


def now() -> int:
    return time.time_ns() // 1000


def note(kind: str, start: int, error: object = None) -> None:
    events.put(f"{kind} {start} {now()} {error!r}\n")


def produce() -> None:
    start, due = 0, time.monotonic()
    while True:
        start = max(now(), start + 1)
        note("sent", start)
        producer.produce(topic, str(start), str(start),
                         on_delivery=lambda error, m: note("failed" if error else "ack", int(m.value()), error))
        producer.poll(0)
        due += 0.001
        time.sleep(max(0, due - time.monotonic()))


def consume() -> None:
    consumer.subscribe([topic], on_assign=lambda *_: note("rebalance", now()))
    committed = now()
    while True:
        message = consumer.poll()
        if message.error():
            note("error", now(), message.error())
            continue
        note("got", int(message.value()))
        if now() - committed >= 1_000_000:
            committed = now()
            commit(committed)


def commit(start: int) -> None:
    try:
        errors = [p.error for p in consumer.commit(asynchronous=False) if p.error]
        note("error" if errors else "commit", start, errors)
    except KafkaException as e:
        if e.args[0].code() != KafkaError._NO_OFFSET:  # an automatic commit came first
            note("error", start, e)


threading.excepthook = lambda failure: note("error", now(), failure.exc_value)
for part in (produce, consume):
    threading.Thread(target=part, daemon=True).start()
try:
    while True:
        time.sleep(0.1)
        print("".join(events.get() for _ in range(events.qsize())), end="", flush=True)
finally:
    os._exit(1)  # the test has ended
