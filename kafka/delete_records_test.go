package kafka

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Kafka's Partition.deleteRecordsOnLeader checks the policy before it looks at the offset.
func TestDeleteRecords_NeedsThePolicyDelete(t *testing.T) {
	c := newFakeCluster(t, 1, nil)
	ctx, cl := testContext(t), newClient(t, c.seeds())
	adm := kadm.NewClient(cl)
	for _, row := range []struct {
		topic, policy string
		before, start int64
		want          error
	}{
		{"compact", "compact", 1, 0, kerr.PolicyViolation},
		{"all", "compact", -1, 0, kerr.PolicyViolation},
		{"nothing", "compact", 0, 0, kerr.PolicyViolation},
		{"negative", "compact", -2, 0, kerr.PolicyViolation},
		{"above", "compact", 2, 0, kerr.PolicyViolation},
		{"both", "compact,delete", 1, 1, nil},
		{"delete", "delete", 1, 1, nil},
	} {
		mustSucceed(t, errOf(adm.CreateTopic(ctx, 1, 1, map[string]*string{"cleanup.policy": &row.policy}, row.topic)))
		record := &kgo.Record{Topic: row.topic, Key: []byte("k"), Value: []byte("v")}
		mustSucceed(t, cl.ProduceSync(ctx, record).FirstErr())
		deleted, err := adm.DeleteRecords(ctx, kadm.Offsets{row.topic: {0: {Topic: row.topic, At: row.before}}})
		if got := deleted[row.topic][0].Err; err != nil || !errors.Is(got, row.want) {
			t.Errorf("%s: got %v (%v), want %v", row.topic, got, err, row.want)
		}
		starts, err := adm.ListStartOffsets(ctx, row.topic)
		if got := starts[row.topic][0].Offset; err != nil || got != row.start {
			t.Errorf("%s: the log starts at %d (%v), want %d", row.topic, got, err, row.start)
		}
	}
}
