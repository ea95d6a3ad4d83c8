//go:build cluster

package kafkadiff

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/internal/service/defaults"
	"github.com/vtop-log/vtop/topicconfig"
)

// rank is the consequence of a difference for someone who comes from Kafka. Zero is not a rank, so that
// TestDocs_Differences fails for a row without one.
type rank int

const (
	// risky can lose, skip or repeat records, or stop an application that works with Kafka.
	risky rank = iota + 1
	// needsChange needs a changed setting or script.
	needsChange
	// safer keeps or delivers records, or lets a client continue, where Kafka may not.
	safer
	// detail is only another error code or detail.
	detail
)

// intended is a difference between Kafka and vtop that is not a bug. The texts are a row in docs/kafka-differences.md.
type intended struct {
	rank              rank
	when, kafka, vtop string
	// matches recognizes the difference, and nothing else. It is nil if no script can cause the difference. A match of
	// an error code also covers the other fields of the part that has that code.
	matches func(d *difference) bool
	// diverges reports whether the servers have different states afterwards, which ends the script.
	diverges func(d *difference) bool
}

var intendedDifferences = append([]intended{
	// Produce
	{rank: detail,
		when:  "A batch cannot be decoded, or has an unknown codec",
		kafka: "often UNKNOWN_SERVER_ERROR", vtop: "INVALID_RECORD, with the reason",
		matches: func(d *difference) bool {
			return d.codes("UNKNOWN_SERVER_ERROR", "INVALID_RECORD") && d.hasFlaw(undecodable...)
		}},
	{rank: risky,
		when:  "A batch has wrong offset deltas, more records than its header says, or the LogAppendTime attribute",
		kafka: "stores some such batches", vtop: "INVALID_RECORD",
		matches: func(d *difference) bool {
			return (d.codes("NONE", "INVALID_RECORD") || d.codes("OUT_OF_ORDER_SEQUENCE_NUMBER", "INVALID_RECORD") ||
				d.codes("INVALID_PRODUCER_EPOCH", "INVALID_RECORD") || d.codes("MESSAGE_TOO_LARGE", "INVALID_RECORD")) &&
				d.hasFlaw("offset delta 1000", "count too low", "append time set")
		},
		diverges: func(d *difference) bool { return d.kafkaAnswer["Appended"] != "0" }},
	{rank: detail,
		when:  "A request is invalid in two ways",
		kafka: "reports one of the two errors", vtop: "may report the other one", matches: twoFaults},
	{rank: detail,
		when:  "A batch is refused",
		kafka: "may add the log start and the indexes of the invalid records", vtop: "returns only the code and a message",
		matches: func(d *difference) bool {
			return (is[produce](d) || is[write](d)) && !d.vtopAnswer.succeeded() &&
				(d.field() == "Topics.Partitions.LogStartOffset" && d.vtop == "-1" ||
					strings.Contains(d.path, ".ErrorRecords[") && d.vtop == absent)
		}},
	{rank: detail,
		when:  "An idempotent producer repeats a stored batch",
		kafka: "returns the batch's greatest timestamp as the append time",
		vtop:  "returns none, or the current time with LogAppendTime",
		matches: func(d *difference) bool {
			return d.field() == "Topics.Partitions.LogAppendTime" && d.vtopAnswer.isDuplicate() &&
				(d.vtop == "-1" || d.vtop == "now")
		}},
	{rank: safer,
		when:  "An idempotent producer continues after a restart",
		kafka: "remembers only its last batch, or nothing if all records were deleted",
		vtop:  "remembers its last five batches", matches: forgottenByKafka,
		diverges: func(d *difference) bool { return d.kafkaAnswer["Appended"] != d.vtopAnswer["Appended"] }},
	{rank: risky,
		when:  "An idempotent producer that the range does not know begins with a sequence above 0",
		kafka: "stores the batch, even if an earlier one is missing",
		vtop: "NOT_ENOUGH_REPLICAS, and [stores the batch when the client retries](guarantees.md#idempotent-producers). " +
			"So the producer needs retries"},
	{rank: risky,
		when:  "A batch has the sequence number of a recent one, but other records",
		kafka: "acknowledges it without storing it, or returns OUT_OF_ORDER_SEQUENCE_NUMBER if the count differs",
		vtop: "NOT_ENOUGH_REPLICAS for two seconds, and then [stores it](guarantees.md#idempotent-producers). That " +
			"saves records that Kafka loses. But a producer that changes its records in a retry can get an error for " +
			"stored records, or store them twice",
		matches: func(d *difference) bool {
			p, _ := d.step.action.(produce)
			stored := d.kafkaAnswer["Appended"] == "0" && d.vtopAnswer["Appended"] != "0"
			return p.Sequence == "zero" && (stored || d.codes("NONE", "NOT_ENOUGH_REPLICAS") ||
				d.codes("OUT_OF_ORDER_SEQUENCE_NUMBER", "NOT_ENOUGH_REPLICAS"))
		},
		diverges: func(d *difference) bool { return d.kafkaAnswer["Appended"] != d.vtopAnswer["Appended"] }},
	{rank: detail,
		when:  "The leader changes after it has appended a batch",
		kafka: "NOT_LEADER_OR_FOLLOWER", vtop: "REQUEST_TIMED_OUT, because the batch may be stored"},
	{rank: risky,
		when:  "A batch decompresses to more than [the limits](kafka-differences.md#validation-of-batches)",
		kafka: "stores it", vtop: "MESSAGE_TOO_LARGE"},

	// Transactions
	{rank: detail,
		when:  "A transaction's timeout exceeds 15 minutes",
		kafka: "INVALID_TRANSACTION_TIMEOUT by default",
		vtop:  "accepts up to 1 hour by default"},
	{rank: detail,
		when:  "A producer starts while its transactional id has an open transaction",
		kafka: "CONCURRENT_TRANSACTIONS until the abort is complete",
		vtop:  "aborts it and answers immediately",
		matches: func(d *difference) bool {
			return d.path == "First.ErrorCode" && d.codes("CONCURRENT_TRANSACTIONS", "NONE")
		}},
	{rank: safer,
		when: "InitProducerId does not name the current epoch",
		kafka: "may abort the open transaction, or forget how the last one ended. After a restart, it also fences " +
			"the previous epoch",
		vtop: "changes nothing, because the request may be delayed", matches: staleInit, diverges: always},
	{rank: safer,
		when:  "EndTxn repeats the last ending in the other generation of the protocol, or aborts after a timeout",
		kafka: "a fatal error, except in version 5 after a timeout", vtop: "succeeds", matches: repeatedEnding},
	{rank: detail,
		when: "EndTxn 5 commits after a timeout", kafka: "INVALID_TXN_STATE", vtop: "PRODUCER_FENCED, as in older versions",
		matches: func(d *difference) bool {
			e, _ := d.step.action.(end)
			return e.Commit && d.kafkaAnswer["Repeat"] == "true" && d.codes("INVALID_TXN_STATE", "PRODUCER_FENCED") &&
				strings.HasPrefix(d.kafkaAnswer["Transaction"], "CompleteAbort")
		}},
	{rank: safer,
		when:  "EndTxn 4 or older ends a transaction that the client has opened only by writing (KIP-890)",
		kafka: "keeps the epoch, so that a delayed write can open the next transaction",
		vtop: "raises the epoch. If an earlier transaction had the same epoch, the request may be its delayed ending, " +
			"and gets CONCURRENT_TRANSACTIONS", matches: oldEndingOfImplicit, diverges: always},
	{rank: risky,
		when: "A commit or abort (EndTxn 4 or older) comes over an older connection than the transaction's other " +
			"requests, or over one from before the coordinator moved away and back",
		kafka: "ends the transaction",
		vtop: "[closes the connection](transactions.md#what-the-older-protocol-cannot-guarantee), because the request " +
			"may be delayed. Clients retry, except kafkajs, which reports an error"},
	{rank: detail,
		when:  "A write is not part of an open transaction",
		kafka: "INVALID_TXN_STATE or TRANSACTION_ABORTABLE; under load, not always the one for the request's version",
		vtop:  "TRANSACTION_ABORTABLE from Produce 11 and TxnOffsetCommit 4 on", matches: codeOfTheVersion},
	{rank: risky,
		when:  "A transaction's later write to a partition names a wrong transactional id",
		kafka: "stores it", vtop: "refuses it, like the first write",
		matches: checksEveryWrite, diverges: always},
	{rank: detail,
		when:  "From Produce 12 and TxnOffsetCommit 5 on, a batch, member or metadata is invalid",
		kafka: "still adds the partition or the group, which may open a transaction", vtop: "changes nothing",
		matches: refusalAddsNothing, diverges: always},
	{rank: safer,
		when:  "A KIP-890 transaction begins in a partition with a sequence above 0",
		kafka: "usually refuses it too, but may store it",
		vtop:  "OUT_OF_ORDER_SEQUENCE_NUMBER, because an earlier batch is missing",
		matches: func(d *difference) bool {
			w, _ := d.step.action.(write)
			return w.Mistake == "gap" && d.kafkaAnswer["FirstOfEpoch"] == "true" &&
				d.codes("NONE", "OUT_OF_ORDER_SEQUENCE_NUMBER")
		}, diverges: always},
	{rank: safer,
		when: "The older protocol has opened a transaction, and its first batch in a partition has a sequence above 0 " +
			"and comes in Produce 12 or later",
		kafka: "OUT_OF_ORDER_SEQUENCE_NUMBER",
		vtop:  "stores the client's retry, because such producers keep their sequence across transactions",
		matches: func(d *difference) bool {
			w, _ := d.step.action.(write)
			return w.Mistake == "gap" && d.step.version >= 12 && d.kafkaAnswer["FirstOfEpoch"] == "true" &&
				d.kafkaAnswer["HasAdded"] == "true" && d.codes("OUT_OF_ORDER_SEQUENCE_NUMBER", "NONE")
		}, diverges: always},
	{rank: detail,
		when:  "A producer continues after its batch of another transaction or epoch was refused",
		kafka: "may return OUT_OF_ORDER_SEQUENCE_NUMBER", vtop: "answers as if that batch had never been sent",
		matches: func(d *difference) bool {
			w, _ := d.step.action.(write)
			return d.kafkaAnswer["AfterStray"] == "true" && w.Mistake != "gap" && d.kafka == "OUT_OF_ORDER_SEQUENCE_NUMBER"
		}, diverges: always},
	{rank: detail,
		when:  "A transactional id has no open transaction",
		kafka: "describes it with the start time of the last one, and lists it for a filter by duration",
		vtop:  "returns no start time, and leaves it out of such a list", matches: idleID},
	{rank: detail,
		when:  "A client calls DescribeProducers",
		kafka: "returns the coordinator's epoch, and the greatest timestamp of the producer's last batch",
		vtop: "returns the number of the producer's last transaction, and the range's greatest timestamp " +
			"at that batch", matches: otherProducerFields},
	{rank: safer,
		when:    "DeleteRecords or retention reaches an open transaction",
		kafka:   "deletes its records, and may report a last stable offset below the log start",
		vtop:    "retention stops there. After DeleteRecords, the last stable offset is at least the log start",
		matches: stableBelowStart},
	{rank: detail,
		when:  "A `read_committed` response has no record of an aborted transaction",
		kafka: "may still list that transaction", vtop: "may leave it out"},
	{rank: detail,
		when: "AddPartitionsToTxn has version 4 or 5", kafka: "serves it for brokers", vtop: "INVALID_REQUEST"},
	{rank: risky,
		when:  "A client sends WriteTxnMarkers, as `kafka-transactions abort` does",
		kafka: "writes the marker into the named partitions",
		vtop:  "aborts the transaction in all its partitions. It refuses a commit marker"},

	// Fetch, ListOffsets and OffsetForLeaderEpoch
	{rank: detail,
		when: "A fetch continues the session of another connection", kafka: "serves it",
		vtop: "FETCH_SESSION_ID_NOT_FOUND, so the client [opens a new one](kafka-differences.md#requests)"},
	{rank: detail,
		when:    "A range's next batch exceeds the response's size limit",
		kafka:   "returns a part of it",
		vtop:    "uses the room for the next range",
		matches: roomForNextRange},
	{rank: safer,
		when:  "A client has read from an epoch above the leader's, and the leader cannot confirm its lease",
		kafka: "OFFSET_OUT_OF_RANGE for Fetch, and the offset -1 for OffsetForLeaderEpoch",
		vtop:  "UNKNOWN_LEADER_EPOCH, so that the client keeps its position"},
	{rank: safer,
		when:    "A search by time, or for the greatest timestamp, follows DeleteRecords or compaction",
		kafka:   "may return a deleted record, or miss one that is left",
		vtop:    "returns the first remaining match",
		matches: exactSearch},
	{rank: detail,
		when: "ListOffsets has version 0", kafka: "closes the connection", vtop: "returns the start or the end of a range"},
	{rank: risky,
		when: "A client sets `client.rack`", kafka: "refers it to a follower only with `replica.selector.class`",
		vtop: "refers it to a replica in that rack if the nodes have `--rack`. Some clients then " +
			"[stall while that node is down](kafka.md#read-from-a-nearby-replica)"},
	{rank: detail,
		when: "A request repeats a group, topic or partition", kafka: "answers most of them repeatedly",
		vtop: "answers once, wherever the answer can be large"},

	// Compaction
	{rank: detail,
		when: "Compaction has removed records", kafka: "keeps the offsets of each batch, and returns some empty batches",
		vtop: "extends the remaining batches over the gaps, and leaves out empty ones. So a size limit may hold " +
			"more or fewer records", matches: compactedBatches},
	{rank: detail,
		when:  "Fetch 11 or older reaches the end of a range whose last batches have no records",
		kafka: "returns an empty batch",
		vtop: "extends the last batch that has records to the end of the range, and a client that is past those records " +
			"skips them. If there is no such batch, the fetch waits"},
	{rank: safer,
		when: "Compaction finds a record without a key", kafka: "removes it", vtop: "keeps it",
		matches: keepsKeyless, diverges: always},
	{rank: risky,
		when: "Retention or compaction needs the age of a segment", kafka: "uses the timestamps of the records",
		vtop: "uses the time at which it sealed (closed) the segment, and also seals idle ranges. So a record with an " +
			"old timestamp stays longer, and one with a future timestamp is deleted sooner"},

	// Groups
	{rank: detail,
		when: "A group has neither members nor offsets", kafka: "keeps it until the next cleanup",
		vtop: "may report that it does not exist", matches: emptyGroup},
	{rank: safer,
		when: "A committed offset has a leader epoch that its range has not reached, " +
			"or a non-member commits one below those of all records",
		kafka: "returns that epoch", vtop: "returns no epoch, so that clients continue at the offset", matches: foreignEpoch},
	{rank: safer,
		when:  "A static member of a classic group restarts with other topics",
		kafka: "gives it its old assignment until the next rebalance", vtop: "starts a rebalance",
		matches: func(d *difference) bool {
			right := func(a answer) bool { return a["Unread"] == "[]" && a["Unwanted"] == "[]" }
			return d.kafkaAnswer["OtherTopics"] == "true" && d.kafkaAnswer["Type"] == "classic" && right(d.vtopAnswer) &&
				!right(d.kafkaAnswer) && d.path != failedPath
		}, diverges: always},
	{rank: detail,
		when:  "A group returns to the classic protocol",
		kafka: "may answer its members with ILLEGAL_GENERATION", vtop: "asks them to join again",
		matches: func(d *difference) bool {
			return (is[startMember](d) || is[stopMember](d) || is[restartMember](d)) && d.field() == "Members.Errors" &&
				d.kafka == "[ILLEGAL_GENERATION]" && d.vtop == "[]"
		}},

	// Settings, ACLs and quotas
	{rank: needsChange,
		when:    "A topic does not set `min.insync.replicas`",
		kafka:   "always has a cluster default for it",
		vtop:    "describes the [majority of its replicas](kafka.md#restart-scripts)",
		matches: noDefaultMinimum},
	{rank: detail,
		when:  "A broker has a duration in several units, such as `log.retention.ms` and `log.retention.hours`",
		kafka: "describes each as it was set, or as null", vtop: "describes the value in effect in each, rounded down",
		matches: valueInEffect},
	{rank: needsChange,
		when:  "A cluster default has an unknown name, or a value that no topic may have",
		kafka: "stores some of them", vtop: "INVALID_REQUEST", matches: strictDefault},
	{rank: needsChange,
		when:  "A cluster default conflicts with a topic's own setting, as a maximum of the compaction lag below its minimum",
		kafka: "stores the default", vtop: "INVALID_REQUEST, with the topic's name", matches: conflictingDefault},
	{rank: detail,
		when: "A cluster default repeats an item of `log.cleanup.policy`, " +
			"or a limit of tiered storage exceeds the retention",
		kafka: "INVALID_REQUEST", vtop: "accepts the item, and without `--store` the limit",
		matches: func(d *difference) bool {
			set := d.setting()
			key, _ := topicconfig.Lookup(set.name)
			return is[alterDefault](d) && d.codes("INVALID_REQUEST", "NONE") && key.Check(set.value) == nil &&
				(set.value == "delete,delete" || hasAnyPrefix(set.name, []string{"local.retention.", "remote.copy.lag."}))
		}},
	{rank: needsChange,
		when:  "A request changes any broker setting but a cluster default for topics",
		kafka: "changes many of them", vtop: "INVALID_REQUEST, with the flag of `vtopd` if there is one"},
	{rank: needsChange,
		when:  "`min.insync.replicas` exceeds the majority of the replicas, or `unclean.leader.election.enable` is true",
		kafka: "accepts it", vtop: "refuses it: [`acks=all`](guarantees.md#the-promises) always means a majority",
		matches: func(d *difference) bool {
			set := d.setting()
			n, _ := strconv.Atoi(strings.TrimSpace(set.value))
			return d.codes("NONE", d.invalidValue()) && (set.name == "min.insync.replicas" && n > 1 ||
				set == setting{"unclean.leader.election.enable", "true"})
		}},
	{rank: detail,
		when: "`cleanup.policy` has an empty item", kafka: "INVALID_CONFIG", vtop: "ignores the item",
		matches: func(d *difference) bool {
			a, _ := d.step.action.(alterSetting)
			b, _ := d.step.action.(alterDefault)
			set := d.setting()
			return d.codes(d.invalidValue(), "NONE") && set.name == "cleanup.policy" &&
				(strings.HasSuffix(set.value, ",") || set.value == "" && cmp.Or(a.Op, b.Op) == kmsg.IncrementalAlterConfigOpAppend)
		}, diverges: func(d *difference) bool { return is[alterDefault](d) }},
	{rank: needsChange,
		when:  "An ACL has a host name, or a principal that is not `User:`, so that no client would match it",
		kafka: "stores it", vtop: "INVALID_REQUEST",
		matches: func(d *difference) bool {
			c, _ := d.step.action.(createACL)
			return (c.Host == "client.example" || c.Principal == "Group:staff") && d.codes("NONE", "INVALID_REQUEST")
		}, diverges: always},
	{rank: detail,
		when:  "An ACL has an operation or a pattern type that only filters may have",
		kafka: "UNKNOWN_SERVER_ERROR", vtop: "INVALID_REQUEST, with the reason",
		matches: func(d *difference) bool {
			c, _ := d.step.action.(createACL)
			return (c.Operation == kmsg.ACLOperationAny || c.Pattern == kmsg.ACLResourcePatternTypeMatch) &&
				d.codes("UNKNOWN_SERVER_ERROR", "INVALID_REQUEST")
		}},
	{rank: needsChange,
		when:  "A quota is for an IP address, or is `request_percentage` or `controller_mutation_rate`",
		kafka: "enforces it", vtop: "INVALID_REQUEST",
		matches: func(d *difference) bool {
			a, _ := d.step.action.(alterQuota)
			return (a.Key == "request_percentage" || a.Key == "controller_mutation_rate") &&
				d.codes("NONE", "INVALID_REQUEST")
		}},
}, intendedForShares...)

// intendedRow returns the row that explains a difference, or nil.
func intendedRow(d *difference) *intended {
	for i := range intendedDifferences {
		if row := &intendedDifferences[i]; row.matches != nil && row.matches(d) {
			return row
		}
	}
	return nil
}

func always(*difference) bool { return true }

func is[A action](d *difference) bool {
	_, ok := d.step.action.(A)
	return ok
}

// codes reports whether the difference is in an error code, with these values.
func (d *difference) codes(kafka, vtop string) bool {
	return strings.HasSuffix(d.path, "ErrorCode") && d.kafka == kafka && d.vtop == vtop
}

// undecodable are the flaws that a decoder of records fails on.
var undecodable = []string{"20 bytes of 0xff", "not compressed", "count 2^31-1", "count too high", "last record cut",
	"offset delta 1000", "codec 7"}

func (d *difference) hasFlaw(names ...string) bool {
	p, _ := d.step.action.(produce)
	return slices.Contains(names, p.Flaw)
}

// setting returns the setting that the step changes, if any.
func (d *difference) setting() setting {
	if a, ok := d.step.action.(alterSetting); ok {
		return a.Setting
	}
	if a, ok := d.step.action.(alterDefault); ok {
		return setting{defaults.TopicName(a.Setting.name), a.Setting.value}
	}
	a, _ := d.step.action.(replaceSettings)
	return a.Setting
}

// rangeIndex returns N for a path such as Range[N].Records.
func (d *difference) rangeIndex() (index int32, ok bool) {
	_, err := fmt.Sscanf(d.path, "Range[%d]", &index)
	return index, err == nil
}

// isDuplicate reports whether a produce has succeeded without a new record.
func (a answer) isDuplicate() bool { return a.succeeded() && a["Appended"] == "0" }

func twoFaults(d *difference) bool {
	switch a := d.step.action.(type) {
	case produce:
		keyless := slices.ContainsFunc(a.Records, func(r record) bool { return r.Key == "-" })
		return a.Acks == 2 && d.vtop == "INVALID_REQUIRED_ACKS" && d.kafka != "NONE" ||
			keyless && d.codes("INVALID_RECORD", "MESSAGE_TOO_LARGE") ||
			d.codes("INVALID_TIMESTAMP", "INVALID_RECORD") &&
				(keyless || d.hasFlaw(undecodable...) || d.hasFlaw("count too low", "append time set"))
	case write:
		return a.Mistake == "control batch" && d.vtop == "INVALID_RECORD" && d.kafka != "NONE"
	case sendOffset:
		return strings.HasSuffix(d.path, "ErrorCode") && d.kafka != "NONE" &&
			(a.Metadata > 4096 && d.vtop == "OFFSET_METADATA_TOO_LARGE" ||
				a.Member && slices.Contains([]string{"ILLEGAL_GENERATION", "UNKNOWN_MEMBER_ID", "GROUP_ID_NOT_FOUND"}, d.vtop))
	case commit:
		return a.Metadata > 4096 && d.codes("UNKNOWN_MEMBER_ID", "OFFSET_METADATA_TOO_LARGE")
	case alterDefault: // it is neither a default nor a list
		return a.Op >= kmsg.IncrementalAlterConfigOpAppend && a.Setting.value == "5" &&
			d.codes("INVALID_CONFIG", "INVALID_REQUEST")
	case alterSetting:
		return a.Absent && d.codes("INVALID_CONFIG", "UNKNOWN_TOPIC_OR_PARTITION")
	case replaceSettings:
		return a.Absent && d.codes("INVALID_CONFIG", "UNKNOWN_TOPIC_OR_PARTITION")
	}
	return false
}

// forgottenByKafka matches a batch out of sequence, from a producer that has written before a restart.
func forgottenByKafka(d *difference) bool {
	p, _ := d.step.action.(produce)
	if p.Sequence == "" || len(d.side.state(p.Range).epochs) == 1 {
		return false
	}
	if d.codes("OUT_OF_ORDER_SEQUENCE_NUMBER", "NONE") {
		return d.vtopAnswer.isDuplicate()
	}
	return d.side.state(p.Range).emptyAtRestart && d.vtopAnswer["Appended"] == "0" && d.kafkaAnswer["Appended"] != "0"
}

// roomForNextRange matches additional batches of the second range of a fetch, or fewer of them if a segment of the
// first range has ended early in Kafka.
func roomForNextRange(d *difference) bool {
	f, _ := d.step.action.(fetch)
	index, ok := d.rangeIndex()
	return ok && f.Both && index != f.Range && f.Limit != limit{} && d.vtopAnswer["WithinLimit"] == "true" &&
		(strings.HasPrefix(d.vtop, d.kafka) || len(d.side.state(f.Range).edges) > 1 && strings.HasPrefix(d.kafka, d.vtop))
}

// exactSearch matches if vtop has found what a scan of Kafka's own log finds.
func exactSearch(d *difference) bool {
	k, ok := d.step.action.(seek)
	if !ok || k.Special != 0 && k.Special != -3 || !d.kafkaAnswer.succeeded() || !d.vtopAnswer.succeeded() {
		return false
	}
	c := d.side.contents(k.Range)
	if c.start == 0 && d.side.compactions == 0 {
		return false
	}
	records, _ := decode(c.batches, c.start)
	offset, found := int64(-1), int64(-1)
	for _, r := range records {
		at := r.Timestamp.UnixMilli()
		if k.Special == -3 && at > found || k.Special == 0 && offset < 0 && at >= timeT+k.Time {
			offset, found = r.Offset, at
		}
	}
	part := fmt.Sprintf("Topics[%s].Partitions[%d].", theTopic, k.Range)
	return d.vtopAnswer[part+"Offset"] == fmt.Sprint(offset) && d.vtopAnswer[part+"Timestamp"] == timeName(found) &&
		d.kafkaAnswer[part+"Offset"] != fmt.Sprint(offset)
}

// compactedBatches matches other headers in the compacted part of a log, and another length of a limited fetch there.
func compactedBatches(d *difference) bool {
	index, ok := d.rangeIndex()
	compacted := d.side.state(index).compacted
	if !ok || compacted == 0 {
		return false
	}
	f, _ := d.step.action.(fetch)
	from := d.side.contents(index).start
	if index == f.Range {
		from = d.side.offset(index, f.From)
	}
	kafka, vtop := d.kafka, d.vtop
	switch d.field() {
	case "Range.Batches":
		inCompacted := func(line string) bool {
			var base int64
			_, _ = fmt.Sscanf(line, "%d", &base)
			return base < compacted
		}
		kafka, vtop = withoutLines(kafka, inCompacted), withoutLines(vtop, inCompacted)
	case "Range.Records":
		if vtop == "" && index == f.Range {
			return false // the first batch is exempt from the limits
		}
	default:
		return false
	}
	limited := from < compacted && (f.Limit != limit{} || f.RangeLimit != limit{})
	return kafka == vtop || limited && (strings.HasPrefix(kafka, vtop) || strings.HasPrefix(vtop, kafka))
}

func keepsKeyless(d *difference) bool {
	keyless := func(line string) bool { return strings.Contains(line, " key=null ") }
	return is[compaction](d) && d.field() == "Range.Records" && withoutLines(d.vtop, keyless) == d.kafka
}

func withoutLines(text string, drop func(line string) bool) string {
	return strings.Join(slices.DeleteFunc(slices.Collect(strings.Lines(text)), drop), "")
}

// foreignEpoch matches a committed epoch that is in the future, or below those of the leader and of every record.
func foreignEpoch(d *difference) bool {
	part, ok := strings.CutSuffix(d.path, "LeaderEpoch")
	if _, isOffset := d.kafkaAnswer[part+"Metadata"]; !ok || !isOffset || d.vtop != "-1" {
		return false
	}
	var restarts int
	if _, err := fmt.Sscanf(d.kafka, "epoch#%d", &restarts); err != nil {
		return d.kafka == fmt.Sprint(futureEpoch)
	}
	index, _ := strconv.Atoi(d.kafkaAnswer[part+"Partition"])
	epochs, batches := d.side.state(int32(index)).epochs, d.side.contents(int32(index)).batches
	return restarts < len(epochs)-1 && (len(batches) == 0 || int32(batches[0].Epoch()) > epochs[restarts])
}

// emptyGroup matches after a first commit that was refused, or after the last offset was deleted.
func emptyGroup(d *difference) bool {
	if d.side.committed == nil || len(d.side.committed) > 0 {
		return false
	}
	return is[deleteOffset](d) && d.codes("NONE", "GROUP_ID_NOT_FOUND") || is[commit](d) &&
		(d.codes("UNKNOWN_MEMBER_ID", "GROUP_ID_NOT_FOUND") || d.codes("UNKNOWN_MEMBER_ID", "ILLEGAL_GENERATION"))
}
