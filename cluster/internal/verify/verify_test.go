package verify

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/peerpb"
)

func TestPass_ServesOnlyWhileItIsFresh(t *testing.T) {
	began := time.Unix(1000, 0)
	ended := began.Add(time.Minute)
	for name, c := range map[string]struct {
		pass  pass
		since time.Time
		want  bool
	}{
		"it is running":                 {pass{began: began}, ended, true},
		"it ended after the question":   {pass{began: began, ended: ended, complete: true}, began, true},
		"it is younger than it took":    {pass{began: began, ended: ended, complete: true}, ended.Add(time.Second), true},
		"it is older than it took":      {pass{began: began, ended: ended, complete: true}, ended.Add(time.Hour), false},
		"it could not read all records": {pass{began: began, ended: ended}, began, false},
	} {
		if got := c.pass.serves(nil, c.since); got != c.want {
			t.Errorf("%s: serves is %t", name, got)
		}
	}
}

// A question keeps its age while the voter reads, and begins again after whatever could have made a result stale.
func TestAsker_BeginsAgainAfterAnInterruption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var last *peerpb.LogEndsItem
		var state string
		asker := NewAsker(func(_ context.Context, _ vtop.NodeName,
			req *peerpb.LogEndsRequest) (*peerpb.LogEndsResponse, error) {
			if last = req.Items[0]; state == "down" {
				return nil, errors.New("down")
			}
			return &peerpb.LogEndsResponse{Results: []*peerpb.LogEndsResult{{State: state, Reading: last.CheckRecords}}}, nil
		})
		rg := &fsm.Range{ConfigVersion: 1, Target: []vtop.NodeName{"n1"}}
		ask := func(pause time.Duration) {
			time.Sleep(pause)
			asker.Ask(t.Context(), []Question{{Range: rg, Voters: []fsm.Replica{{Replica: vtop.Replica{Node: "n1", ID: 1}}},
				Read: func(answers Answers) bool { return len(answers) == 1 }}})
		}
		ask(0)
		for name, interrupt := range map[string]func(){
			"damage":       func() { state = stateDamaged; ask(0); ask(0) },
			"silence":      func() { state = "down"; ask(0); ask(0) },
			"other voters": func() { rg.ConfigVersion++ },
			"other target": func() { rg.Target = append([]vtop.NodeName{"n2"}, rg.Target...) },
			"a long pause": func() { time.Sleep(time.Minute) },
		} {
			if ask(time.Second); !last.CheckRecords || last.WaitedMs != 1000 {
				t.Fatalf("before %s: the request is %v", name, last)
			}
			if interrupt(); state != "" && last.CheckRecords {
				t.Errorf("%s: the voter must still read", name)
			}
			state = ""
			if ask(time.Second); !last.CheckRecords || last.WaitedMs != 0 {
				t.Errorf("after %s: the request is %v", name, last)
			}
		}
	})
}
