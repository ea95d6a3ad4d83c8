// Package clients runs real Kafka clients, each with its own library and runtime, against real vtopd processes, and
// writes the result for each client and feature to test/clients/README.md (make clients). The same scenarios run
// against other Kafka servers, so that differences are found and explained.
//
// A client is a small program under programs/. The driver, which is the tests of this package, starts it with the
// bootstrap servers as its argument. They exchange one JSON object per line. The program first prints:
//
//	{"id":0,"hello":{"client":"…","version":"…"}}
//
// The driver sends numbered commands on standard input. Several may run concurrently:
//
//	{"id":1,"op":"create_topic","topic":"t","ranges":3,"replicas":3}
//	{"id":2,"op":"produce","topic":"t","first":0,"count":100,"codec":"gzip","idempotent":true,"per_second":200}
//	{"id":3,"op":"consume","topic":"t","count":100}
//	{"id":4,"op":"group","topic":"t","group":"g","protocol":"classic","instance":""}
//	{"id":5,"op":"stop","of":4}
//	{"id":6,"op":"transact","topic":"t","transactional_id":"x","first":0,"count":100,"endings":["abort","commit"]}
//	{"id":7,"op":"spread","topics":["t","u"],"per_second":120,"apart":false}
//	{"id":8,"op":"share","topic":"t","group":"g"}
//
// produce writes the values first, first+1, … with acks=all to a topic with one range. Without count, it runs until
// stop. codec is empty, gzip, snappy, lz4 or zstd. consume reads all ranges from the start, without a group. group
// runs a member until stop; it starts at the beginning if no offset is committed, and commits the records that it has
// read. stop ends a command gracefully: flush, commit, leave. Closing standard input stops all commands.
//
// transact runs one transaction of count values for each ending, with one producer. The last transaction stays open
// until stop. With "source" and "group", a member of the group reads the values from that topic, and the transaction
// includes its offset. consume with "committed":true uses read_committed.
//
// spread writes the values 0, 1, … to the topics in turn until stop, with idempotence if the library has it. It sends
// one value for each topic at a time, in one call if the library has such a call, and does not wait for earlier sends.
// With "apart", which only kafkajs knows, each call has one topic and waits for that topic's previous call. spread
// reports each delivered value as a record, and each failure as a warning.
//
// share runs a member of a share group until stop. It accepts the records of each poll, and waits for the answer. If a
// poll has the value crash_at, the program ends 200 ms later without a word, so its client has fetched in advance. It
// works poll_ms on each poll that has records, and releases those whose ids are in the list releases.
//
// With "reset_to_end":true, a consumer that has lost its position continues at the end, as most libraries do by
// default. consume still begins at the start, and ignores the field if its library cannot separate the two.
//
// The program responds with events:
//
//	{"id":3,"records":[[range,offset,"value"],…]}   records that the application received
//	{"id":8,"accepted":[[range,offset,"value"],…]}  records whose acceptance was answered without an error
//	{"id":3,"warn":"…"}                             an informational message of the library
//	{"id":2,"done":true,"acked":100}                the end of a command
//
// The last event has "error" if an error reached the application, or "unsupported" if the library lacks the feature.
//
// If VTOP_USER is set, a program logs in with SCRAM-SHA-512 and VTOP_PASSWORD, over TLS with the CA in the file
// VTOP_CA. The files KCAT_CONFIG and VTOP_JAVA_CONFIG have the same settings for librdkafka and the Java client. They
// are empty otherwise.
//
// A program uses its library's defaults, except for settings that the test needs (session timeouts of six seconds) or
// that the library's manual recommends to all users. Its source gives the reason for each such setting.
package clients
