package drill

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/drill/audit"
)

// Retention may delete records after the drill has asked for the start offsets, and before it has read them.
func TestRun_RetentionDuringTheReadIsNoLoss(t *testing.T) {
	t.Parallel()
	const deleted = 5
	f := newFake(t)
	f.trimWhenReadAgain(deleted)
	cfg := f.config("leader-transfer")
	cfg.Ranges = 1
	r := run(t, f, cfg)
	for _, name := range []string{audit.K1, audit.K2} {
		if got := checkNamed(r, name); !got.Held {
			t.Errorf("%s: %+v", name, got)
		}
	}
	if got, want := checkNamed(r, audit.K1).Looked, r.Load.Acked-deleted; got != want {
		t.Errorf("K1 claims to have checked %d records, want %d", got, want)
	}
	if !slices.ContainsFunc(r.Notes, func(n string) bool { return strings.Contains(n, "deleted 5 acknowledged records") }) {
		t.Errorf("no note names the records that were not checked: %q", r.Notes)
	}
}

// trimWhenReadAgain moves the start of the only range when a second reader asks for its first record.
func (f *fakeAdmin) trimWhenReadAgain(start int64) {
	passed := false
	f.kafka.ControlKey(int16(kmsg.Fetch), func(req kmsg.Request) (kmsg.Response, error, bool) {
		f.kafka.KeepControl()
		for _, topic := range req.(*kmsg.FetchRequest).Topics {
			offset := topic.Partitions[0].FetchOffset
			if offset == 0 && passed {
				if err := f.kafka.DeleteRecords(f.kafka.TopicIDInfo(topic.TopicID).Topic, 0, start); err != nil {
					f.t.Error(err)
				}
			}
			passed = passed || offset > start
		}
		return nil, nil, false
	})
}
