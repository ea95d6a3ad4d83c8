package group

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/vtop-log/vtop/fsm"
)

// roster is the part of a group that is the same in both protocols: its members of type M, and its next timer.
type roster[M any] struct {
	// Set once.
	id     string
	limits *Limits

	groupSize // of a consumer group: without the ranges
	members   map[string]*M
	static    map[string]string // from instance id to member id
	// next is when tick must be called, or earlier; zero means never.
	next time.Time
}

func newRoster[M any](id string, limits *Limits) roster[M] {
	return roster[M]{id: id, limits: limits, members: map[string]*M{}, static: map[string]string{},
		groupSize: groupSize{uses: map[string]int{}}}
}

// enlist adds the member m, whose client is c.
func (g *roster[M]) enlist(c *client, m *M) {
	g.members[c.id] = m
	if c.instance != "" {
		g.static[c.instance] = c.id
	}
}

// delist is the reverse of enlist.
func (g *roster[M]) delist(c *client) {
	delete(g.members, c.id)
	if g.static[c.instance] == c.id {
		delete(g.static, c.instance)
	}
}

// sorted returns the members sorted by id.
func (g *roster[M]) sorted() []*M {
	out := make([]*M, 0, len(g.members))
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		out = append(out, g.members[id])
	}
	return out
}

// known returns the member with this id. If the request has an instance id, it must be the member's.
func (g *roster[M]) known(id string, instance *string) (*M, error) {
	if instance != nil {
		switch of, used := g.static[*instance]; {
		case !used:
			return nil, fmt.Errorf("%w: no member of group %q has the instance id %q", ErrUnknownMember, g.id, *instance)
		case of != id:
			return nil, fmt.Errorf("%w: instance id %q is member %q, not %q", ErrFencedInstance, *instance, of, id)
		}
	}
	m := g.members[id]
	if m == nil {
		return nil, fmt.Errorf("%w: group %q has no member %q", ErrUnknownMember, g.id, id)
	}
	return m, nil
}

// leaver returns the member that is to leave. An operator may identify it by its instance id alone.
func (g *roster[M]) leaver(l Leaver) (*M, error) {
	if l.MemberID == "" && l.InstanceID != nil {
		l.MemberID = g.static[*l.InstanceID]
	}
	return g.known(l.MemberID, l.InstanceID)
}

// wakeBy makes sure that tick is called at t or earlier. It ignores the zero time.
func (g *roster[M]) wakeBy(t time.Time) {
	if !t.IsZero() && (g.next.IsZero() || t.Before(g.next)) {
		g.next = t
	}
}

// client is the part of a member that is the same in both protocols.
type client struct {
	// instance is empty unless the member is static.
	id, instance         string
	clientID, clientHost string
	viewer               Viewer
	session, rebalance   time.Duration
}

// record returns a member of the replicated state that has only the fields of c.
func (c *client) record() fsm.GroupMember {
	return fsm.GroupMember{
		ID: c.id, InstanceID: c.instance, ClientID: c.clientID, ClientHost: c.clientHost,
		Principal: c.viewer.Principal, SuperUser: c.viewer.Super,
		RebalanceTimeoutMS: int32(c.rebalance.Milliseconds()), SessionTimeoutMS: int32(c.session.Milliseconds()),
	}
}

// loadClient is the reverse of record.
func loadClient(s *fsm.GroupMember) client {
	return client{
		id: s.ID, instance: s.InstanceID, clientID: s.ClientID, clientHost: s.ClientHost,
		viewer:    Viewer{Principal: s.Principal, Super: s.SuperUser},
		rebalance: time.Duration(s.RebalanceTimeoutMS) * time.Millisecond,
		session:   time.Duration(s.SessionTimeoutMS) * time.Millisecond,
	}
}

// orNil and orEmpty convert between the two forms of an optional string, such as an instance id.
func orNil(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

func orEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
