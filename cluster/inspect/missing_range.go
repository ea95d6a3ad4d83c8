package inspect

import (
	"context"

	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const orAllRanges = ", or -1 for all ranges"

// checkRangeGiven refuses a body without a range, unless the topic has only one. orElse ends the list of the choices.
func checkRangeGiven(ctx context.Context, state *fsm.State, topic, orElse string) error {
	if !adminapi.LacksRange(ctx) {
		return nil
	}
	t, err := lookup.TopicNamed(state, topic)
	if err != nil || t.Ranges == 1 {
		return err
	}
	return adminapi.Errorf(adminapi.CodeInvalid, `the body lacks "range", and topic %s has %s`, t.Name,
		phrase.Counted(t.Ranges, "range")).
		WithHint(`nothing was changed; add "range" with a number from 0 to %d%s`, t.Ranges-1, orElse)
}
