"""The test program for aiokafka."""

import asyncio
import logging
import os

import aiokafka
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.admin import AIOKafkaAdminClient, NewTopic
from aiokafka.errors import CommitFailedError, IllegalStateError
from aiokafka.helpers import create_ssl_context

import program


def blocking(method):
    """Runs an operation in an event loop of its own."""
    return lambda *args: asyncio.run(method(*args))


class Client:
    def __init__(self, seeds):
        self.common = {"bootstrap_servers": seeds.split(",")}
        if os.environ.get("VTOP_USER"):
            self.common.update(
                security_protocol="SASL_SSL", ssl_context=create_ssl_context(cafile=os.environ["VTOP_CA"]),
                sasl_mechanism="SCRAM-SHA-512", sasl_plain_username=os.environ["VTOP_USER"],
                sasl_plain_password=os.environ["VTOP_PASSWORD"])

    @blocking
    async def create_topic(self, command, stop, out):
        admin = AIOKafkaAdminClient(**self.common)
        await admin.start()
        await admin.create_topics([NewTopic(command["topic"], command["ranges"], command["replicas"])])
        await admin.close()

    @blocking
    async def produce(self, command, stop, out):
        values, futures = program.values(command, stop), []
        async with AIOKafkaProducer(**self.common, acks="all", compression_type=command.get("codec") or None, linger_ms=5,
                                    enable_idempotence=command.get("idempotent", False)) as producer:
            # A paced generator sleeps, which must not stop the event loop.
            while value := (await asyncio.to_thread(next, values, None) if command.get("per_second") else next(values, None)):
                futures.append(await producer.send(command["topic"], value))
            await asyncio.gather(*futures)
        return len(futures)

    @blocking
    async def spread(self, command, stop, out):
        rounds = program.rounds(command, stop)
        async with AIOKafkaProducer(**self.common, linger_ms=5, enable_idempotence=True) as producer:
            while pairs := await asyncio.to_thread(next, rounds, None):
                for topic, value in pairs:
                    future = await producer.send(topic, value)
                    future.add_done_callback(lambda done, value=value: out.outcome(value, done.exception()))

    @blocking
    async def consume(self, command, stop, out):
        async with AIOKafkaConsumer(**self.common, auto_offset_reset=program.reset_policy(command),
                                    isolation_level=program.isolation(command)) as consumer:
            consumer.assign([TopicPartition(command["topic"], r) for r in await self._ranges(command["topic"])])
            await consumer.seek_to_beginning()
            n, count = 0, command.get("count", 0)
            while not stop.asked() and not (count and n >= count):
                n += len(await self._poll(consumer, out))

    async def _ranges(self, topic):
        async with AIOKafkaProducer(**self.common) as producer:  # a consumer knows only the topics that it reads
            return await producer.partitions_for(topic)

    def _member(self, topic, command):
        return AIOKafkaConsumer(
            topic, **self.common, group_id=command["group"], auto_offset_reset=program.reset_policy(command),
            enable_auto_commit=False, session_timeout_ms=6000, heartbeat_interval_ms=1000,
            group_instance_id=command.get("instance") or None)

    @blocking
    async def group(self, command, stop, out):
        if command.get("protocol") == "consumer":
            raise program.Unsupported("it speaks the classic protocol only")
        async with self._member(command["topic"], command) as consumer:
            while not stop.asked():
                if not await self._poll(consumer, out):
                    continue
                try:
                    await consumer.commit()
                except (CommitFailedError, IllegalStateError) as e:
                    # Harmless: a rebalance moved the ranges to another member, which reads the records again.
                    out.warn("commit: %r" % e)

    @blocking
    async def transact(self, command, stop, out):
        async with AIOKafkaProducer(**self.common, transactional_id=command["transactional_id"]) as producer:
            for values, commit, last in program.transactions(command):
                await producer.begin_transaction()
                offsets = None
                if command.get("source"):
                    values, offsets = await self._read_source(command, out)
                await asyncio.gather(*[await producer.send(command["topic"], value) for value in values])
                if offsets:
                    await producer.send_offsets_to_transaction(offsets, command["group"])
                if last:
                    await asyncio.to_thread(stop.wait, None)
                await (producer.commit_transaction() if commit else producer.abort_transaction())

    async def _read_source(self, command, out):
        # The member may leave before the commit, because aiokafka does not name it in TxnOffsetCommit.
        records = []
        async with self._member(command["source"], command) as consumer:
            while len(records) < command["count"]:
                records += await self._poll(consumer, out)
        return [value for _, _, value in records], {TopicPartition(command["source"], 0): records[-1][1] + 1}

    @staticmethod
    async def _poll(consumer, out):
        batches = await consumer.getmany(timeout_ms=100)
        records = [(m.partition, m.offset, m.value) for batch in batches.values() for m in batch]
        out.records(records)
        return records


if __name__ == "__main__":
    logging.basicConfig(level=logging.ERROR)
    program.main("aiokafka", aiokafka.__version__, Client)
