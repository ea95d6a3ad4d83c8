"""The test program for confluent-kafka (librdkafka, as its wheel brings it)."""

import os
import time

import confluent_kafka
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

import program


class Client:
    def __init__(self, seeds):
        with open(os.environ["KCAT_CONFIG"]) as settings:
            self.common = dict(line.strip().split("=", 1) for line in settings)
        self.common["bootstrap.servers"] = seeds

    def create_topic(self, command, stop, out):
        admin = AdminClient(self.common)
        topic = NewTopic(command["topic"], num_partitions=command["ranges"], replication_factor=command["replicas"])
        for future in admin.create_topics([topic]).values():
            future.result()

    def produce(self, command, stop, out):
        # error_cb only reports broken connections. Real failures reach delivered or raise an exception.
        producer = Producer({
            **self.common, "acks": "all", "compression.type": command.get("codec") or "none",
            "enable.idempotence": command.get("idempotent", False), "linger.ms": 5, "error_cb": out.warn,
        })
        acked, failed = 0, []

        def delivered(err, _):
            nonlocal acked
            if err is None:
                acked += 1
            else:
                failed.append(err)

        for value in program.values(command, stop):
            producer.produce(command["topic"], value=value, on_delivery=delivered)
            producer.poll(0)
        left = producer.flush(180)
        if failed or left:
            raise RuntimeError("%d records failed, %d unanswered: %s" % (len(failed), left, failed[:1]))
        return acked

    def spread(self, command, stop, out):
        producer = Producer({**self.common, "enable.idempotence": True, "error_cb": out.warn})
        for pairs in program.rounds(command, stop):
            for topic, value in pairs:
                try:
                    producer.produce(topic, value=value, on_delivery=lambda err, m: out.outcome(m.value(), err))
                except KafkaException as e:
                    out.outcome(value, e)
            producer.poll(0)
        producer.flush(180)

    def consume(self, command, stop, out):
        # read_committed is the default of librdkafka.
        consumer = Consumer({
            **self.common, "group.id": "none", "enable.auto.commit": False,
            "auto.offset.reset": program.reset_policy(command), "error_cb": out.warn,
        })
        topic = consumer.list_topics(command["topic"], timeout=60).topics[command["topic"]]
        consumer.assign([TopicPartition(command["topic"], r, confluent_kafka.OFFSET_BEGINNING) for r in topic.partitions])
        n, count = 0, command.get("count", 0)
        while not stop.asked() and not (count and n >= count):
            n += len(self._poll(consumer, out))
        consumer.close()

    def transact(self, command, stop, out):
        producer = Producer({**self.common, "transactional.id": command["transactional_id"], "error_cb": out.warn})
        producer.init_transactions()
        consumer = self._member(command["source"], command, out) if command.get("source") else None
        for values, commit, last in program.transactions(command):
            producer.begin_transaction()
            if consumer:
                values = []
                while len(values) < command["count"]:
                    values += [value for _, _, value in self._poll(consumer, out)]
            for value in values:
                producer.produce(command["topic"], value=value)
            if consumer:
                producer.send_offsets_to_transaction(consumer.position(consumer.assignment()),
                                                     consumer.consumer_group_metadata())
            producer.flush()
            if last:
                stop.wait(None)
            if commit:
                producer.commit_transaction()
            else:
                producer.abort_transaction()
        if consumer:
            consumer.close()

    def _member(self, topic, command, out):
        config = {
            **self.common, "group.id": command["group"], "enable.auto.commit": False,
            "auto.offset.reset": program.reset_policy(command), "error_cb": out.warn,
        }
        if command.get("protocol") == "consumer":
            config["group.protocol"] = "consumer"
        else:
            config.update({"session.timeout.ms": 6000, "heartbeat.interval.ms": 1000})
        if command.get("instance"):
            config["group.instance.id"] = command["instance"]
        consumer = Consumer(config)
        consumer.subscribe([topic])
        return consumer

    def group(self, command, stop, out):
        consumer = self._member(command["topic"], command, out)
        while not stop.asked():
            if self._poll(consumer, out):
                self._commit(consumer, out)
        consumer.close()

    def share(self, command, stop, out):
        releases = set(command.get("releases", []))
        mode = {"share.acknowledgement.mode": "explicit"} if releases else {}
        consumer = confluent_kafka.ShareConsumer(
            {**self.common, **mode, "group.id": command["group"], "error_cb": out.warn})
        consumer.subscribe([command["topic"]])
        while not stop.asked():
            got, accepted = [], []
            for m in consumer.poll(0.1):
                if m.error():
                    out.warn(m.error())
                    continue
                got.append((m.partition(), m.offset(), m.value()))
                if int(m.value().split(b"-")[0]) in releases:
                    consumer.acknowledge(m, confluent_kafka.AcknowledgeType.RELEASE)
                    continue
                accepted.append(got[-1])
                if releases:
                    consumer.acknowledge(m, confluent_kafka.AcknowledgeType.ACCEPT)
            if any(value.decode() == command.get("crash_at") for _, _, value in got):
                time.sleep(0.2)
                os._exit(1)
            if got:
                out.records(got)
                time.sleep(command.get("poll_ms", 0) / 1000)
                stored = {at.partition for at, error in consumer.commit_sync().items() if error is None}
                out.accepted([r for r in accepted if r[0] in stored])
        consumer.close()

    @staticmethod
    def _commit(consumer, out):
        try:
            consumer.commit(asynchronous=False)
        except KafkaException as e:
            # Harmless: a rebalance moved the ranges to another member, which reads the records again.
            if e.args[0].code() not in (KafkaError.REBALANCE_IN_PROGRESS, KafkaError.ILLEGAL_GENERATION, KafkaError._NO_OFFSET,
                                        KafkaError.STALE_MEMBER_EPOCH):
                raise
            out.warn("commit: %s" % e)

    @staticmethod
    def _poll(consumer, out):
        records = []
        for message in consumer.consume(500, timeout=0.1):
            if message.error():
                raise KafkaException(message.error())
            records.append((message.partition(), message.offset(), message.value()))
        out.records(records)
        return records


if __name__ == "__main__":
    version = "%s on librdkafka %s" % (confluent_kafka.__version__, confluent_kafka.libversion()[0])
    program.main("confluent-kafka", version, Client)
