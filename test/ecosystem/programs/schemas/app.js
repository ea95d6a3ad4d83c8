// Writes and reads orders with the registry client of kafkajs. It has the commands write and read of app.py.
//
// That client leaves logical types to the application, and writes no indexes before a Protobuf message.
const assert = require("node:assert/strict");
const fs = require("node:fs");
const avsc = require("avsc");
const Long = require("long");
const { Kafka, logLevel, Partitioners } = require("kafkajs");
const { SchemaRegistry } = require("@kafkajs/confluent-schema-registry");

const [brokers, host, command, ...counts] = process.argv.slice(2);
const kafka = new Kafka({ brokers: brokers.split(","), logLevel: logLevel.NOTHING, retry: { retries: 10 } });

const bigLong = avsc.types.LongType.__with({
  fromBuffer: (buffer) => buffer.readBigInt64LE(),
  toBuffer: (n) => Buffer.from(BigInt64Array.of(n).buffer),
  fromJSON: BigInt, toJSON: Number, isValid: (n) => typeof n === "bigint", compare: (a, b) => Math.sign(Number(a - b)),
});
const typeHook = (schema) => (schema === "long" || schema.type === "long" ? bigLong : undefined);
const registry = new SchemaRegistry({ host }, { AVRO: { typeHook, wrapUnions: true } });

const file = (name) => fs.readFileSync(`${__dirname}/${name}`, "utf8");
const id = (i) => 2n ** 63n - 1n - BigInt(i);
const millis = (i) => Date.UTC(2026, 1, 14, 8) + 1000 * i + 123;
const order = (i) => ({
  customer: { name: `Müller <b>"${i}"`, tier: ["BASIC", "GOLD"][i % 2] },
  items: Array.from({ length: i % 3 }, (_, n) => ({ sku: `A-${n}`, weight: n + 0.1 })),
  ...(i % 2 ? { channel: "app" } : {}),
});

function total(i) {
  const cents = (i % 2 ? -1n : 1n) * (1234567890123456789000n + BigInt(i % 100));
  return Buffer.from(BigInt.asUintN(72, cents).toString(16).padStart(18, "0"), "hex");
}

const secondAvro = JSON.parse(file("order.avsc"));
const orderProto = (lastField) => `syntax = "proto3"; package shop;
  import "customer.proto"; import "google/protobuf/timestamp.proto";
  message Order {
    int64 id = 1; Customer customer = 2; google.protobuf.Timestamp created = 4;
    oneof payment { string card = 5; string invoice = 6; }
    message Item { string sku = 1; double weight = 2; }
    repeated Item items = 7; map<string, string> tags = 8; bytes token = 9; ${lastField}
  }`;
const firstJSON = { $id: "https://example.com/order.json", type: "object", properties: { customer: { $ref: "customer.json" } } };

const formats = {
  avro: {
    type: "AVRO",
    references: { "shop.Customer": file("customer.avsc") },
    versions: [{ ...secondAvro, fields: secondAvro.fields.slice(0, -1) }, secondAvro].map((s) => JSON.stringify(s)),
    value: (i) => ({
      ...order(i), id: id(i), total: total(i), created: BigInt(millis(i)), note: [null, { string: "ring" }, { int: i }][i % 3],
      payment: { [["shop.Card", "shop.Invoice"][i % 2]]: { ref: "r" } }, tags: { k: "v" }, token: Buffer.of(0, 255),
    }),
    plain: (value) => structuredClone(value),
  },
  protobuf: {
    type: "PROTOBUF",
    references: {
      "customer.proto": `syntax = "proto3"; package shop;
        message Customer { string name = 1; enum Tier { BASIC = 0; GOLD = 1; } Tier tier = 2; }`,
      "google/protobuf/timestamp.proto": `syntax = "proto3"; package google.protobuf;
        message Timestamp { int64 seconds = 1; int32 nanos = 2; }`,
    },
    versions: [orderProto(""), orderProto("string channel = 10;")],
    value: (i) => ({
      ...order(i), id: Long.fromString(`${id(i)}`), customer: { ...order(i).customer, tier: i % 2 },
      created: { seconds: Math.floor(millis(i) / 1000), nanos: 123e6 }, [["card", "invoice"][i % 2]]: "r", tags: { k: "v" },
      token: Buffer.of(0, 255),
    }),
    plain: (value, { $type }) => $type.toObject($type.fromObject(value), { longs: String, bytes: String, defaults: true }),
  },
  json: {
    type: "JSON",
    references: { "customer.json": `{"$id": "https://example.com/customer.json", "type": "object", "required": ["name"]}` },
    versions: [firstJSON, { ...firstJSON, required: ["channel"] }].map((s) => JSON.stringify(s)),
    value: order,
    plain: (value) => value,
  },
};

async function register(topic, { type, references, versions }) {
  const listed = [];
  for (const [name, schema] of Object.entries(references)) {
    const subject = `${topic}-${listed.length}`;
    await registry.register({ type, schema }, { subject });
    listed.push({ name, subject, version: 1 });
  }
  const ids = [];
  for (const schema of versions) {
    const options = { subject: `${topic}-value` };
    ids.push((await registry.register({ type, schema, references: listed }, options)).id);
  }
  return ids;
}

async function write(start, end) {
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
  await producer.connect();
  for (const [topic, format] of Object.entries(formats)) {
    const ids = await register(topic, format);
    const messages = [];
    for (let i = start; i < end; i++) {
      messages.push({ key: `${i}`, value: await registry.encode(ids[i % 2], format.value(i)) });
    }
    await producer.send({ topic, messages });
  }
  await producer.disconnect();
}

async function read(count) {
  const consumer = kafka.consumer({ groupId: "back" });
  const topics = Object.keys(formats).map((name) => `${name}-back`);
  await consumer.subscribe({ topics, fromBeginning: true });
  const records = new Map();
  await new Promise((resolve) => consumer.run({
    eachMessage: ({ topic, message }) => records.set(`${topic} ${message.key}`, message.value).size === topics.length * count && resolve(),
  }));
  await consumer.disconnect();
  for (const [name, format] of Object.entries(formats)) {
    for (let i = 0; i < count; i++) {
      const got = await registry.decode(records.get(`${name}-back ${i}`));
      assert.deepEqual(format.plain(got, got), format.plain(format.value(i), got));
    }
  }
}

({ write, read })[command](...counts.map(Number));
