package drill

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/drill/audit"
)

func TestRun_MeasuresTheDefaultClient(t *testing.T) {
	t.Parallel()
	for _, transactions := range []bool{false, true} {
		_, r := drillUntil(t, "leader-pause", func(_ *fakeAdmin, cfg *Config) { cfg.Transactions = transactions }, faults(1))
		c := r.DefaultClient
		if !r.Held() || r.Load.Read != r.Load.Acked || len(r.Notes) > 0 {
			t.Errorf("transactions %v: %s; load %+v, notes %q", transactions, r.Verdict(), r.Load, r.Notes)
		}
		if c.Sent == 0 || c.Acked != c.Sent || c.Delivered != c.Sent || len(c.Errors) > 0 || len(c.Faults) != len(r.Faults) {
			t.Fatalf("transactions %v: got %+v", transactions, c)
		}
		if f := c.Faults[0]; f.Node != "n1" || f.OnNode.Ranges != 1 || f.Others.Ranges != 1 {
			t.Errorf("got %+v, want one range on n1 and one on another node", f)
		}
	}
}

// answerFirstProduce answers the first Produce request without writing it. That request is the default client's,
// which starts before the drill's load.
func (f *fakeAdmin) answerFirstProduce(code int16) {
	f.kafka.ControlKey(kmsg.Produce.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := notLeader(req.(*kmsg.ProduceRequest)).(*kmsg.ProduceResponse)
		p := &resp.Topics[0].Partitions[0]
		p.ErrorCode, p.BaseOffset = code, 0
		return resp, nil, true
	})
}

func TestRun_ErrorOfTheDefaultClientFailsNothing(t *testing.T) {
	t.Parallel()
	f, r := drillUntil(t, "leader-pause", func(f *fakeAdmin, _ *Config) { f.answerFirstProduce(kerr.InvalidRecord.Code) },
		faults(1))
	if c := r.DefaultClient; c.Errors["producer: "+kerr.InvalidRecord.Error()] == 0 || c.Acked >= c.Sent {
		t.Errorf("got %+v, want a failed record", c)
	}
	if !r.Held() || len(f.topics) > 0 {
		t.Errorf("%s; topics left: %v", r.Verdict(), f.topics)
	}
}

func TestRun_LostRecordOfTheDefaultClientFailsK1(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("did not run: waits for a record that is lost")
	}
	f := newFake(t)
	f.answerFirstProduce(0)
	cfg := f.config("leader-pause")
	cfg.Ranges, cfg.Patience = 1, 2*time.Second
	r := run(t, f, cfg)
	if k1 := checkNamed(r, audit.K1); k1.Count == 0 || !strings.Contains(k1.Breaches[0], "default client") || !r.Kept {
		t.Errorf("got %+v, kept %v", k1, r.Kept)
	}
}
