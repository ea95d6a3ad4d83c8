// Package ecosystem runs unmodified programs that build on Kafka against three vtopd processes, and writes the results
// to test/ecosystem/README.md (make ecosystem). With -short, only Kafka Streams in its exactly-once mode and Kafka
// Connect run (make ecosystem-short).
//
// Each program has one file, with its entry for the page and its scenario. A framework also needs a small application,
// which is under programs/, next to the file that pins its version. The settings in an entry are both passed to the
// program and printed on the page. To run one program and keep its logs:
//
//	VTOP_KEEP=1 go test -tags cluster -v -run TestEcosystem/Flink ./test/ecosystem
package ecosystem
