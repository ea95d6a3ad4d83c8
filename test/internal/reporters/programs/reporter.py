"""Runs librdkafka producers. The comment of Go package reporters describes the commands and the events."""

import os
import queue
import sys
import threading

from confluent_kafka import KafkaError, KafkaException, Producer

EVENTS = 3
TIMEOUT_SECONDS = 120


class Reporter:
    """One producer, which executes its commands in order."""

    def __init__(self, name: str) -> None:
        self.name = name
        self.commands: queue.Queue[list[str]] = queue.Queue()

    def emit(self, event: str, number: str = "0", detail: object = "") -> None:
        text = " ".join(str(detail).split())[:1000]  # a short write to a pipe is atomic
        os.write(EVENTS, f"{self.name} {event} {number} {text}\n".encode())

    def on_error(self, error: KafkaError) -> None:
        if error.fatal():
            self.emit("fatal", detail=error)

    def on_delivery(self, number: str, error: KafkaError | None, offset: int | None) -> None:
        if error is None:
            self.emit("delivered", number, -1 if offset is None else offset)
        else:
            self.emit("expired" if error.code() == KafkaError._MSG_TIMED_OUT else "failed", number, error)

    def run(self, seeds: str, transactional_id: str = "") -> None:
        config = {"bootstrap.servers": seeds, "client.id": self.name, "enable.idempotence": True,
                  "error_cb": self.on_error}
        if transactional_id:
            config["transactional.id"] = transactional_id
        producer = Producer(config)
        while True:
            try:
                command = self.commands.get(timeout=0.05 if len(producer) else 1)
            except queue.Empty:
                command = []
            try:
                self.execute(producer, command)
                producer.poll(0)
            except (KafkaException, SystemError) as error:  # poll can wrap a fatal error in a SystemError
                self.emit("fatal", detail=error.__cause__ or error)
            if command == ["close"]:
                return

    def execute(self, producer: Producer, command: list[str]) -> None:
        match command:
            case ["send", topic, partition, number]:
                producer.produce(topic, f"{self.name}/{number}", partition=int(partition),
                                 on_delivery=lambda error, record: self.on_delivery(number, error, record.offset()))
            case ["init"]:
                producer.init_transactions(TIMEOUT_SECONDS)
                self.emit("done")
            case ["begin"]:
                producer.begin_transaction()
                self.emit("done")
            case ["commit"]:
                producer.commit_transaction(TIMEOUT_SECONDS)
                self.emit("done")


def main() -> None:
    reporters: dict[str, Reporter] = {}
    for line in sys.stdin:
        name, *command = line.split()
        if command[0] == "open":
            reporters[name] = Reporter(name)
            threading.Thread(target=reporters[name].run, args=command[1:], daemon=True).start()
        else:
            reporters[name].commands.put(command)
        if command[0] == "close":
            del reporters[name]


if __name__ == "__main__":
    main()
