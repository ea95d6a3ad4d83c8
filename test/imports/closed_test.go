//go:build cluster

package imports

import (
	"cmp"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/vtop-log/vtop/test/harness"
)

func refusesWrites(t *testing.T, c *target, topic string) {
	t.Helper()
	leader, _ := c.Holder(topic, 0)
	resp, err := harness.DialRaw(t, leader.Kafka).Ask(harness.ProduceRequest(topic, 0, -1, 1), time.Minute)
	must(t, err)
	if code, _, _ := harness.Produced(resp); code != kerr.NotEnoughReplicas.Code {
		t.Errorf("a producer of %s gets %v, want NOT_ENOUGH_REPLICAS", topic, kerr.ErrorForCode(code))
	}
}

// Nothing but the import changes a copy: no producer, no marker of a transaction, no admin client, and no retention.
func TestClosed_OnlyTheImportChangesACopy(t *testing.T) {
	from, c := startTarget(t, 1), startTarget(t, 3)
	from.create("orders", 1)
	from.write("orders", "a", "a", "c")
	before, _, err := c.client().ProducerID(t.Context())
	must(t, err)
	start := "import start old --wait --topics orders.* --from " + from.address()
	c.ctl(start+" --dry-run", 0, "new: orders")
	from.create("_schemas", 1)
	c.ctl("import start old --dry-run --topics _schemas --from "+from.address(), 0, "belongs to a schema registry")
	c.ctl("import status old", 1, "not found")
	c.ctl(start, 0, "caught up")
	if _, lease := c.Holder("orders", 0); lease.Epoch <= 1_000_000 {
		t.Errorf("the copy has epoch %d, which the source may reach", lease.Epoch)
	}
	for _, n := range c.Nodes {
		resp, err := harness.DialRaw(t, n.Kafka).Ask(kmsg.NewPtrInitProducerIDRequest(), time.Minute)
		if must(t, err); resp.(*kmsg.InitProducerIDResponse).ProducerID < 1<<40 {
			t.Errorf("%s gives out %+v after the id %d", n.Name, resp, before)
		}
	}

	refusesWrites(t, c, "orders")
	abortTransactionOn(t, c, "orders")
	_, createErr := c.admin.CreateTopic(t.Context(), 1, -1, nil, "orders-2")
	grown, err := c.admin.CreatePartitions(t.Context(), 1, "orders")
	for _, err := range []error{createErr, cmp.Or(err, grown.Error()), c.trim("orders", 0, 1)} {
		if !errors.Is(err, kerr.PolicyViolation) {
			t.Errorf("got %v, want POLICY_VIOLATION", err)
		}
	}
	c.ctl("topic create orders-2", 3, "matches the topics of import old", "--exclude orders-2")
	c.ctl("topic trim orders/0 --before 1 --yes", 3, "at the source")
	c.ctl("topic alter orders --yes --config retention.ms=1 --config cleanup.policy=compact,delete", 0, "is imported")
	c.ctl("seal orders/0", 0)
	c.create("own", 1, "retention.ms=1")
	c.write("own", "a")
	c.ctl("seal own/0", 0)
	c.awaitOffsets(c.starts, "own", 1)

	fromSource := kgo.NewOffset().At(4).WithEpoch(1)
	early := c.client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"orders": {0: fromSource}}),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()))
	c.ctl("import verify old", 0, "compared 3 records")
	from.write("orders", "d", "e")
	if got := early.PollFetches(t.Context()); got.Err() != nil || string(got.Records()[0].Value) != "e" {
		t.Errorf("a consumer that was ahead of the copy gets %+v", got)
	}
	c.ctl("import verify old", 0, "compared 5 records")
	c.ctl("import verify old --bootstrap "+from.address(), 2, "belong to cluster")
}

// A restore and an undelete must not take a name that the import needs either. A standby can still run drills.
func TestClosed_NoCommandTakesAReservedName(t *testing.T) {
	from, c := startTarget(t, 1), startTarget(t, 3, "--store", t.TempDir())
	from.create("orders", 1)
	c.create("own", 1)
	c.ctl("backup now", 0)
	c.ctl("topic delete own", 0)
	c.ctl("import start old --wait --topics .* --from "+from.address(), 0)
	const reserved = "matches the topics of import old"
	c.ctl("restore --topic own --as other", 3, reserved)
	c.ctlSoon("topic undelete own", 3, reserved)
	c.ctl("topic create vtop-drill-own", 3, reserved)
	c.ctl("drill leader-transfer --duration 1s --interval 100ms", 0)
	c.ctl("import start old --exclude own", 0)
	c.ctlSoon("topic undelete own", 0)
}

// abortTransactionOn makes a marker due on a range. It would take the offset of the source's next record.
func abortTransactionOn(t *testing.T, c *target, topic string) {
	client := c.client(kgo.TransactionalID("early"), kgo.MaxVersions(kversion.V3_5_0()))
	id, epoch, err := client.ProducerID(t.Context())
	must(t, err)
	add := kmsg.AddPartitionsToTxnRequest{TransactionalID: "early", ProducerID: id, ProducerEpoch: epoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic, Partitions: []int32{0}}}}
	added, err := add.RequestWith(t.Context(), client)
	must(t, err)
	must(t, kerr.ErrorForCode(added.Topics[0].Partitions[0].ErrorCode))
	ended, err := (&kmsg.EndTxnRequest{TransactionalID: "early", ProducerID: id, ProducerEpoch: epoch}).
		RequestWith(t.Context(), client)
	must(t, err)
	must(t, kerr.ErrorForCode(ended.ErrorCode))
}

// While an import is cancelled, the source gets records, deletes some, and changes its topics.
func TestClosed_ACancelledImportContinues(t *testing.T) {
	from, c := startTarget(t, 1), startTarget(t, 1)
	from.create("orders", 1)
	from.write("orders", "a", "b", "c")
	must(t, from.trim("orders", 0, 1))
	start := "import start old --wait --topics orders.* --from " + from.address()
	c.ctl(start, 0)
	c.ctl("import cancel old", 0, "not being copied: orders")
	refusesWrites(t, c, "orders")
	from.write("orders", "d", "e", "f", "g")
	must(t, from.trim("orders", 0, 5))
	from.ctl("topic alter orders --yes --ranges 2", 0)
	from.ctl("topic alter orders --yes --config retention.ms=-1", 0)
	from.create("orders-2", 1)
	c.awaitOffsets(c.ends, "orders", 3)

	c.ctl(start, 0, "new: orders-2 continued: orders")
	if got := c.starts("orders"); !slices.Equal(got, []int64{5, 0}) {
		t.Errorf("the copy has caught up, but starts at %v", got)
	}
	c.ctl("import verify old", 0, "compared 2 records", "3 of 3 ranges")
	c.ctl("topic describe orders", 0, "retention.ms=-1")
	c.ctl("import status -o json", 0, `"end": 7, "lag": 0`, `"missed": 2`)
	if missed, err := c.Nodes[0].Metric(`vtop_import_missed_offsets{import="old"}`); missed != 2 {
		t.Errorf("the metric has %v missed offsets, want 2: %v", missed, err)
	}
	c.ctl("import start old --exclude orders-2", 0, "no longer selected")
	c.ctl("import start old --exclude orders-3", 0)
	from.create("orders-4", 1)
	open := from.client(kgo.TransactionalID("open"))
	must(t, cmp.Or(open.BeginTransaction(), open.ProduceSync(t.Context(), record("orders", 0, "k", "v")).FirstErr()))
	c.ctl("import status --wait", 0, "topics orders.*; excluded orders-2,orders-3", "orders-4 1 0", "source: 1 offset")
	c.ctl("import verify old", 0, "until open transactions end")
	c.ctl("import start old --reset-exclude", 0)
	c.ctl("import status", 0, "excluded -")
}
