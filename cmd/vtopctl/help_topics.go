package main

import (
	"github.com/vtop-log/vtop/cmd/internal/clientflags"
	"github.com/vtop-log/vtop/cmd/vtopctl/internal/helppage"
)

// helpTopics are the pages of vtopctl help that are not about one command.
var helpTopics = []helppage.Topic{
	{Name: "connection", Short: "addresses, profiles, TLS and logins", Text: connectionTopic,
		Flags: "endpoint profile timeout tls-* bootstrap kafka-*"},
	{Name: "rpk", Short: "if you know rpk or Kafka's tools", Text: rpkTopic},
	{Name: "reading", Short: "positions, groups, transactions and output formats", Text: readingTopic,
		Commands: "topic consume"},
	{Name: "writing", Short: "input formats, compacted topics and transactions", Text: writingTopic,
		Flags: "transaction-timeout abort", Commands: "topic produce"},
	{Name: "filters", Short: "search records by text, bytes or a jq condition", Text: filtersTopic,
		Flags: "filter key-hex key-base64 key-escaped"},
	{Name: "schemas", Short: "Avro, Protobuf and JSON Schema with a schema registry", Text: schemasTopic,
		Flags: "schema schema-version schema-message key-schema* decode-keys schema-registry*"},
	{Name: "queues", Short: "share groups, whose workers take single records", Text: queuesTopic, Flags: "queue ack",
		Commands: "group"},
	{Name: "drills", Short: "what a drill checks, and when it injects a fault", Text: drillsTopic,
		Commands: "drill, drill leader-kill, drill leader-pause, drill leader-transfer, drill node-restart, " +
			"drill cut-off, drill slow-disk, drill wipe-replica, drill repair"},
}

const connectionTopic = `Every command reaches the cluster through the admin port of any node.

  vtopctl status --endpoint node1,node2
  vtopctl status --endpoint node1 --tls-cert alice.crt --tls-key alice.key --tls-ca ca.crt
  vtopctl topic consume orders --bootstrap node1:9092 --kafka-tls --kafka-user alice

A profile saves these flags under a name: see vtopctl profile --help. Flags come first, then --profile, then variables,
and then the current profile. These variables set the defaults of the corresponding flags:
  VTOPCTL_ENDPOINT, VTOPCTL_PROFILE, VTOPCTL_TLS_CERT, VTOPCTL_TLS_KEY, VTOPCTL_TLS_CA

topic produce, topic consume, topic copy, import verify, drill and console also use the Kafka ports.
` + kafkaLoginHelp

const rpkTopic = `Most commands of rpk and of Kafka's tools work as you know them. If one would mean something else here, vtopctl
refuses it and names its own. A partition is a range, and partition 0 of orders is orders/0.

  vtopctl topic create orders -p 6 -r 3 -c retention.ms=7d
  vtopctl topics --describe --topic orders
  vtopctl consume orders -n 10
  vtopctl group seek billing --to start --topics orders

RPK, OR KAFKA'S TOOL                     VTOPCTL
cluster info, cluster health             status
redpanda admin brokers list              node list
cluster partitions list                  lease list
cluster config                           defaults describe, defaults alter
topic alter-config, configs --alter      topic alter --config
topic add-partitions                     topic alter --ranges, with the new total
topic trim-prefix, delete-records        topic trim
group seek, --reset-offsets              group offsets reset
security acl create, acls --add          acl add
security user create                     user create
reassign-partitions                      repair --replace, topic alter --replicas
leader-election                          lease transfer

These differ:
  --brokers, --bootstrap-server  only for commands that read or write records; the others need --endpoint
  topic consume                  stops at the end unless you add --follow, and skips aborted transactions
  -o                             is the output format; an offset is --offset, --from or --before
  -f                             is --follow for topic consume, and --file for topic produce
  --regex                        searches the records, and comes after the topic
  -k KEY -Z                      needs --file - to read values from a pipe, or --value '' to delete the key
  group offsets reset            acts unless you add --dry-run; Kafka's --reset-offsets still needs --execute
  group seek                     needs one topic, and also accepts one that the group has not read

These keep the defaults of the other tool:
  acl delete                     also removes the prefixed ACLs with the name; acl remove only the literal ones
  console-consumer               follows from the end, prints only values, and includes aborted transactions`

const readingTopic = `topic consume prints the records of each range in order.

  vtopctl topic consume orders --from 2026-02-14T08:00:00Z --until -1h
  vtopctl topic consume orders --last 1 --key order-17

--from and --until take a position, which applies to each range. --until is the first position that is not read.
  start, end            the oldest record; the next record that will be written
  1200                  an offset
  -5                    five offsets before the end
  2026-02-14T08:00:00Z  the first record with that timestamp or a later one; also -1h, -7d or @1771056000000

--last N prints the newest N matching records of the whole topic. So --last 1 --key K finds the present value of a key.

--group joins a consumer group, starts at its offsets and commits what was printed, so the group's other members will
not get those records. If the reader of a pipe ends early, as head does, the group gets the last records again. With
--no-commit it only shows what the group would read next. A search needs that flag, or --commit-unmatched.

Records of aborted transactions are skipped, and a range ends at the first record of an open transaction.
--isolation-level read_uncommitted prints them all, as Kafka's consumers do by default.

Formats (-o):
  table  one line for each record; binary data and control characters are escaped
  json   one object on each line, which topic produce reads back without loss
  raw    the values, each followed by --delimiter; they are escaped only for a terminal`

const writingTopic = `topic produce reads its input in one of these formats (--format):
  text  each line is the value of a record; line ends (LF or CRLF) and a byte order mark are removed
  json  objects as topic consume -o json or jq prints them: {"key":"k","value":"v"}, optionally with
        "headers":[{"key":"name","value":"v"}], "timestamp" in milliseconds and "range". A tombstone has "value":null,
        and binary data is in "key_base64" and "value_base64"
  raw   the whole input is the value of one record
  auto  json if the first object has a topic, a range, an offset and a value, as topic consume prints them; otherwise
        text. Dumps of rpk and of kcat -J count as json. If the first object only resembles a record, as one with just a
        key and a value does, the input is refused until you choose a format

  echo '{"key":"k","value":"v"}' | vtopctl topic produce orders --format json
  vtopctl topic consume orders -o json | jq 'select(.key == "order-17")' | vtopctl topic produce retries --create
  vtopctl topic produce prices --key-hex 00000000000003e8 --tombstone --value '' --partitioner librdkafka
  vtopctl topic produce orders --file import.txt --transactional-id import-1
  vtopctl topic produce orders --file import.txt --lines 11-

In a compacted topic, a record replaces a key's value only in the same range, and other clients choose other ranges. So
the command first looks for the keys, and refuses a record whose key is elsewhere. --range or --partitioner skips that.

For binary data, --key, --value and --header have variants with -hex, -base64 and -escaped, such as --value-hex 00ff.

The command stops at the first line that it can't write. It then lists the lines that are stored, and the value of
--lines that writes the others.

With --transactional-id, the complete input is one transaction: read_committed readers get all of its records or none.
It is committed at the end of the input, and aborted after an error or Ctrl-C. Use an id of your own, because any other
producer with the same id is fenced.`

const filtersTopic = `topic consume prints only the records that meet all of --key, --header, --grep or --regex, and --filter.

  vtopctl topic consume orders --grep timeout --ignore-case
  vtopctl topic consume orders --filter '.customer.id == 17'
  vtopctl topic consume orders --header-hex id=00ff

--grep finds a text however JSON spells it, so Müller also finds M\u00fcller. --key, --header and --grep also
take binary data as vtop shows it, if no record has that text itself. Their variants with -hex, -base64 and -escaped
leave no doubt. topic produce has the same variants of --key, --value and --header.

--filter takes a condition in jq's syntax. Its input is the value, as plain JSON or decoded, and $key is the key. The
command counts the records that the filter can't check, and fails if those are all, or if it can't compare their
values. A group stops before such a record.`

const schemasTopic = `topic consume, topic produce and console read and write Avro, Protobuf and JSON Schema with your schema registry.

  vtopctl topic consume orders --schema-registry http://registry:8081 --filter '.customer.id == 17'
  vtopctl topic produce orders --schema-registry http://registry:8081 --schema orders-value --value '{"total": 5}'

With --schema-registry, topic consume shows values as JSON, and --grep and --regex search that too. -o json keeps the
bytes, and adds value_decoded. A record that can't be decoded is shown raw with the reason, even in a search, because it
may match. That search exits with 1.

With --schema, topic produce takes each value as JSON, and encodes it. It registers no schema, and stops at a value that
does not fit. Of a record that topic consume has decoded, it encodes value_decoded if that was edited, or is from
another subject; otherwise it writes the original bytes. --key-schema does the same for keys.

These variables set the defaults of the corresponding flags:
  VTOPCTL_SCHEMA_REGISTRY, VTOPCTL_SCHEMA_REGISTRY_USER, VTOPCTL_SCHEMA_REGISTRY_PASSWORD_FILE,
  VTOPCTL_SCHEMA_REGISTRY_TOKEN_FILE, VTOPCTL_SCHEMA_REGISTRY_TLS_CA, VTOPCTL_SCHEMA_REGISTRY_TLS_CERT,
  VTOPCTL_SCHEMA_REGISTRY_TLS_KEY
Instead of a file, you can set ` + clientflags.RegistryPasswordVariable + `.`

const queuesTopic = `A queue is a topic that a share group reads. Its workers take single records, and acknowledge each one.
A new share group starts at the end of the topic, unless you change its share.auto.offset.reset.

  vtopctl group alter workers --config share.auto.offset.reset=earliest
  vtopctl topic produce jobs --value job-1 --create
  vtopctl topic consume jobs --group workers --queue -n 1 --ack reject
  vtopctl group describe workers

--queue makes --group a share group, and takes records as one of its workers, until it gets no more. --ack says what
happens to each printed record: accept finishes it, reject gives it up, and release returns it when the command ends.
A release counts as a delivery, so to look at a queue, read its topic without --group. In a pipe, a record counts as
printed once the next program has read it. A failed acknowledgement makes the exit code 1.`

const drillsTopic = `A drill creates a temporary topic, and produces and consumes continuously while it injects faults. At the end it reads
all records again and checks:

  K1  every acknowledged record is at the offset it was acknowledged at
  K2  all readers always see the same record at an offset
  K3  the start and end offsets that a client sees never decrease
  K4  the idempotent producer's records appear exactly once and in order
  K5  all replicas have identical bytes below the floor (checked with seal and scrub)
  K6  each epoch has one leader, and epochs increase
  K7  with --transactions: readers get all records of a committed transaction, and none of an aborted one

The drill injects a fault only when all replicas of the topic vote and follow their leader. It takes a node down only if
node safe-to-stop agrees. It injects one fault at a time, unless you set --parallel.

leader-pause and cut-off also report how long a client with default settings waited. That client fails the drill only if
one of its acknowledged records is lost.`
