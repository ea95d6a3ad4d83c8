"""Prints the committed records of topics, until librdkafka reports their ends: dump.py BOOTSTRAP TOPIC..."""

import sys

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, TopicPartition

consumer = Consumer({"bootstrap.servers": sys.argv[1], "group.id": "dump", "enable.partition.eof": True,
                     "enable.auto.commit": False, "check.crcs": True})
topics = consumer.list_topics().topics
left = {(name, index) for name in sys.argv[2:] for index in topics[name].partitions}
consumer.assign([TopicPartition(name, index, OFFSET_BEGINNING) for name, index in left])
while left:
    r = consumer.poll()
    if r.error() and r.error().code() == KafkaError._PARTITION_EOF:
        left.discard((r.topic(), r.partition()))
    elif r.error():
        sys.exit(str(r.error()))
    else:
        kind, time = r.timestamp()
        value = "null" if r.value() is None else r.value().decode()
        print(f"{r.topic()}/{r.partition()} {r.offset():012d}", r.key().decode(), value, kind - 1, time,
              dict(r.headers())["n"].decode())
consumer.close()
