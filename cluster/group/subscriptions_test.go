package group

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/feature"
)

// manyTopics returns 500 names of 60 characters, and t. Each variant has other names.
func manyTopics(variant int) (names []string) {
	for i := range 500 {
		names = append(names, fmt.Sprintf("%030d%030d", variant, i))
	}
	return append(names, "t")
}

// joinWith offers two protocols, as the Java client does. Their metadata differs from member to member.
func joinWith(n int, topics ...string) Join {
	r := joinRequest("g", "")
	metadata := (&kmsg.ConsumerMemberMetadata{Topics: topics, UserData: fmt.Append(nil, n)}).AppendTo(nil)
	r.Protocols, r.Session = []Protocol{{"range", metadata}, {"cooperative-sticky", metadata}}, 30*time.Minute
	return r
}

func (w *world) subscribe(c *Coordinator, n int, topics ...string) error {
	_, err := c.ConsumerHeartbeat(w.t.Context(),
		ConsumerHeartbeat{Group: "g", MemberID: fmt.Sprint("m", n), Topics: topics, Owned: []vtop.Range{}})
	return err
}

// inGroup runs a test with the coordinator of group g, whose offsets are kept for 10 seconds.
func inGroup(t *testing.T, name string, level fsm.Level, test func(*testing.T, *world, *Coordinator)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			w := newWorldAt(t, 2, level)
			w.limits.InitialDelay, w.retention = time.Second, 10*time.Second
			w.grant("g", "n1")
			test(t, w, w.start("n1"))
			if err := w.machine.State().Check(); err != nil {
				t.Error(err)
			}
		})
	})
}

// 150 members of each protocol would exceed the limit many times. They are stored, converted and loaded.
func TestSubscriptions_EqualOnesAreStoredOnce(t *testing.T) {
	const each = 150
	inGroup(t, "all kinds", fsm.LevelMax, func(t *testing.T, w *world, c *Coordinator) {
		topics, joined := manyTopics(0), make(chan error, each)
		for n := range each {
			go func() {
				j := c.Join(t.Context(), joinWith(n, topics...))
				s := c.Sync(t.Context(), Sync{Group: "g", Claim: Claim{MemberID: j.MemberID, Generation: j.Generation}})
				joined <- errors.Join(j.Err, s.Err)
			}()
		}
		for range each {
			if err := <-joined; err != nil {
				t.Fatal(err)
			}
		}
		next := w.start("n2")
		w.grant("g", "n2")
		for n := range each {
			if err := w.subscribe(next, n, topics...); err != nil {
				t.Fatal(err)
			}
		}
		w.grant("g", "n1")
		if j := c.Join(t.Context(), joinWith(each, topics...)); j.Err != nil {
			t.Fatal(j.Err)
		}
		st := w.machine.State()
		g, _ := st.Group("g")
		if record := len(groupValue(st, g)); g.Members != 2*each+1 || g.Bytes > 300_000 || record > 5<<20 {
			t.Errorf("%d members take %d bytes, and %d in __consumer_offsets", g.Members, g.Bytes, record)
		}
		for _, m := range StoredMembers(st, "g") {
			if !slices.Equal(m.Topics, topics) {
				t.Fatalf("member %s has %d topics", m.ID, len(m.Topics))
			}
		}
	})
}

func TestSubscriptions_TheLimitNamesTheRemedy(t *testing.T) {
	for remedy, row := range map[string]struct {
		level    fsm.Level
		variants int
	}{"upgrade finalize": {fsm.Level(feature.SharedSubscriptions.Level() - 1), 1}, "fewer members": {fsm.LevelMax, 200}} {
		inGroup(t, remedy, row.level, func(t *testing.T, w *world, c *Coordinator) {
			var err error
			for n := 0; n < 200 && err == nil; n++ {
				err = w.subscribe(c, n, manyTopics(n%row.variants)...)
			}
			g, _ := w.machine.State().Group("g")
			if !errors.Is(err, ErrGroupFull) || !strings.Contains(err.Error(), remedy) || g.Members < 80 ||
				g.Epoch != g.AssignmentEpoch {
				t.Errorf("after %d members, with targets for epoch %d of %d: %v", g.Members, g.AssignmentEpoch, g.Epoch, err)
			}
		})
	}
}

func TestSubscriptions_AStaticMemberRestarts(t *testing.T) {
	inGroup(t, "classic", fsm.LevelFirst, func(t *testing.T, w *world, c *Coordinator) {
		for n, step := range []struct {
			topics     string
			generation int32
		}{{"t u", 1}, {"u t", 1}, {"t", 2}, {"t v", 3}} {
			r := joinWith(n, strings.Fields(step.topics)...)
			r.InstanceID = new("i")
			if got := w.memberOf(c, r).Generation; got != step.generation {
				t.Errorf("with %s: generation %d, want %d", step.topics, got, step.generation)
			}
		}
	})
}

func TestSubscriptions_OffsetsOfOtherTopicsExpire(t *testing.T) {
	classic := func(protocolType string, topic string) func(*world, *Coordinator) error {
		return func(w *world, c *Coordinator) error {
			r := joinWith(0, topic)
			r.ProtocolType = protocolType
			w.memberOf(c, r)
			return nil
		}
	}
	for name, row := range map[string]struct {
		join    func(*world, *Coordinator) error
		expires bool
	}{
		"classic":            {classic("consumer", "u"), true},
		"classic subscriber": {classic("consumer", "t"), false},
		"not a consumer":     {classic("connect", "u"), false},
		"unknown format": {func(w *world, c *Coordinator) error {
			r := joinRequest("g", "")
			r.Session = time.Minute
			w.memberOf(c, r)
			return nil
		}, false},
		"rebalancing": {func(w *world, c *Coordinator) error {
			return c.Join(w.t.Context(), joinWith(0, "u")).Err
		}, false},
		"consumer":            {func(w *world, c *Coordinator) error { return w.subscribe(c, 0, "u") }, true},
		"consumer subscriber": {func(w *world, c *Coordinator) error { return w.subscribe(c, 0, "t") }, false},
	} {
		for _, level := range []fsm.Level{fsm.Level(feature.UnsubscribedOffsets.Level() - 1), fsm.LevelMax} {
			inGroup(t, fmt.Sprint(name, " at level ", level), level, func(t *testing.T, w *world, c *Coordinator) {
				if err := errors.Join(w.commit(c, w.commitOf("g", 7)), row.join(w, c)); err != nil {
					t.Fatal(err)
				}
				if time.Sleep(7 * time.Second); w.offset("g", 0) != 7 {
					t.Fatal("the offset has expired too early")
				}
				time.Sleep(7 * time.Second)
				g, exists := w.machine.State().Group("g")
				if want := row.expires && level == fsm.LevelMax; !exists || (g.Offsets == 0) != want {
					t.Errorf("got %+v; the offset must have expired: %t", g, want)
				}
			})
		}
	}
}

func TestSubscriptions_AQueuedCommitDoesNotExpire(t *testing.T) {
	inGroup(t, "classic", fsm.LevelMax, func(t *testing.T, w *world, c *Coordinator) {
		r := w.commitOf("g", 7)
		r.Claim = w.memberOf(c, joinWith(0, "u"))
		first := w.commit(c, r)
		time.Sleep(9 * time.Second)
		w.set(func() { w.before = func(fsm.Command) error { return vtop.ErrTimeout } })
		time.AfterFunc(3*time.Second, func() { w.set(func() { w.before = nil }) })
		err := errors.Join(first, w.commit(c, r))
		if time.Sleep(3 * time.Second); err != nil || w.offset("g", 0) != 7 {
			t.Errorf("offset %d, %v", w.offset("g", 0), err)
		}
	})
}

// kmsg supplies the expected topics.
func FuzzClassicTopics(f *testing.F) {
	f.Add(joinWith(0, "a", "bb").Protocols[0].Metadata)
	f.Fuzz(func(t *testing.T, metadata []byte) {
		var got []string
		var want kmsg.ConsumerMemberMetadata
		list, ok := classicTopics(metadata, func(topic []byte) { got = append(got, string(topic)) })
		if want.ReadFrom(metadata) == nil && (!ok || !slices.Equal(got, want.Topics)) ||
			ok && !bytes.HasPrefix(metadata[2:], list) {
			t.Errorf("got %q, %t; want %q", got, ok, want.Topics)
		}
	})
}
