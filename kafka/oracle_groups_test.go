package kafka

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// rawGroup drives the classic protocol one request at a time. Its transcript has member names instead of member ids.
type rawGroup struct {
	s   *side
	cl  *kgo.Client
	ids map[string]string // from name to member id
}

// begin sends a JoinGroup request, and repeats it if the coordinator requires that. end records the response.
func (h *rawGroup) begin(name string, edit func(*kmsg.JoinGroupRequest)) <-chan *kmsg.JoinGroupResponse {
	req := joinRequest(0, "g", h.ids[name], edit)
	out := make(chan *kmsg.JoinGroupResponse, 1)
	cl := h.s.client() // a separate client, because a waiting JoinGroup blocks later requests
	go func() {
		resp, err := req.RequestWith(h.s.ctx, cl)
		if err == nil && resp.ErrorCode == kerr.MemberIDRequired.Code {
			req.MemberID = resp.MemberID
			resp, err = req.RequestWith(h.s.ctx, cl)
		}
		if err != nil {
			h.s.t.Errorf("join: %v", err)
			resp = kmsg.NewPtrJoinGroupResponse()
		}
		out <- resp
	}()
	return out
}

func (h *rawGroup) end(name string, answer <-chan *kmsg.JoinGroupResponse) *kmsg.JoinGroupResponse {
	j := <-answer
	if j.ErrorCode == 0 {
		h.ids[name] = j.MemberID
	}
	protocol := ""
	if j.Protocol != nil {
		protocol = *j.Protocol
	}
	leads := j.LeaderID == j.MemberID && j.ErrorCode == 0
	h.s.record("%s joins: %s, generation %d, protocol %q, leads %v, %d members, skips %v", name,
		errorName(kerr.ErrorForCode(j.ErrorCode)), j.Generation, protocol,
		leads, len(j.Members), j.SkipAssignment)
	return j
}

func (h *rawGroup) join(name string, edit func(*kmsg.JoinGroupRequest)) *kmsg.JoinGroupResponse {
	return h.end(name, h.begin(name, edit))
}

func (h *rawGroup) sync(name string, generation int32, give ...string) {
	req := syncRequest("g", h.ids[name], generation, nil)
	for _, to := range give {
		a := kmsg.NewSyncGroupRequestGroupAssignment()
		a.MemberID, a.MemberAssignment = h.ids[to], []byte("of "+to)
		req.GroupAssignment = append(req.GroupAssignment, a)
	}
	resp, err := req.RequestWith(h.s.ctx, h.cl)
	if err != nil {
		h.s.t.Fatal(name, " syncs: ", err, h.s.transcript)
	}
	h.s.record("%s syncs: %s %q", name, errorName(kerr.ErrorForCode(resp.ErrorCode)), resp.MemberAssignment)
}

func (h *rawGroup) beat(name string, generation int32) int16 {
	req := kmsg.NewPtrHeartbeatRequest()
	req.Group, req.MemberID, req.Generation = "g", h.ids[name], generation
	resp, err := req.RequestWith(h.s.ctx, h.cl)
	if err != nil {
		h.s.t.Fatal(err, h.s.transcript)
	}
	return resp.ErrorCode
}

func (h *rawGroup) recordBeat(name string, generation int32) {
	h.s.record("%s in %d beats: %s", name, generation, errorName(kerr.ErrorForCode(h.beat(name, generation))))
}

// untilAsked waits until a member is asked to join again.
func (h *rawGroup) untilAsked(name string, generation int32) {
	for h.beat(name, generation) != kerr.RebalanceInProgress.Code {
	}
}

func (h *rawGroup) commit(name string, generation int32, offset int64) {
	req := commitRequest("g", h.ids[name], generation, "t", offset)
	resp, err := req.RequestWith(h.s.ctx, h.cl)
	if err != nil {
		h.s.t.Fatal(err, h.s.transcript)
	}
	h.s.record("%s in %d commits: %s", name, generation,
		errorName(kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)))
}

func (h *rawGroup) leave(name string) {
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group, req.MemberID = "g", h.ids[name]
	m := kmsg.NewLeaveGroupRequestMember()
	m.MemberID = h.ids[name]
	req.Members = append(req.Members, m)
	resp, err := req.RequestWith(h.s.ctx, h.cl)
	if err != nil {
		h.s.t.Fatal(err, h.s.transcript)
	}
	code := resp.ErrorCode
	if len(resp.Members) > 0 {
		code = resp.Members[0].ErrorCode
	}
	h.s.record("%s leaves: %s", name, errorName(kerr.ErrorForCode(code)))
}

func (s *side) rawGroup() *rawGroup {
	cl := s.client()
	mustSucceed(s.t, errOf(kadm.NewClient(cl).CreateTopic(s.ctx, 2, 1, nil, "t")))
	return &rawGroup{s, cl, map[string]string{"nobody": "nobody"}}
}

// groupScenarios cover the classic protocol.
var groupScenarios = []scenario{
	{"two members with raw requests", func(s *side) {
		h := s.rawGroup()
		h.join("a", func(r *kmsg.JoinGroupRequest) { r.Group = "" })
		h.join("a", func(r *kmsg.JoinGroupRequest) { r.SessionTimeoutMillis = 1 })
		h.join("a", func(r *kmsg.JoinGroupRequest) { r.ProtocolType = "" })
		h.join("nobody", nil)
		g := h.join("a", nil).Generation
		h.commit("a", g, 1)
		h.recordBeat("a", g)
		h.sync("nobody", g)
		h.sync("a", g+1)
		h.sync("a", g, "a", "nobody")
		h.sync("a", g)
		h.recordBeat("a", g)
		h.recordBeat("a", g+1)
		h.recordBeat("nobody", g)
		h.commit("a", g, 5)
		h.commit("a", g-1, 5)
		h.commit("nobody", g, 5)
		h.ids["empty"] = ""
		h.commit("empty", -1, 5)
		h.join("c", func(r *kmsg.JoinGroupRequest) { r.Protocols[0].Name = "other" })

		second := h.begin("b", nil)
		h.untilAsked("a", g)
		h.commit("a", g, 6)
		h.sync("a", g)
		first := h.join("a", nil)
		h.end("b", second)
		g = first.Generation
		h.sync("a", g, "a", "b")
		h.sync("b", g)
		h.join("b", nil) // an unnecessary rejoin gets the same response
		h.leave("nobody")
		h.leave("b")
		h.untilAsked("a", g)
		g = h.join("a", nil).Generation
		h.sync("a", g, "a")
		h.leave("a")
		h.leave("a")
		h.recordBeat("a", g)
		h.commit("empty", -1, 7)
	}},
	{"a static member with raw requests", func(s *side) {
		h := s.rawGroup()
		static := func(r *kmsg.JoinGroupRequest) { r.InstanceID = kmsg.StringPtr("i") }
		if v, _ := s.newest.LookupMaxKeyVersion(kmsg.JoinGroup.Int16()); v < 9 {
			s.t.Skip("kfake makes this old client reassign; Kafka and vtop return a different leader id instead (KIP-814)")
		}
		g := h.join("a", static).Generation
		h.sync("a", g, "a")
		h.ids["b"] = ""
		g = h.join("b", static).Generation
		h.sync("b", g)
		h.recordBeat("a", g)
		req := kmsg.NewPtrHeartbeatRequest()
		req.Group, req.MemberID, req.Generation, req.InstanceID = "g", h.ids["a"], g, kmsg.StringPtr("i")
		resp, err := req.RequestWith(s.ctx, h.cl)
		mustSucceed(s.t, err)
		s.record("the old one as instance: %s", errorName(kerr.ErrorForCode(resp.ErrorCode)))
		h.recordBeat("b", g)
	}},
	{"offsets and operators", func(s *side) {
		cl := s.client()
		adm := kadm.NewClient(cl)
		mustSucceed(s.t, errOf(adm.CreateTopic(s.ctx, 2, 1, nil, "t")))
		var offsets kadm.Offsets
		offsets.Add(kadm.Offset{Topic: "t", Partition: 0, At: 4, LeaderEpoch: -1, Metadata: "m"})
		offsets.Add(kadm.Offset{Topic: "none", Partition: 0, At: 4, LeaderEpoch: -1})
		committed, err := adm.CommitOffsets(s.ctx, "simple", offsets)
		for _, r := range committed.Sorted() {
			s.record("commit %s/%d: %s %s", r.Topic, r.Partition, errorName(r.Err), errorName(err))
		}
		show := func(id string, topics ...string) {
			got, err := adm.FetchOffsetsForTopics(s.ctx, id, topics...)
			for _, o := range got.Sorted() {
				s.record("%s has %s/%d at %d %q epoch %d %s", id, o.Topic, o.Partition, o.At, o.Metadata, o.LeaderEpoch,
					errorName(o.Err))
			}
			s.record("%s: %s", id, errorName(err))
		}
		show("simple", "t")
		// As in Kafka, an unknown group has no offsets and no error. kfake returns GROUP_ID_NOT_FOUND.
		all, err := adm.FetchOffsets(s.ctx, "simple")
		s.record("all of simple: %d topics %s", len(all), errorName(err))

		l := newGroupLedger(s.t)
		produceNumbered(s.t, s.seeds, "t", 0, 10)
		stop := l.member(s.seeds, "real", "t")
		defer stop()
		l.await(10)
		listed, err := adm.ListGroups(s.ctx)
		for _, g := range listed.Sorted() {
			s.record("listed %s %s %s", g.Group, g.ProtocolType, errorName(err))
		}
		described, _ := adm.DescribeGroups(s.ctx, "real", "simple", "none")
		for _, g := range described.Sorted() {
			s.record("%s is %s, type %q, protocol %q, %d members, %s", g.Group, g.State, g.ProtocolType, g.Protocol,
				len(g.Members), errorName(g.Err))
		}
		if r := described["real"]; len(r.Members) == 1 {
			a, ok := r.Members[0].Assigned.AsConsumer()
			s.record("its member has %v %v", ok, a.Topics)
		}
		set := kadm.TopicsSet{}
		set.Add("t", 0)
		for _, id := range []string{"real", "simple", "none"} {
			if !s.newest.HasKey(kmsg.OffsetDelete.Int16()) {
				break
			}
			r, err := adm.DeleteOffsets(s.ctx, id, set)
			s.record("delete offsets of %s: %s %s", id, errorName(r["t"][0]), errorName(err))
		}
		for _, id := range []string{"real", "simple", "none"} {
			r, err := adm.DeleteGroup(s.ctx, id)
			s.record("delete %s: %s", id, errorName(errors.Join(err, r.Err)))
		}
		stop()
		deadline := time.Now().Add(hangTimeout)
		for time.Now().Before(deadline) {
			if _, err := adm.DeleteGroup(s.ctx, "real"); !errors.Is(err, kerr.NonEmptyGroup) {
				s.record("delete real at the end: %s", errorName(err))
				return
			}
		}
	}},
}

func TestOracle_ClassicGroups(t *testing.T) {
	t.Parallel()
	runScenarios(t, groupScenarios)
}
