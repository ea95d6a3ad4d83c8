package pace

import (
	"context"
	"errors"
	"testing"
	"time"
)

// The wait is proportional to the bytes, and at most one second of idle time is credited.
func TestPacer_Due(t *testing.T) {
	p := New(1000)
	at := p.bucket.At
	if wait := p.due(500, at); wait != 500*time.Millisecond {
		t.Fatalf("wait %s", wait)
	}
	if wait := p.due(500, at.Add(500*time.Millisecond)); wait != 500*time.Millisecond {
		t.Fatalf("wait %s", wait)
	}
	if wait := p.due(1000, at.Add(time.Hour)); wait != 0 {
		t.Fatalf("after an idle hour: wait %s", wait)
	}
	if wait := p.due(1000, at.Add(time.Hour)); wait != time.Second {
		t.Fatalf("wait %s", wait)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := New(1).Take(ctx, 1<<30); !errors.Is(err, context.Canceled) {
		t.Fatalf("got %v, want context.Canceled", err)
	}
}
