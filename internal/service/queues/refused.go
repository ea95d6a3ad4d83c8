package queues

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vtop-log/vtop/fsm"
)

const (
	// Memory is how long a refusal is reported. It is longer than the pause between two attempts of a client.
	refusalMemory = time.Minute
	// The limits of a Table. maxText applies to a client's id, and to a reason.
	maxGroups, maxClients, maxText = 100, 5, 400
)

// RefusalCause says why a client was refused.
type RefusalCause uint8

// The causes.
const (
	// NotShareGroup refuses a share consumer the id of a consumer group.
	NotShareGroup RefusalCause = iota
	// NotConsumerGroup refuses a consumer of either protocol the id of a share group.
	NotConsumerGroup
	// Waits is for a share consumer that retries, because its protocol has no code for the reason.
	Waits
)

// RefusedClient has texts that the client has chosen.
type RefusedClient struct{ ID, Host string }

// RefusedGroup has the recent refusals of one group with one cause.
type RefusedGroup struct {
	ID    string
	Cause RefusalCause
	// Reason is the last one. Clients has the most recent ones, sorted.
	Reason  string
	Clients []RefusedClient
}

type refusalKey struct {
	group string
	cause RefusalCause
}

type refusal struct {
	at      time.Time
	reason  string
	clients map[RefusedClient]time.Time
}

// Refusals remembers the clients that a node has kept out of a group, for the status. Most clients retry such a refusal
// without a message. It is safe for concurrent use. The zero value is ready.
type Refusals struct {
	mu      sync.Mutex
	entries map[refusalKey]*refusal
}

// Note records a refusal. It reports whether that is the first of a series. A full table ignores further groups.
func (t *Refusals) Note(group string, cause RefusalCause, client RefusedClient, reason error) (first bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	k, now := refusalKey{strings.Clone(group), cause}, time.Now()
	e := t.entries[k]
	if first = e == nil || now.Sub(e.at) > refusalMemory; first {
		if t.expireLocked(); len(t.entries) >= maxGroups {
			return false
		} else if t.entries == nil {
			t.entries = map[refusalKey]*refusal{}
		}
		e = &refusal{clients: map[RefusedClient]time.Time{}}
		t.entries[k] = e
	}
	e.at, e.reason, e.clients[RefusedClient{cut(client.ID), cut(client.Host)}] = now, cut(reason.Error()), now
	if len(e.clients) > maxClients {
		delete(e.clients, slices.MinFunc(slices.Collect(maps.Keys(e.clients)),
			func(a, b RefusedClient) int { return e.clients[a].Compare(e.clients[b]) }))
	}
	return first
}

func cut(text string) string { return strings.Clone(text[:min(len(text), maxText)]) }

func (t *Refusals) expireLocked() {
	maps.DeleteFunc(t.entries, func(_ refusalKey, e *refusal) bool { return time.Since(e.at) > refusalMemory })
}

// Recent returns the refusals in the order of their groups, without those for a type that the group no longer has.
func (t *Refusals) Recent(st *fsm.State) (out []RefusedGroup) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.expireLocked()
	for k, e := range t.entries {
		if !k.applies(st) {
			continue
		}
		maps.DeleteFunc(e.clients, func(_ RefusedClient, at time.Time) bool { return time.Since(at) > refusalMemory })
		out = append(out, RefusedGroup{ID: k.group, Cause: k.cause, Reason: e.reason,
			Clients: slices.SortedFunc(maps.Keys(e.clients),
				func(a, b RefusedClient) int { return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Host, b.Host)) })})
	}
	slices.SortFunc(out,
		func(a, b RefusedGroup) int { return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Cause, b.Cause)) })
	return out
}

func (k refusalKey) applies(st *fsm.State) bool {
	g, exists := st.Group(k.group)
	switch shared := exists && g.Kind == fsm.GroupShare; k.cause {
	case NotShareGroup:
		return exists && !shared && g.Members+g.Offsets > 0 || st.HasPendingOffsets(k.group)
	case NotConsumerGroup:
		return shared
	}
	return true
}
