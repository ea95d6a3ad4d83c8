package group

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
)

type clientKind int

const (
	eagerClient clientKind = iota
	cooperativeClient
	consumerClient
)

// migrant is a consumer of any kind. It gives up ranges as late as its protocol allows.
type migrant struct {
	kind clientKind
	Claim
	reads, assigned rangeSet
	// next sends its next request. While a Join or Sync waits, answer will receive the code that handles the answer.
	next   func(*migrant)
	answer chan func()
}

// migration runs consumers of all kinds against real coordinators, one request at a time.
type migration struct {
	*world
	d       dice
	nodes   []*Coordinator
	holder  int
	clients []*migrant
	started int
	lossy   bool
}

func (s *migration) coordinator() *Coordinator { return s.nodes[s.holder] }

func (s *migration) failover() {
	s.holder = 1 - s.holder
	s.grant("g", s.coordinator().cfg.Self)
	synctest.Wait()
}

func (s *migration) start(kind clientKind, instance *string) *migrant {
	s.started++
	c := &migrant{kind: kind, Claim: Claim{InstanceID: instance}, next: s.join}
	if kind == consumerClient {
		c.MemberID, c.next = fmt.Sprint("m", s.started), s.consumerBeat
	}
	return c
}

// restart replaces a client with a new process.
func (s *migration) restart(at int, kind clientKind) {
	switch c := s.clients[at]; {
	case c.kind == consumerClient:
		_, _ = s.coordinator().ConsumerHeartbeat(s.t.Context(),
			ConsumerHeartbeat{Group: "g", MemberID: c.MemberID, Epoch: consumerAway})
	case c.InstanceID == nil:
		_, _ = s.coordinator().Leave(s.t.Context(), "g", []Leaver{{MemberID: c.MemberID}})
	}
	s.clients[at] = s.start(kind, s.clients[at].InstanceID)
}

// received reports whether a successful answer arrived. A member that reads ranges must never be expelled.
func (s *migration) received(c *migrant, err error) bool {
	switch {
	case err == nil:
		return !s.lossy || s.d.IntN(15) > 0
	case errors.Is(err, ErrRebalance), errors.Is(err, ErrNotCoordinator):
	case len(c.reads) == 0 && (errors.Is(err, ErrUnknownMember) || errors.Is(err, ErrFencedInstance)) &&
		c.kind != consumerClient:
		c.MemberID = "" // a classic group stores a new member only with its first assignment
	default:
		s.t.Fatalf("%+v: %v", c, err)
	}
	return false
}

func (s *migration) consumerBeat(c *migrant) {
	c.reads = c.assigned
	a, err := s.coordinator().ConsumerHeartbeat(s.t.Context(), ConsumerHeartbeat{Group: "g", MemberID: c.MemberID,
		InstanceID: c.InstanceID, Epoch: c.Generation, Rebalance: time.Minute, Topics: []string{"t"},
		Owned: append([]vtop.Range{}, c.reads...)})
	if s.received(c, err) {
		c.Generation, c.assigned, c.reads = a.Epoch, a.Assigned, c.reads.or(a.Assigned)
	}
}

// send starts a request that may wait.
func (s *migration) send(c *migrant, request func(context.Context, *Coordinator) func()) {
	answer, to := make(chan func(), 1), s.coordinator()
	c.answer, c.next = answer, s.join
	go func() { answer <- request(s.t.Context(), to) }()
}

func subscribing(member string, owned rangeSet) Join {
	meta := kmsg.ConsumerMemberMetadata{Version: 1, Topics: []string{"t"}}
	for _, r := range owned {
		meta.OwnedPartitions = append(meta.OwnedPartitions,
			kmsg.ConsumerMemberMetadataOwnedPartition{Topic: "t", Partitions: []int32{r.Index}})
	}
	r := joinRequest("g", member)
	r.Protocols[0].Metadata = meta.AppendTo(nil)
	return r
}

func (s *migration) join(c *migrant) {
	if c.kind == eagerClient {
		c.assigned = nil
	}
	c.reads = c.assigned
	r := subscribing(c.MemberID, c.reads)
	r.InstanceID, r.NeedsID = c.InstanceID, true
	s.send(c, func(ctx context.Context, to *Coordinator) func() {
		j := to.Join(ctx, r)
		return func() {
			if errors.Is(j.Err, ErrMemberIDRequired) {
				c.MemberID = j.MemberID
			} else if s.received(c, j.Err) {
				c.MemberID, c.Generation, c.next = j.MemberID, j.Generation, func(*migrant) { s.sync(c, j.Members) }
			}
		}
	})
}

// lead assigns round-robin, except for ranges that another member still owns.
func (s *migration) lead(members []kmsg.JoinGroupResponseMember) (out []assigned) {
	st, owner := s.machine.State(), map[vtop.Range]string{}
	for _, m := range members {
		report, _ := decodeSubscription(st, seesAll, consumerProtocol, []Protocol{{Metadata: m.ProtocolMetadata}})
		for _, r := range report.owned {
			owner[r] = m.MemberID
		}
	}
	for i, m := range members {
		var mine rangeSet
		for ; i < 8; i += len(members) {
			if r := (vtop.Range{Topic: s.topic, Index: int32(i)}); owner[r] == "" || owner[r] == m.MemberID {
				mine = append(mine, r)
			}
		}
		out = append(out, assigned{MemberID: m.MemberID, MemberAssignment: encodeAssignment(st, mine)})
	}
	return out
}

func (s *migration) sync(c *migrant, members []kmsg.JoinGroupResponseMember) {
	r := Sync{Group: "g", Claim: c.Claim, Assignments: s.lead(members)}
	s.send(c, func(ctx context.Context, to *Coordinator) func() {
		a := to.Sync(ctx, r)
		return func() {
			if s.received(c, a.Err) {
				c.assigned, _ = decodeAssignment(s.machine.State(), seesAll, "", a.Assignment)
				if c.reads = c.reads.or(c.assigned); c.reads.equal(c.assigned) {
					c.next = s.classicBeat
				}
			}
		}
	})
}

func (s *migration) classicBeat(c *migrant) {
	if len(c.reads) > 0 {
		s.received(c, s.commit(s.coordinator(),
			Commit{Group: "g", Claim: c.Claim, Offsets: []fsm.GroupOffset{{Range: c.reads[0]}}}))
	}
	if !s.received(c, s.coordinator().Heartbeat(s.t.Context(), "g", c.Claim)) {
		c.next = s.join
	}
}

// step lets a client act, and returns the number of ranges that are being read.
func (s *migration) step(c *migrant) int {
	select {
	case handle := <-c.answer:
		c.answer = nil
		handle()
	default:
		if c.answer == nil {
			c.next(c)
		}
	}
	synctest.Wait()
	var read rangeSet
	for _, c := range s.clients {
		if both := read.and(c.reads); len(both) > 0 {
			s.t.Fatalf("%v have two readers, one is %+v", both, c)
		}
		read = read.or(c.reads)
	}
	return len(read)
}

// settle runs without faults until the sessions of stopped clients have expired, and checks the result.
func (s *migration) settle() {
	s.lossy = false
	read, want := 0, fsm.GroupClassic
	for range 60 {
		for _, c := range s.clients {
			read = s.step(c)
		}
		time.Sleep(400 * time.Millisecond)
		synctest.Wait()
	}
	if slices.ContainsFunc(s.clients, func(c *migrant) bool { return c.kind == consumerClient }) {
		want = fsm.GroupConsumer
	}
	if g, _ := s.machine.State().Group("g"); g.Kind != want || g.Members != len(s.clients) || read != 8 {
		s.t.Fatalf("%d of 8 ranges are read; want a %s group of %d, got %+v", read, want, len(s.clients), g)
	}
}

// Clients restart with any protocol at any moment, answers are lost, and the coordinator changes.
func TestMigration_NoRangeHasTwoReaders(t *testing.T) {
	became := map[fsm.GroupKind]int{}
	eachSeed(t, 30, func(d dice) {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 2)
			s := &migration{world: w, d: d, nodes: []*Coordinator{w.start("n1"), w.start("n2")}, lossy: true}
			s.failover()
			s.clients = []*migrant{s.start(cooperativeClient, nil), s.start(cooperativeClient, nil),
				s.start(eagerClient, kmsg.StringPtr("static"))}
			kind := fsm.GroupClassic
			for range 1000 {
				switch n, at := d.IntN(100), d.IntN(len(s.clients)); {
				case n < 2:
					s.restart(at, clientKind(d.IntN(3)))
				case n < 4:
					s.failover()
				default:
					s.step(s.clients[at])
				}
				if g, ok := w.machine.State().Group("g"); ok && g.Kind != kind {
					kind = g.Kind
					became[kind]++
				}
			}
			s.settle()
		})
	})
	if t.Logf("conversions: %v", became); became[fsm.GroupClassic] < 10 || became[fsm.GroupConsumer] < 10 {
		t.Fatal("too few conversions")
	}
}

// classicOwner creates a classic group whose only member has this assignment.
func (w *world) classicOwner(c *Coordinator, assignment []byte) Claim {
	w.grant("g", "n1")
	j := c.Join(w.t.Context(), subscribing("", nil))
	claim := Claim{MemberID: j.MemberID, Generation: j.Generation}
	s := c.Sync(w.t.Context(), Sync{Group: "g", Claim: claim,
		Assignments: []assigned{{MemberID: j.MemberID, MemberAssignment: assignment}}})
	if s.Err != nil {
		w.t.Fatal(j.Err, s.Err)
	}
	return claim
}

func (w *world) consumerBeat(c *Coordinator, h ConsumerHeartbeat) (ConsumerAnswer, error) {
	h.Group = "g"
	return c.ConsumerHeartbeat(w.t.Context(), h)
}

func TestMigration_ARefusedMemberConvertsNothing(t *testing.T) {
	badRegex := join("new", "t")
	badRegex.Regex = kmsg.StringPtr("(")
	custom := (&kmsg.ConsumerMemberAssignment{UserData: []byte("tasks")}).AppendTo(nil)
	for name, row := range map[string]struct {
		assignment []byte
		h          ConsumerHeartbeat
		want       error
	}{
		"the assignor has its own data": {custom, join("new", "t"), ErrNotConsumerGroup},
		"the subscription is invalid":   {nil, badRegex, ErrInvalidRegex},
		"the member does not join":      {nil, alive("new", 1), ErrUnknownMember},
	} {
		w := newWorld(t, 1)
		c := w.start("n1")
		w.classicOwner(c, row.assignment)
		if _, err := w.consumerBeat(c, row.h); !errors.Is(err, row.want) {
			t.Errorf("%s: got %v, want %v", name, err, row.want)
		}
		if d, err := c.Describe(t.Context(), "g"); err != nil || d.State != "Stable" {
			t.Errorf("%s: the classic group is %+v, %v", name, d, err)
		}
	}
}

// librdkafka copies the user data of a subscription into the assignment.
func TestMigration_IgnoresTheDataOfAStickyAssignor(t *testing.T) {
	w := newWorld(t, 1)
	c := w.start("n1")
	w.grant("g", "n1")
	request := subscribing("", nil)
	request.Protocols[0].Name = "cooperative-sticky"
	j := c.Join(t.Context(), request)
	all := kmsg.ConsumerMemberAssignment{UserData: []byte("the previous assignment"),
		Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: "t", Partitions: []int32{0, 1, 2, 3, 4, 5, 6, 7}}}}
	s := c.Sync(t.Context(), Sync{Group: "g", Claim: Claim{MemberID: j.MemberID, Generation: j.Generation},
		Assignments: []assigned{{MemberID: j.MemberID, MemberAssignment: all.AppendTo(nil)}}})
	if s.Err != nil {
		t.Fatal(j.Err, s.Err)
	}
	if a, err := w.consumerBeat(c, join("new", "t")); err != nil || len(a.Assigned) > 0 {
		t.Errorf("got %+v, %v; want a member that waits for its ranges", a, err)
	}
}

func TestMigration_WaitsForACooperativeRevocation(t *testing.T) {
	w := newWorld(t, 1)
	c := w.start("n1")
	all := appendExisting(nil, w.machine.State(), seesAll, "t", []int32{0, 1, 2, 3, 4, 5, 6, 7})
	claim := w.classicOwner(c, encodeAssignment(w.machine.State(), all))
	claim.Generation = c.Join(t.Context(), subscribing(claim.MemberID, all)).Generation
	if s := c.Sync(t.Context(), Sync{Group: "g", Claim: claim}); s.Err != nil { // it must give up all ranges
		t.Fatal(s.Err)
	}
	a, err := w.consumerBeat(c, join("new", "t"))
	if err != nil || len(a.Assigned) > 0 {
		t.Fatalf("during the revocation: %+v, %v", a, err)
	}
	c.Join(t.Context(), subscribing(claim.MemberID, nil))
	if a, err = w.consumerBeat(c, alive("new", a.Epoch)); err != nil || len(a.Assigned) != 4 {
		t.Errorf("after the revocation: %+v, %v", a, err)
	}
}

func TestMigration_AClassicMemberThatNeverRejoinsIsRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		c, owned := w.start("n1"), rangeSet{{Topic: w.topic}}
		claim := w.classicOwner(c, encodeAssignment(w.machine.State(), owned))
		if _, err := w.consumerBeat(c, join("new", "t")); err != nil {
			t.Fatal(err)
		}
		for range 7 { // its rebalance timeout is 20 s
			if err := c.Heartbeat(t.Context(), "g", claim); !errors.Is(err, ErrRebalance) {
				t.Fatalf("heartbeat: %v", err)
			}
			time.Sleep(3 * time.Second)
		}
		if j := c.Join(t.Context(), subscribing(claim.MemberID, owned)); !errors.Is(j.Err, ErrUnknownMember) {
			t.Errorf("a late join with its old ranges: %+v", j)
		}
	})
}

func FuzzClassicFormats(f *testing.F) {
	st := fsm.NewState()
	f.Add(subscribing("", rangeSet{{}}).Protocols[0].Metadata)
	f.Add(encodeAssignment(st, rangeSet{{Topic: fsm.OffsetsTopic.ID}}))
	f.Fuzz(func(t *testing.T, data []byte) {
		s, err := decodeSubscription(st, seesAll, consumerProtocol, []Protocol{{"p", data}})
		if err == nil && s.owned == nil {
			t.Error("the owned ranges are nil, which reconcile takes as unknown")
		}
		ranges, _ := decodeAssignment(st, seesAll, "", data)
		if again, plain := decodeAssignment(st, seesAll, "", encodeAssignment(st, ranges)); !plain || !again.equal(ranges) {
			t.Errorf("encoded %v, decoded %v", ranges, again)
		}
	})
}
