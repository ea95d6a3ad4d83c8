//go:build cluster

package kafkadiff

import (
	"fmt"
	"strconv"
	"strings"
)

// The matchers for the rows of intendedDifferences that are about transactions.

func staleInit(d *difference) bool {
	kafkaAborted := d.kafkaAnswer.get("First.ErrorCode") != absent && d.vtopAnswer.get("First.ErrorCode") == absent
	kafkaForgot := len(d.side.state(0).epochs) > 1 &&
		(d.codes("PRODUCER_FENCED", "NONE") || d.codes("INVALID_PRODUCER_EPOCH", "NONE"))
	return d.kafkaAnswer["Stale"] == "true" &&
		(kafkaAborted || kafkaForgot || d.path == "Transaction" && d.kafka == "Empty []")
}

func repeatedEnding(d *difference) bool {
	e, _ := d.step.action.(end)
	state := map[bool]string{true: "CompleteCommit []", false: "CompleteAbort []"}[e.Commit]
	return d.kafkaAnswer["Repeat"] == "true" && d.kafkaAnswer["Transaction"] == state &&
		d.vtopAnswer["Transaction"] == state && (d.step.version == 5 && e.Commit && d.codes("INVALID_TXN_STATE", "NONE") ||
		d.step.version < 5 && (d.codes("PRODUCER_FENCED", "NONE") || d.codes("INVALID_PRODUCER_EPOCH", "NONE")))
}

func refusalAddsNothing(d *difference) bool {
	w, _ := d.step.action.(write)
	o, _ := d.step.action.(sendOffset)
	return (w.Mistake == "control batch" || o.Member || o.Metadata > 4096) && d.path == "Transaction" &&
		!d.kafkaAnswer.succeeded() && strings.HasPrefix(d.kafka, "Ongoing") &&
		(!strings.HasPrefix(d.vtop, "Ongoing") || len(d.vtop) < len(d.kafka))
}

func oldEndingOfImplicit(d *difference) bool {
	return is[end](d) && d.step.version < 5 && d.kafkaAnswer["Implicit"] == "true" &&
		(d.codes("NONE", "CONCURRENT_TRANSACTIONS") || d.path == "CurrentEpoch" && d.vtop == fmt.Sprint(integer(d.kafka)+1))
}

func integer(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}

// codeOfTheVersion matches if vtop's code is the one for the version. Kafka verifies the writes of several clients
// together, and then answers all of them in the same way.
func codeOfTheVersion(d *difference) bool {
	if is[write](d) && d.step.version >= 11 || is[sendOffset](d) && d.step.version >= 4 {
		return d.codes("INVALID_TXN_STATE", "TRANSACTION_ABORTABLE")
	}
	return (is[write](d) || is[sendOffset](d)) && d.codes("TRANSACTION_ABORTABLE", "INVALID_TXN_STATE")
}

// checksEveryWrite matches a request that Kafka has not shown to its coordinator.
func checksEveryWrite(d *difference) bool {
	w, _ := d.step.action.(write)
	o, _ := d.step.action.(sendOffset)
	return (w.As == "unknown id" || o.As == "unknown id") && d.codes("NONE", "INVALID_PRODUCER_ID_MAPPING") ||
		(w.As == "empty id" || o.As == "empty id") && d.codes("NONE", "INVALID_REQUEST")
}

func idleID(d *difference) bool {
	entry, _, _ := strings.Cut(d.path, "].")
	if l, ok := d.step.action.(listTransactions); ok {
		return l.Longer > 0 && d.vtop == absent && d.kafkaAnswer[entry+"].TransactionState"] != "Ongoing"
	}
	return d.field() == "TransactionStates.StartTimestamp" && d.vtop == "-1" && d.kafkaAnswer[entry+"].State"] != "Ongoing"
}

func otherProducerFields(d *difference) bool {
	switch d.field() {
	case "Topics.Partitions.ActiveProducers.CoordinatorEpoch":
		return d.kafka != absent && integer(d.kafka) >= 0 && integer(d.vtop) > 0
	case "Topics.Partitions.ActiveProducers.LastTimestamp":
		return d.kafka != absent && d.vtop != absent
	}
	return false
}

func stableBelowStart(d *difference) bool {
	index, ok := d.rangeIndex()
	if !ok {
		_, err := fmt.Sscanf(d.path[max(strings.Index(d.path, "Partitions["), 0):], "Partitions[%d]", &index)
		ok = err == nil
	}
	k, _ := d.step.action.(seek)
	if !ok || !d.side.transactions || !strings.HasSuffix(d.path, ".LastStableOffset") &&
		!(k.Committed && k.Special == -1 && strings.HasSuffix(d.path, ".Offset")) {
		return false
	}
	start := d.side.contents(index).start
	return integer(d.kafka) >= 0 && integer(d.kafka) < start && d.vtop == fmt.Sprint(start)
}
