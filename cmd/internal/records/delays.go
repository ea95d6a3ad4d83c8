package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/internal/base/waiting"
	"github.com/vtop-log/vtop/wait"
)

// Advisor knows what the Kafka protocol does not show to the login. A cause is "" if it finds none.
type Advisor interface {
	// Compacted reports whether a topic is compacted, if that is known.
	Compacted(ctx context.Context, topic string) (compacted, known bool)
	// Outage says why any of the ranges is unavailable.
	Outage(ctx context.Context, topic string, ranges []int32) string
	// Quota names the quota that limits the login's writes, or its reads.
	Quota(ctx context.Context, writes bool) string
}

// noteAfter is how long a call waits for a range before it says so.
const noteAfter = 3 * time.Second

// watched records each request as a wait.
type watched struct{ kmsg.Requestor }

// Request implements kmsg.Requestor.
func (w watched) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	ended := waiting.For(ctx, "a response from the Kafka ports ("+kmsg.NameForKey(req.Key())+")")
	resp, err := w.Requestor.Request(ctx, req)
	ended(err == nil)
	return resp, err
}

// Request is that of the client, but watched.
func (s *session) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return watched{s.Client}.Request(ctx, req)
}

// outage says why any of the ranges is unavailable, or returns "".
func (s *session) outage(ctx context.Context, ranges ...int32) string {
	ctx, cancel := context.WithTimeout(ctx, 2*dialTime)
	defer cancel()
	if s.advisor != nil {
		if cause := s.advisor.Outage(ctx, s.topic, ranges); cause != "" {
			return cause
		}
	}
	l, _ := s.layout(ctx) // it has no ranges after an error
	if i := slices.IndexFunc(ranges, func(i int32) bool { return len(l.down[i]) > 0 && l.leader(i) < 0 }); i >= 0 {
		return fmt.Sprintf("%s/%d has no leader: the nodes with the broker ids %v are down; vtopctl status names them",
			s.topic, ranges[i], l.down[ranges[i]])
	}
	return ""
}

// withOutage replaces a temporary error by its cause, if that can be found.
func (s *session) withOutage(ctx context.Context, err error, verb string, ranges ...int32) error {
	if err == nil || final(err) || ctx.Err() != nil {
		return err
	}
	if cause := s.outage(ctx, ranges...); cause != "" {
		return fmt.Errorf("can't %s %s: %s", verb, s.topic, cause)
	}
	if dialFailure(err) != nil {
		return fmt.Errorf("%w (a node advertises that address: if the node runs, set its --kafka-advertise to an address "+
			"that reaches it from here)", err)
	}
	if errors.Is(err, kerr.KafkaStorageError) && verb == "read" {
		return fmt.Errorf("%w (a disk or the store of tiered records fails: see vtopctl status)", err)
	}
	return err
}

// awaitRanges runs work in another goroutine and waits for it. If an outage of the ranges delays it, a note says so,
// at most once in the time of the patience.
func (s *session) awaitRanges(ctx context.Context, ranges []int32, work func()) {
	ctx, done := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		work()
		done()
		close(ended)
	}()
	for time.Since(s.outageAt) > s.patience && wait.Sleep(ctx, noteAfter) == nil {
		if cause := s.outage(ctx, ranges...); cause != "" {
			waiting.Explained(ctx)
			s.observer.note(fmt.Sprintf("waiting up to %s: %s", s.patience, cause))
			s.outageAt = time.Now()
		}
	}
	<-ended
}

// throttled names the quota, once it has cost a second.
func (s *session) throttled(ctx context.Context, writes bool, pause time.Duration) {
	if s.paused >= time.Second {
		return
	}
	if s.paused += pause; s.paused < time.Second {
		return
	}
	quota := "a quota"
	if s.advisor != nil {
		quota = cmp.Or(s.advisor.Quota(ctx, writes), quota)
	}
	waiting.Explained(ctx)
	s.observer.note(fmt.Sprintf("%s slows this command down, so it pauses, now for %s; see vtopctl quota list", quota,
		pause.Round(time.Millisecond)))
}
