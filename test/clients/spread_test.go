//go:build cluster

package clients

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
)

// spreadFeatures write to several ranges with one producer. They compare the logs with the application's reports.
func spreadFeatures() []feature {
	return []feature{
		{"topic recreated", "sends to six topics at a time, without waiting for earlier sends, while one of them is " +
			"deleted and created again; no record that is reported as delivered is missing from the others",
			func(x *cell) error { return x.spread(false, recreateLast) }, false},
		{"six ranges move", "the same while the leader of each of the six ranges changes; no record fails, and none " +
			"is missing. kafkajs must first pass with one range in each call, and one call at a time for each range",
			sixRangesMove, false},
	}
}

// spreading is a producer that writes record n to topic n modulo 6. Each topic has one range.
type spreading struct {
	topics []*cell
	op     *operation
	// lenient allows duplicates and reported failures: see client.retriesCalls.
	lenient bool
	// lastFrom is the first record that must be in the last topic. It is 0 unless that topic was deleted.
	lastFrom int
}

func sixRangesMove(x *cell) error {
	if x.client.retriesCalls {
		apart := *x
		apart.topic += "-apart"
		if err := apart.spread(true, moveEach); err != nil {
			return fmt.Errorf("with one call for each range: %w", err)
		}
	}
	return x.spread(false, moveEach)
}

func moveEach(s *spreading) error {
	for _, x := range s.topics {
		if err := x.target.move(x.topic); err != nil {
			return err
		}
		if err := x.grown(s.op, 5); err != nil {
			return err
		}
	}
	return nil
}

func recreateLast(s *spreading) error {
	x := s.topics[len(s.topics)-1]
	ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
	defer cancel()
	resp, err := x.admin.DeleteTopic(ctx, x.topic)
	if err = errors.Join(err, resp.Err); err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
		return err
	}
	if err := x.makeTopic(1); err != nil {
		return err
	}
	if err := x.grown(s.op, 20); err != nil {
		return fmt.Errorf("the new topic: %w", err)
	}
	delivered, err := s.delivered()
	s.lastFrom = slices.Max(append(delivered, 0)) + 1
	return err
}

// spread disturbs a producer that has written to all topics. doc.go explains apart.
func (x *cell) spread(apart bool, disturb func(*spreading) error) error {
	s, cmd := &spreading{lenient: x.client.retriesCalls && !apart}, command{Op: "spread", PerSecond: 120, Apart: apart}
	p, err := x.program()
	if err != nil {
		return err
	}
	for i := range 6 {
		topic := *x
		topic.topic = fmt.Sprintf("%s-%d", x.topic, i)
		if err := topic.makeTopic(1); err != nil {
			return err
		}
		s.topics, cmd.Topics = append(s.topics, &topic), append(cmd.Topics, topic.topic)
	}
	if s.op, err = p.send(cmd); err != nil {
		return err
	}
	for _, step := range []func(*spreading) error{(*spreading).progress, disturb, (*spreading).progress} {
		if err := step(s); err != nil {
			return fmt.Errorf("%w (producer warnings: %s)", err, s.op.warnings())
		}
	}
	if err := s.op.finish(stepTimeout); err != nil {
		return err
	}
	return errors.Join(s.check(), p.quit())
}

// progress waits until every topic has more records.
func (s *spreading) progress() error {
	for _, x := range s.topics {
		if err := x.grown(s.op, 2); err != nil {
			return err
		}
	}
	return nil
}

// delivered returns the ids of the records that were reported as delivered so far.
func (s *spreading) delivered() (ids []int, _ error) {
	for _, r := range s.op.got() {
		id, err := valueID(r.value)
		if err != nil {
			return nil, err
		}
		ids = append(ids, id)
	}
	return ids, nil
}

func (s *spreading) check() error {
	copies, last := map[int]int{}, len(s.topics)-1
	twice := 0
	for _, x := range s.topics {
		stored, err := x.stored()
		if err != nil {
			return err
		}
		for _, r := range stored[0] {
			id, err := valueID(string(r.Value))
			if err != nil {
				return err
			}
			if copies[id]++; copies[id] == 2 && r.ProducerID >= 0 {
				twice++
			}
		}
	}
	delivered, err := s.delivered()
	if err != nil {
		return err
	}
	missing := slices.DeleteFunc(slices.Clone(delivered), func(id int) bool {
		return copies[id] > 0 || id%len(s.topics) == last && id < s.lastFrom
	})
	x, failures := s.topics[0], slices.Max(append(delivered, -1))+1-len(delivered)
	x.t.Logf("%d records delivered, %d missing, %d stored twice, %d failed", len(delivered), len(missing), twice, failures)
	switch {
	case len(missing) > 0:
		return fmt.Errorf("%d of %d delivered records are missing, such as %d", len(missing), len(delivered), missing[0])
	case twice > 0 && !s.lenient:
		return fmt.Errorf("%d records of an idempotent producer are stored twice", twice)
	case failures > 0 && s.lastFrom == 0 && !s.lenient:
		return fmt.Errorf("%d records have failed (producer warnings: %s)", failures, s.op.warnings())
	}
	return nil
}
