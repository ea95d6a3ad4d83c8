//go:build cluster

package badday

import (
	"strings"
	"time"

	"github.com/vtop-log/vtop/test/internal/apps"
)

const (
	// briefly is how long any client may wait. A slow disk keeps its work for five seconds, a silent machine for three,
	// and a storm leaves the clients little processor time.
	briefly = 25 * time.Second
	// slowFailover is the pause of a range that needs a slow disk for its majority, because another node is silent or
	// full: see "A disk is slow" in docs/troubleshooting.md.
	slowFailover = 20 * time.Second
)

// The timeouts of clients that cannot be redirected from a silent machine. They are the same with Kafka: see "When a
// node falls silent" in docs/kafka.md.
const (
	javaTimeout       = 30 * time.Second
	librdkafkaTimeout = time.Minute
	// franzTimeout is for a producer that has no other node to talk to. It may try the silent one several times.
	franzTimeout = 71 * time.Second
)

// timeoutOf returns how long an application may wait for a silent machine.
func (s scene) timeoutOf(o apps.Options) time.Duration {
	switch {
	case o.Client == apps.Java:
		return javaTimeout
	case o.Client == apps.Librdkafka && (o.Transactions || s.mixed):
		return librdkafkaTimeout
	case s.mixed:
		return franzTimeout
	}
	return 0
}

// limit returns how long a client with a timeout may wait for an acknowledgement, a delivery or a commit.
func (s scene) limit(timeout time.Duration) time.Duration {
	if !s.silent {
		timeout = 0
	}
	return briefly + max(s.outage, timeout)
}

// excuses reports whether an application may get an error. Only the transactions of librdkafka may, because their
// timeout is no longer than that of a request. The application aborts them, or replaces its producer if the cluster has
// done that first. A fence must have come after such a wait, in the same report.
func (s scene) excuses(o apps.Options, r apps.Report, message string) bool {
	return s.silent && o.Client == apps.Librdkafka && o.Transactions && (strings.Contains(message, "TIMED_OUT") ||
		strings.Contains(message, "FENCED") && r.Failure > librdkafkaTimeout-time.Second)
}

// judge checks what the applications have noticed since the last call. For stalled, the machine has not run at all.
func (c *clients) judge(s scene, stalled time.Duration) {
	c.awaitAnswers()
	from, to := c.judged, time.Now()
	c.judged = to
	checkWait := func(topic string, waited, timeout time.Duration) {
		if limit := s.limit(timeout) + stalled; waited > limit {
			c.t.Errorf("%s: %s waited for %s, want at most %s", s.name, topic, waited, limit)
		}
	}
	c.t.Logf("%-28s %6s %9s %7s %7s %9s %11s %9s", "longest wait, in seconds", "ack", "delivery", "commit", "errors",
		"warnings", "rebalances", "repeated")
	for _, a := range c.apps {
		r := a.Between(from, to)
		c.t.Logf("%-28s %6.1f %9.1f %7.1f %7d %9d %11d %9d", a.Topic, r.Acknowledgement.Seconds(), r.Delivery.Seconds(),
			r.Commit.Seconds(), len(r.Errors), len(r.Warnings), r.Rebalances, r.Repeated)
		checkWait(a.Topic, max(r.Longest(), r.Commit, r.Failure), s.timeoutOf(a.Options))
		if len(r.Errors) > 0 {
			c.t.Logf("    its first error: %s", r.Errors[0])
		}
		for _, message := range r.Errors {
			if !s.excuses(a.Options, r, message) {
				c.t.Errorf("%s: %s got %d errors, such as %q", s.name, a.Topic, len(r.Errors), message)
				break
			}
		}
	}
	for _, topic := range []string{compacted, tiered} {
		longest := c.longestAck(topic, from)
		c.t.Logf("%-28s %6.1f", topic, longest.Seconds())
		checkWait(topic, longest, franzTimeout)
	}
}

// awaitAnswers waits for all that the clients have sent. The cluster can be healthy while a client still waits for its
// timeout, and that wait belongs to the scene that has caused it.
func (c *clients) awaitAnswers() {
	now := time.Now()
	for _, a := range c.apps {
		a.Between(c.judged, now)
	}
	for topic, l := range c.ledgers {
		if err := l.Pause(patience); err != nil {
			c.t.Fatalf("the producer of %s: %v", topic, err)
		}
		l.Resume()
	}
}

func (c *clients) longestAck(topic string, since time.Time) (longest time.Duration) {
	c.ledgers[topic].WaitMore(rate, patience)
	for _, ack := range c.ledgers[topic].Acks() {
		if ack.At.After(since) {
			longest = max(longest, ack.At.Sub(ack.Sent))
		}
	}
	return longest
}
