package kafka

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

// errUnknownTopicID means that a topic id never existed or was deleted.
var errUnknownTopicID = errors.New("unknown topic id")

// metadata returns the newest applied metadata. unready is set if the node has not caught up. Callers must then not
// report a topic as unknown, because clients would fail all their pending requests for it.
func (s *Server) metadata() (state *fsm.State, unready error) {
	unready = s.node.Ready() // check first, so that the state is at least as new as the check
	return s.node.State(), unready
}

// topicRef is how a request refers to a topic: by name or, in newer versions, by id (KIP-516).
//
// A name refers to the topic that currently has it. An id is never reused. So after a topic is deleted and recreated,
// the old id is unknown: clients refresh their metadata, and no request for the old id reaches the new topic. vtop
// never returns INCONSISTENT_TOPIC_ID, because it never looks up a topic by both name and id.
type topicRef struct {
	name string
	id   vtop.TopicID
	byID bool
}

// in finds the topic.
func (t topicRef) in(state *fsm.State) (*fsm.Topic, bool) {
	if t.byID {
		return state.ReadableTopic(t.id)
	}
	return state.ReadableTopicByName(t.name)
}

// nameIn returns the name of the topic. known is false only for an unknown id.
func (t topicRef) nameIn(state *fsm.State) (name string, known bool) {
	if !t.byID {
		return t.name, true
	}
	if found, ok := t.in(state); ok {
		return found.Name, true
	}
	return "", false
}

// String returns the name or id that the client sent.
func (t topicRef) String() string {
	if t.byID {
		return t.id.String()
	}
	return t.name
}

// unknown returns the error for a topic that does not exist.
func (t topicRef) unknown() error {
	if t.byID {
		return fmt.Errorf("%w: %s", errUnknownTopicID, t.id)
	}
	return fmt.Errorf("%w: topic %q", vtop.ErrUnknownRange, t.name)
}

// noRange returns the error for a range that does not exist. known says whether its topic does.
func (t topicRef) noRange(known bool, index int32) error {
	if !known {
		return t.unknown()
	}
	return fmt.Errorf("%w: %s/%d", vtop.ErrUnknownRange, t, index)
}

// checkDeleted turns an unknown-range error into errUnknownTopicID if the topic was deleted during the request. It
// returns other errors unchanged.
func (t topicRef) checkDeleted(state *fsm.State, err error) error {
	if !t.byID || !errors.Is(err, vtop.ErrUnknownRange) {
		return err
	}
	if _, known := t.in(state); known {
		return err
	}
	return fmt.Errorf("%w: %w", t.unknown(), err)
}

// hasRange reports whether a topic, which may be nil, has a range with that index.
func hasRange(t *fsm.Topic, index int32) bool { return t != nil && index >= 0 && index < t.Ranges }

// findRange authorizes a topic and finds one of its ranges. state and unready are the results of Server.metadata.
func (c *call) findRange(state *fsm.State, unready error, topic string, index int32) (vtop.Range, error) {
	if err := c.authorizeTopic(topic); err != nil {
		return vtop.Range{}, err
	}
	if t, _ := state.ReadableTopicByName(topic); hasRange(t, index) {
		return vtop.Range{Topic: t.ID, Index: index}, nil
	}
	unknown := fmt.Errorf("%w: %s/%d", vtop.ErrUnknownRange, topic, index)
	return vtop.Range{}, cmp.Or(unready, c.frame.unlessOutdated(unknown))
}

// findRangeOf is findRange for a request that may refer to the topic by its id.
func (c *call) findRangeOf(state *fsm.State, unready error, ref topicRef, index int32) (vtop.Range, error) {
	name, known := ref.nameIn(state)
	if !known {
		return vtop.Range{}, cmp.Or(unready, c.frame.unlessOutdated(ref.unknown()))
	}
	return c.findRange(state, unready, name, index)
}

// changeableTopic finds a topic that a client wants to change.
func changeableTopic(s *Server, name string) (*fsm.Topic, error) {
	state, unready := s.metadata()
	t, ok := state.ReadableTopicByName(name)
	switch {
	case unready != nil:
		return nil, unready
	case !ok:
		return nil, fmt.Errorf("%w: %q", vtop.ErrUnknownRange, name)
	case t == fsm.OffsetsTopic:
		return nil, errInternalTopic
	}
	return t, nil
}
