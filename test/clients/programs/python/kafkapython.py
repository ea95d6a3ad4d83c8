"""The test program for kafka-python."""

import logging
import os
import ssl

import kafka
from kafka import KafkaConsumer, KafkaProducer, OffsetAndMetadata, TopicPartition
from kafka.admin import KafkaAdminClient, NewTopic
from kafka.errors import CommitFailedError, KafkaConnectionError, RebalanceInProgressError

import program


def setting(kind, name, value, feature):
    """The keyword argument for a setting that old releases lack."""
    if name in kind.DEFAULT_CONFIG:
        return {name: value}
    if value:
        raise program.Unsupported("this release has no " + feature)
    return {}


class TLSContext(ssl.SSLContext):
    """Keeps kafka-python 3.0 asking for metadata, which it stops doing after any error that is not a KafkaError."""

    def wrap_socket(self, *args, **kwargs):
        try:
            return super().wrap_socket(*args, **kwargs)
        except OSError as error:  # a dying node resets the connections that it has not accepted yet
            raise KafkaConnectionError("starting TLS: %s" % error) from error


class Client:
    def __init__(self, seeds):
        self.common = {"bootstrap_servers": seeds.split(",")}
        if os.environ.get("VTOP_USER"):
            context = TLSContext(ssl.PROTOCOL_TLS_CLIENT)
            context.load_verify_locations(os.environ["VTOP_CA"])
            self.common.update(
                security_protocol="SASL_SSL", ssl_context=context, sasl_mechanism="SCRAM-SHA-512",
                sasl_plain_username=os.environ["VTOP_USER"], sasl_plain_password=os.environ["VTOP_PASSWORD"])

    def create_topic(self, command, stop, out):
        admin = KafkaAdminClient(**self.common)
        admin.create_topics([NewTopic(command["topic"], command["ranges"], command["replicas"])])
        admin.close()

    def produce(self, command, stop, out):
        producer = KafkaProducer(
            **self.common, acks="all", compression_type=command.get("codec") or None, linger_ms=5,
            retries=KafkaProducer.DEFAULT_CONFIG["retries"] or 600,  # old releases don't retry by default
            **setting(KafkaProducer, "enable_idempotence", command.get("idempotent", False), "idempotent producer"))
        futures = [producer.send(command["topic"], value=value) for value in program.values(command, stop)]
        producer.flush()
        for future in futures:
            future.get(timeout=180)
        producer.close()
        return len(futures)

    def spread(self, command, stop, out):
        idempotence = {"enable_idempotence": True} if "enable_idempotence" in KafkaProducer.DEFAULT_CONFIG else {}
        producer = KafkaProducer(**self.common, acks="all", linger_ms=5,
                                 retries=KafkaProducer.DEFAULT_CONFIG["retries"] or 600, **idempotence)
        for pairs in program.rounds(command, stop):
            for topic, value in pairs:
                future = producer.send(topic, value=value)
                future.add_callback(lambda _, value=value: out.outcome(value, None))
                future.add_errback(lambda error: out.outcome(None, error))
        producer.flush()
        producer.close()

    def consume(self, command, stop, out):
        level = setting(KafkaConsumer, "isolation_level", "read_committed", "read_committed") if command.get("committed") else {}
        consumer = KafkaConsumer(**self.common, group_id=None, auto_offset_reset=program.reset_policy(command), **level)
        ranges = consumer.partitions_for_topic(command["topic"])
        consumer.assign([TopicPartition(command["topic"], r) for r in ranges])
        consumer.seek_to_beginning()
        n, count = 0, command.get("count", 0)
        while not stop.asked() and not (count and n >= count):
            n += len(self._poll(consumer, out))
        consumer.close()

    def transact(self, command, stop, out):
        producer = KafkaProducer(
            **self.common, **setting(KafkaProducer, "transactional_id", command["transactional_id"], "transactions"))
        producer.init_transactions()
        consumer = self._member(command["source"], command) if command.get("source") else None
        for values, commit, last in program.transactions(command):
            producer.begin_transaction()
            if consumer:
                values = []
                while len(values) < command["count"]:
                    values += [value for _, _, value in self._poll(consumer, out)]
            for future in [producer.send(command["topic"], value=value) for value in values]:
                future.get(timeout=180)
            if consumer:
                offsets = {r: OffsetAndMetadata(consumer.position(r), "", -1) for r in consumer.assignment()}
                producer.send_offsets_to_transaction(offsets, consumer.group_metadata())
            if last:
                stop.wait(None)
            if commit:
                producer.commit_transaction()
            else:
                producer.abort_transaction()
        producer.close()
        if consumer:
            consumer.close(autocommit=False)

    def _member(self, topic, command):
        return KafkaConsumer(
            topic, **self.common, group_id=command["group"], auto_offset_reset=program.reset_policy(command),
            enable_auto_commit=False, session_timeout_ms=6000, heartbeat_interval_ms=1000,
            **setting(KafkaConsumer, "group_instance_id", command.get("instance") or None, "static members"))

    def group(self, command, stop, out):
        if command.get("protocol") == "consumer":
            raise program.Unsupported("it speaks the classic protocol only")
        consumer = self._member(command["topic"], command)
        while not stop.asked():
            if not self._poll(consumer, out):
                continue
            try:
                consumer.commit()
            except (CommitFailedError, RebalanceInProgressError) as e:
                # Harmless: a rebalance moved the ranges to another member, which reads the records again.
                out.warn("commit: %r" % e)
        consumer.close(autocommit=False)

    @staticmethod
    def _poll(consumer, out):
        # kafka-python 3.0 loses an assignment that arrives just as a poll times out. Long polls make that rare.
        records = [(m.partition, m.offset, m.value) for batch in consumer.poll(timeout_ms=2000).values() for m in batch]
        out.records(records)
        return records


if __name__ == "__main__":
    logging.basicConfig(level=logging.ERROR)  # a failed login appears only in the log
    program.main("kafka-python", kafka.__version__, Client)
