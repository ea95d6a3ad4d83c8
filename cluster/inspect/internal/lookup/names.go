package lookup

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Members returns the nodes that have not been removed.
func Members(state *fsm.State) (names []vtop.NodeName) {
	for node := range state.Nodes() {
		if node.State != fsm.NodeGone {
			names = append(names, node.Name)
		}
	}
	return names
}

func NodeNamed(state *fsm.State, name string) (*fsm.Node, error) {
	n, ok := state.Node(vtop.NodeName(name))
	if !ok {
		return nil, NoNode(name)
	}
	return n, nil
}

func NoNode(name string) error {
	return adminapi.Errorf(adminapi.CodeNotFound, "node %q not found", name).WithHint("vtopctl node list shows the nodes")
}

func GroupNamed(state *fsm.State, id string) (*fsm.Group, error) {
	g, ok := state.Group(id)
	if !ok && utf8.ValidString(id) && strings.ContainsRune(id, utf8.RuneError) { // an id as JSON has shown it
		for other := range state.Groups() {
			if plain.Valid(other.ID) != id {
				continue
			} else if ok {
				return nil, adminapi.Errorf(adminapi.CodeConflict, "%q may be the group %q or %q", id, g.ID, other.ID).
					WithHint("these ids are not UTF-8: use a Kafka client that sends the exact bytes")
			}
			g, ok = other, true
		}
	}
	if config := state.GroupConfig(id); !ok && len(config) > 0 {
		var settings []string
		for _, name := range slices.Sorted(maps.Keys(config)) {
			settings = append(settings, plain.Line(name+"="+config[name]))
		}
		return nil, adminapi.Errorf(adminapi.CodeNotFound, "group %q not found", id).
			WithHint("it begins with its first member, and then has these settings: %s", strings.Join(settings, ", "))
	} else if !ok {
		return nil, adminapi.Errorf(adminapi.CodeNotFound, "group %q not found", id).
			WithHint("vtopctl group list shows the groups")
	}
	return g, nil
}

// TransactionNamed is like GroupNamed, for a transactional id.
func TransactionNamed(state *fsm.State, id string) (*fsm.Transaction, error) {
	t, ok := state.Transaction(id)
	if !ok && utf8.ValidString(id) && strings.ContainsRune(id, utf8.RuneError) {
		for other := range state.Transactions() {
			if plain.Valid(other.ID) != id {
				continue
			} else if ok {
				return nil, adminapi.Errorf(adminapi.CodeConflict, "%q may be the transactional id %q or %q", id, t.ID,
					other.ID).WithHint("these ids are not UTF-8: pass the exact bytes")
			}
			t, ok = other, true
		}
	}
	if !ok {
		return nil, adminapi.Errorf(adminapi.CodeNotFound, "transactional id %q not found", id).
			WithHint("vtopctl txn list --all shows the ids")
	}
	return t, nil
}

func TopicNamed(state *fsm.State, name string) (*fsm.Topic, error) {
	t, ok := state.TopicByName(name)
	if !ok {
		return nil, adminapi.Errorf(adminapi.CodeNotFound, "topic %q not found", name).
			WithHint("vtopctl topic list shows the topics")
	}
	return t, nil
}

func RangeNamed(state *fsm.State, req adminapi.RangeRequest) (*fsm.Topic, *fsm.Range, error) {
	t, err := TopicNamed(state, req.Topic)
	if err != nil {
		return nil, nil, err
	}
	r, ok := state.Range(vtop.Range{Topic: t.ID, Index: req.Range})
	if !ok {
		return nil, nil, adminapi.Errorf(adminapi.CodeNotFound, "topic %q has ranges 0 to %d, not %d", t.Name, t.Ranges-1,
			req.Range)
	}
	return t, r, nil
}

// RangesNamed returns one range, all ranges of a topic if index is adminapi.AllRanges, or those of all topics if topic
// is empty.
func RangesNamed(state *fsm.State, topic string, index int32) ([]*fsm.Range, error) {
	switch {
	case topic == "":
		return slices.Collect(state.Ranges()), nil
	case index != adminapi.AllRanges:
		_, r, err := RangeNamed(state, adminapi.RangeRequest{Topic: topic, Range: index})
		return []*fsm.Range{r}, err
	}
	t, err := TopicNamed(state, topic)
	if err != nil {
		return nil, err
	}
	return slices.Collect(state.RangesOfTopic(t.ID)), nil
}

// ReplicaOn returns the node's replica of a range. It prefers a replica that is not lost.
func ReplicaOn(r *fsm.Range, node vtop.NodeName) (rep fsm.Replica, ok bool) {
	for _, x := range r.Replicas {
		if x.Node == node && (!ok || rep.Lost != "") {
			rep, ok = x, true
		}
	}
	return rep, ok
}

// TopicList returns LocalRequest.Topics for a set of topics.
func TopicList(state *fsm.State, ids map[vtop.TopicID]bool) string {
	if len(ids) > 20 { // the names must fit in a URL
		return adminapi.AllTopics
	}
	var names []string
	for id := range ids {
		if t, ok := state.Topic(id); ok {
			names = append(names, t.Name)
		}
	}
	return strings.Join(names, ",")
}

// Refusal converts an error of a lower layer into an API error with a code and a hint.
func Refusal(err error) error {
	var r *fsm.Refusal
	switch {
	case err == nil:
		return nil
	case errors.As(err, &r):
		switch r.Code {
		case fsm.CodeTopicExists:
			return adminapi.Errorf(adminapi.CodeExists, "%s", r.Message)
		case fsm.CodeUnknownRange, fsm.CodeUnknownNode:
			return adminapi.Errorf(adminapi.CodeNotFound, "%s", r.Message)
		case fsm.CodeInvalid, fsm.CodeLimit:
			return adminapi.Errorf(adminapi.CodeInvalid, "%s", r.Message)
		case fsm.CodeStaleConfig, fsm.CodeStaleEpoch, fsm.CodeStaleIncarnation, fsm.CodeStaleStep:
			return adminapi.Errorf(adminapi.CodeConflict, "%s", r.Message).
				WithHint("the state changed in the meantime: check it before you retry")
		}
		return adminapi.Errorf(adminapi.CodeConflict, "%s", r.Message) // the message already explains the conflict
	case errors.Is(err, transport.ErrRemoved):
		return adminapi.Errorf(adminapi.CodeNotAllowed, "%v", err).WithHint("use a node that is still in the cluster")
	case errors.Is(err, vtop.ErrUnknownRange):
		return adminapi.Errorf(adminapi.CodeNotFound, "%v", err)
	case errors.Is(err, vtop.ErrTimeout):
		return adminapi.Errorf(adminapi.CodeTimeout, "%v", err).
			WithHint("the outcome is unknown: check the state before you retry")
	case errors.Is(err, vtop.ErrNotReady), errors.Is(err, vtop.ErrOverloaded):
		return adminapi.Errorf(adminapi.CodeUnavailable, "%v", err).WithHint("is there a Raft leader? see vtopctl status")
	}
	return err
}
