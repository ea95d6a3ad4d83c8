package replica

import "testing"

func TestFlowQueue_LightFlowsPassHeavyOnes(t *testing.T) {
	var q flowQueue
	heavy, light := &flow{lastFrame: sendChunk}, &flow{lastFrame: 1000}
	for i, step := range []struct {
		push, want *flow
		inflight   int64
	}{
		{push: heavy, inflight: heavyWindow},
		{push: light, inflight: heavyWindow, want: light},
		{push: light, inflight: peerWindow},
		{push: light, want: light},
		{push: heavy, want: heavy},
	} {
		q.push(step.push)
		if got := q.pop(step.inflight); got != step.want {
			t.Fatalf("step %d: got flow %p, want %p (the light one is %p)", i, got, step.want, light)
		}
	}
	if q.pop(0) != nil {
		t.Error("a flow was queued twice")
	}
}

// Light flows are always ready here, and keep the window above the limit for heavy ones.
func TestFlowQueue_HeavyFlowsDoNotStarve(t *testing.T) {
	var q flowQueue
	heavy, light := &flow{lastFrame: sendChunk}, &flow{lastFrame: 16 << 10}
	sent := map[*flow]int{}
	for range 1000 {
		q.push(heavy)
		q.push(light)
		f := q.pop(peerWindow - 1)
		sent[f] += f.lastFrame
	}
	if share := float64(sent[heavy]) / float64(sent[heavy]+sent[light]); share < 0.4 || share > 0.6 {
		t.Errorf("the heavy flow sent %.2f of the bytes, want about half", share)
	}
}
