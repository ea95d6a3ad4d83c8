"""Writes and reads orders with the serializers of confluent-kafka.

  app.py BROKERS REGISTRY write FROM TO     writes these orders to the topics avro, protobuf and json
  app.py BROKERS REGISTRY read COUNT        checks that avro-back, protobuf-back and json-back have the first orders
  app.py BROKERS REGISTRY time FORMAT COUNT prints the seconds that deserializing a topic's first records takes

Order i has version 1 + i % 2 of its schema. Every fifth has the id of its schema in a header.
"""

import decimal
import json
import subprocess
import sys
import tempfile
import time
from datetime import datetime, timedelta, timezone
from pathlib import Path

from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.common.protobuf import decimal_to_protobuf
from confluent_kafka.schema_registry.confluent.type import decimal_pb2
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, timestamp_pb2

HERE = Path(__file__).parent
BROKERS = sys.argv[1]
REGISTRY = SchemaRegistryClient({"url": sys.argv[2]})

CUSTOMER_PROTO = """syntax = "proto3"; package shop;
message Customer { string name = 1; enum Tier { BASIC = 0; GOLD = 1; } Tier tier = 2; }"""
ORDER_PROTO = """syntax = "proto3"; package shop;
import "customer.proto"; import "google/protobuf/timestamp.proto"; import "confluent/type/decimal.proto";
message Item { string sku = 1; double weight = 2; }
message Order {
  int64 id = 1; Customer customer = 2; confluent.type.Decimal total = 3; google.protobuf.Timestamp created = 4;
  oneof payment { string card = 5; string invoice = 6; }
  repeated Item items = 7; map<string, string> tags = 8; bytes token = 9; %s
}"""


def order(i):
    """Returns the fields that all formats have."""
    fields = {
        "id": 2**63 - 1 - i,
        "customer": {"name": f'Müller <b>"{i}"', "tier": ["BASIC", "GOLD"][i % 2]},
        "items": [{"sku": f"A-{n}", "weight": n + 0.1} for n in range(i % 3)],
    }
    return fields | ({"channel": "app"} if i % 2 else {})


def total(i):
    return decimal.Decimal(f"{'-' * (i % 2)}12345678901234567890.{i % 100:02}")


def created(i):
    return datetime(2026, 2, 14, 8, tzinfo=timezone.utc) + timedelta(seconds=i, milliseconds=123)


class Avro:
    def __init__(self):
        REGISTRY.register_schema("avro-customer", Schema((HERE / "customer.avsc").read_text(), "AVRO"))
        second = json.loads((HERE / "order.avsc").read_text())
        references = [SchemaReference("shop.Customer", "avro-customer", 1)]
        self.schemas = [Schema(json.dumps(s), "AVRO", references) for s in (second | {"fields": second["fields"][:-1]}, second)]
        self.deserializers = [AvroDeserializer(REGISTRY)] * 2
        self.strict = [AvroDeserializer(REGISTRY, return_record_name=True)] * 2

    def serializer(self, version, conf):
        return AvroSerializer(REGISTRY, self.schemas[version], conf=conf)

    def value(self, i):
        return order(i) | {"total": total(i), "created": created(i), "note": [None, "ring", i][i % 3],
                           "payment": (["shop.Card", "shop.Invoice"][i % 2], {"ref": "r"}), "tags": {"k": "v"},
                           "token": b"\x00\xff"}


class Protobuf:
    def __init__(self):
        self.classes = [self.compile(""), self.compile("string channel = 10;")]
        self.deserializers = self.strict = [ProtobufDeserializer(c, {}, REGISTRY) for c in self.classes]

    @staticmethod
    def compile(last_field):
        known = descriptor_pb2.FileDescriptorSet()
        for module in timestamp_pb2, decimal_pb2:
            module.DESCRIPTOR.CopyToProto(known.file.add())
        with tempfile.TemporaryDirectory() as tmp:
            Path(tmp, "known").write_bytes(known.SerializeToString())
            Path(tmp, "customer.proto").write_text(CUSTOMER_PROTO)
            Path(tmp, "order.proto").write_text(ORDER_PROTO % last_field)
            subprocess.run(["protoc", "-I.", "--descriptor_set_in=known", "--include_imports", "-oall", "order.proto"],
                           cwd=tmp, check=True)
            files = descriptor_pb2.FileDescriptorSet.FromString(Path(tmp, "all").read_bytes())
        pool = descriptor_pool.DescriptorPool()
        for file in files.file:
            pool.Add(file)
        return message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order"))

    def serializer(self, version, conf):
        return ProtobufSerializer(self.classes[version], REGISTRY, conf)

    def value(self, i):
        message = self.classes[i % 2](**order(i), **{["card", "invoice"][i % 2]: "r"}, tags={"k": "v"}, token=b"\x00\xff")
        message.total.ParseFromString(decimal_to_protobuf(total(i), 2).SerializeToString())
        message.created.FromDatetime(created(i))
        return message


class Json:
    def __init__(self):
        customer = {"type": "object", "properties": {"name": {"type": "string"}}, "required": ["name"]}
        REGISTRY.register_schema("json-customer", Schema(json.dumps(customer), "JSON"))
        first = {"title": "Order", "properties": {"id": {"type": "integer"}, "customer": {"$ref": "customer.json"}}}
        references = [SchemaReference("customer.json", "json-customer", 1)]
        self.schemas = [Schema(json.dumps(s), "JSON", references) for s in (first, first | {"required": ["channel"]})]
        self.deserializers = self.strict = [JSONDeserializer(None, schema_registry_client=REGISTRY)] * 2

    def serializer(self, version, conf):
        return JSONSerializer(self.schemas[version], REGISTRY, conf=conf)

    value = staticmethod(order)


FORMATS = {"avro": Avro, "protobuf": Protobuf, "json": Json}


def write(start, end):
    producer, errors = Producer({"bootstrap.servers": BROKERS, "enable.idempotence": True}), []
    for topic, make in FORMATS.items():
        form = make()
        in_front, in_header = ([form.serializer(version, conf) for version in (0, 1)]
                               for conf in ({}, {"schema.id.serializer": header_schema_id_serializer}))
        for i in range(int(start), int(end)):
            headers = []
            serializer = (in_front if i % 5 else in_header)[i % 2]
            data = serializer(form.value(i), SerializationContext(topic, MessageField.VALUE, headers))
            producer.produce(topic, data, str(i), headers=headers, on_delivery=lambda error, _: error and errors.append(error))
    assert producer.flush(120) == 0 and not errors, errors


def batches(topic, count):
    consumer = Consumer({"bootstrap.servers": BROKERS, "group.id": "unused", "enable.auto.commit": False})
    consumer.assign([TopicPartition(topic, 0, 0)])
    while count > 0:
        messages = consumer.consume(min(count, 10_000), 60)
        assert messages and not any(m.error() for m in messages), f"{count} records of {topic} are missing"
        count -= len(messages)
        yield [(int(m.key()), m.value(), SerializationContext(topic, MessageField.VALUE, m.headers())) for m in messages]
    consumer.close()


def read(count):
    for topic, make in FORMATS.items():
        form, seen = make(), set()
        for batch in batches(topic + "-back", int(count)):
            for i, data, context in batch:
                got = form.strict[i % 2](data, context)
                assert got == form.value(i), f"{topic}: got {got}, want {form.value(i)}"
                seen.add(i)
        assert seen == set(range(int(count)))


def measure(topic, count):
    """Counts only the time in the deserializer, without that for fetching."""
    deserializers, seconds = FORMATS[topic]().deserializers, 0
    for batch in batches(topic, int(count)):
        began = time.perf_counter()
        for i, data, context in batch:
            deserializers[i % 2](data, context)
        seconds += time.perf_counter() - began
    print(seconds)


{"write": write, "read": read, "time": measure}[sys.argv[3]](*sys.argv[4:])
