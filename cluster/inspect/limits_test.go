package inspect

import (
	"fmt"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/kind"
)

func TestStatus_NamesALimitBeforeItIsReached(t *testing.T) {
	w, added := newWorld(t), 0
	for _, step := range []struct {
		quotas int
		want   string
	}{{8999, ""}, {9000, "9000 of 10000 quotas are in use"}, {10_000, "all 10000 quotas are in use"}} {
		cmd := &fsm.AlterClientQuotas{}
		for ; added < step.quotas; added++ {
			cmd.Items = append(cmd.Items, fsm.QuotaChange{SetFetch: true, Fetch: 1,
				Entity: fsm.QuotaEntity{Client: fsm.QuotaName{Match: fsm.QuotaExact, Name: fmt.Sprint(added)}}})
		}
		w.apply(cmd)
		got := ""
		for _, p := range w.status(w.survey()).Problems {
			if p.Kind == kind.Limit {
				got += p.Message
			}
		}
		if (got == "") != (step.want == "") || !strings.HasPrefix(got, step.want) {
			t.Errorf("with %d quotas: got %q, want %q", step.quotas, got, step.want)
		}
	}
}

func TestStatus_NamesAListenerThatOnlySomeNodesHave(t *testing.T) {
	w := newWorld(t)
	w.state = fsm.NewState()
	w.apply(&fsm.BootstrapCluster{ID: uuid(1), Level: fsm.LevelMax})
	w.apply(&fsm.RegisterNode{Name: "n1", Identity: fsm.Identity{Storage: uuid(2), RaftID: "a", Incarnation: 1,
		BootNonce: uuid(3), MaxLevel: fsm.LevelMax}})
	w.apply(&fsm.UpdateNode{Name: "n1", MoreKafka: new("outside:9093")})
	if got := missingListeners(&fsm.Node{MoreKafka: "outside:9094"}, w.state); got != nil {
		t.Errorf("with as many listeners: %+v", got)
	}
	if got := missingListeners(&fsm.Node{}, w.state); len(got) != 1 || !strings.Contains(got[0].Message, "but n1 has 2") {
		t.Errorf("with one listener: %+v", got)
	}
}
