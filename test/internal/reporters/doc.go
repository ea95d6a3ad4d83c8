// Package reporters runs producers of librdkafka and of the Java client, and checks their delivery reports against the
// log. The producers are idempotent, and otherwise have their default settings.
//
// One process hosts all producers of a client library. It reads commands from its standard input:
//
//	PRODUCER open SEEDS [TRANSACTIONAL_ID]
//	PRODUCER send TOPIC RANGE NUMBER       the record's value is PRODUCER/NUMBER
//	PRODUCER init|begin|commit             librdkafka only
//	PRODUCER close
//
// It writes events to file descriptor 3:
//
//	PRODUCER delivered NUMBER OFFSET       the offset is negative if the client reports none
//	PRODUCER expired NUMBER ERROR          the client's timeout has passed
//	PRODUCER failed NUMBER ERROR           any other error of a record
//	PRODUCER fatal 0 ERROR                 a fatal error, or an exception from a command
//	PRODUCER done 0                        init, begin or commit has succeeded
package reporters
