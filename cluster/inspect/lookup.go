package inspect

import (
	"iter"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// members returns the nodes that have not been removed.
func members(state *fsm.State) (names []vtop.NodeName) {
	for node := range state.Nodes() {
		if node.State != fsm.NodeGone {
			names = append(names, node.Name)
		}
	}
	return names
}

func nodeNamed(state *fsm.State, name string) (*fsm.Node, error) {
	n, ok := state.Node(vtop.NodeName(name))
	if !ok {
		return nil, noNode(name)
	}
	return n, nil
}

func noNode(name string) error {
	return adminapi.Errorf(adminapi.CodeNotFound, "node %q not found", name).WithHint("vtopctl node list shows the nodes")
}

func groupNamed(state *fsm.State, id string) (*fsm.Group, error) {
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
	if !ok {
		return nil, adminapi.Errorf(adminapi.CodeNotFound, "group %q not found", id).
			WithHint("vtopctl group list shows the groups")
	}
	return g, nil
}

func topicNamed(state *fsm.State, name string) (*fsm.Topic, error) {
	t, ok := state.TopicByName(name)
	if !ok {
		return nil, adminapi.Errorf(adminapi.CodeNotFound, "topic %q not found", name).
			WithHint("vtopctl topic list shows the topics")
	}
	return t, nil
}

func rangeNamed(state *fsm.State, req adminapi.RangeRequest) (*fsm.Topic, *fsm.Range, error) {
	t, err := topicNamed(state, req.Topic)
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

// rangesNamed returns one range, all ranges of a topic if index is adminapi.AllRanges, or those of all topics if topic
// is empty.
func rangesNamed(state *fsm.State, topic string, index int32) ([]*fsm.Range, error) {
	switch {
	case topic == "":
		return slices.Collect(state.Ranges()), nil
	case index != adminapi.AllRanges:
		_, r, err := rangeNamed(state, adminapi.RangeRequest{Topic: topic, Range: index})
		return []*fsm.Range{r}, err
	}
	t, err := topicNamed(state, topic)
	if err != nil {
		return nil, err
	}
	return slices.Collect(state.RangesOfTopic(t.ID)), nil
}

// replicaOn returns the node's replica of a range. It prefers a replica that is not lost.
func replicaOn(r *fsm.Range, node vtop.NodeName) (rep fsm.Replica, ok bool) {
	for _, x := range r.Replicas {
		if x.Node == node && (!ok || rep.Lost != "") {
			rep, ok = x, true
		}
	}
	return rep, ok
}

// convert applies f to each item. The result is never nil, so that JSON has an empty list instead of null.
func convert[From, To any](items []From, f func(From) To) []To {
	out := make([]To, len(items))
	for i, item := range items {
		out[i] = f(item)
	}
	return out
}

func nodeNames(nodes []vtop.NodeName) []string {
	return convert(nodes, func(n vtop.NodeName) string { return string(n) })
}

// timeOf converts Unix milliseconds. 0 means that there is no time.
func timeOf(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms).UTC()
}

func count[T any](all iter.Seq[T]) (n int) {
	for range all {
		n++
	}
	return n
}
