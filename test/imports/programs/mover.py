"""The applications of apps_test.go on librdkafka."""

import itertools
import os
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaError, Message, Producer

role, servers, topic, name = sys.argv[1:]
reader = threading.Thread(target=sys.stdin.read, daemon=True)
reader.start()


def report(kind: str, error: KafkaError | None, message: Message) -> None:
    print(f"error {error}" if error else f"{kind} {message.value().decode()}", flush=True)


def produce() -> None:
    producer = Producer({"bootstrap.servers": servers})
    for i in itertools.takewhile(lambda _: reader.is_alive(), itertools.count()):
        value = f"{name}-{i}"
        print("sent", value, flush=True)
        producer.produce(topic, value, value, on_delivery=lambda error, message: report("ack", error, message))
        producer.poll(0)
        time.sleep(0.005)
    producer.flush()


def consume() -> None:
    consumer = Consumer({"bootstrap.servers": servers, "group.id": name,
                         "group.protocol": os.environ.get("PROTOCOL", "classic")})
    consumer.subscribe([topic])
    while reader.is_alive():
        if (message := consumer.poll(0.1)) is not None:
            report("got", message.error(), message)
    consumer.close()


{"produce": produce, "consume": consume}[role]()
