package kafka

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/queues"
)

// everyError returns those of all tables, every refusal of the state machine, every code, and an unknown error.
func everyError() (all []error) {
	for _, row := range codeTable {
		all = append(all, row.err)
	}
	for _, row := range groupTable {
		all = append(all, row.err)
	}
	for _, row := range shareTable {
		all = append(all, row.err)
	}
	for code := range 200 {
		all = append(all, &fsm.Refusal{Code: fsm.Code(code + 1)})
		all = append(all, refuse(kerr.TypedErrorForCode(int16(code+1)), "its own code"))
	}
	return append(all, errors.New("surprise"))
}

// The lists are from kafka-clients 4.4, in the classes that the rows name. In a fetched range, librdkafka has the same
// lists. franz-go retries all that Java does.
func TestShareCodes_ClientsExpectEachOne(t *testing.T) {
	const coordinator = "NOT_COORDINATOR COORDINATOR_NOT_AVAILABLE COORDINATOR_LOAD_IN_PROGRESS "
	const noLeader = "NOT_LEADER_FOR_PARTITION FENCED_LEADER_EPOCH UNKNOWN_TOPIC_OR_PARTITION UNKNOWN_TOPIC_ID " +
		"KAFKA_STORAGE_ERROR "
	limits := []error{refusal(fsm.CodeLimit), group.ErrGroupFull, group.ErrNoRoom, queues.ErrSessionLimit,
		errors.New("surprise")}
	s := &Server{log: hclog.NewNullLogger()}
	for _, c := range []struct {
		source         string
		place          *sharePlace
		goesOn, refuse string
		limits         []error
	}{
		{"AbstractHeartbeatRequestManager", inHeartbeat, coordinator + "UNKNOWN_MEMBER_ID FENCED_MEMBER_EPOCH",
			"GROUP_AUTHORIZATION_FAILED TOPIC_AUTHORIZATION_FAILED INVALID_REQUEST UNSUPPORTED_VERSION GROUP_ID_NOT_FOUND",
			limits},
		{"ShareSessionHandler", inSession, "SHARE_SESSION_NOT_FOUND INVALID_SHARE_SESSION_EPOCH SHARE_SESSION_LIMIT_REACHED",
			"GROUP_AUTHORIZATION_FAILED INVALID_REQUEST UNSUPPORTED_VERSION", limits},
		{"ShareFetchCollector", inFetchedRange, noLeader + "OFFSET_NOT_AVAILABLE UNKNOWN_LEADER_EPOCH",
			"TOPIC_AUTHORIZATION_FAILED", limits},
		{"ShareConsumeRequestManager", inAcknowledgedRange, noLeader + "REQUEST_TIMED_OUT",
			"TOPIC_AUTHORIZATION_FAILED INVALID_RECORD_STATE INVALID_REQUEST", limits},
		{"the handlers of the admin client", inAdminGroup, coordinator, "GROUP_AUTHORIZATION_FAILED INVALID_GROUP_ID " +
			"TOPIC_AUTHORIZATION_FAILED GROUP_ID_NOT_FOUND NON_EMPTY_GROUP INVALID_REQUEST UNSUPPORTED_VERSION", nil},
	} {
		check := func(errs []error, names string) {
			for _, err := range errs {
				code, _ := c.place.code(s, fmt.Errorf("wrapped: %w", err))
				name := strings.Replace(codeText(code), "NOT_LEADER_OR_FOLLOWER", "NOT_LEADER_FOR_PARTITION", 1)
				if !slices.Contains(strings.Fields(names), name) {
					t.Errorf("%s: %q gets %s, want one of %s", c.source, err, name, names)
				}
			}
		}
		check(everyError(), c.goesOn+" "+c.refuse)
		temporary := append([]error{context.Canceled, context.DeadlineExceeded}, c.limits...)
		for _, name := range transient {
			temporary = append(temporary, sentinels[name])
		}
		check(temporary, c.goesOn)
	}
}

func TestShareCodes_NoHandlerBypassesThePlaces(t *testing.T) {
	files, _ := filepath.Glob("*share*.go")
	bypass := regexp.MustCompile(`\b(groupCode|readCode|adminAnswer)\(|ErrorCode(:| =) kerr\.`)
	for _, name := range slices.DeleteFunc(files, func(name string) bool { return strings.HasSuffix(name, "_test.go") }) {
		if source, err := os.ReadFile(name); err != nil || bypass.Match(source) {
			t.Errorf("%s sets a code with %q: use shareAnswer (%v)", name, bypass.Find(source), err)
		}
	}
}

// refuseAtLimit fails the commands of a type as the state machine does at a limit, until the result is called.
func refuseAtLimit[C fsm.Command](c *queueCluster) (end func()) {
	c.set(func(f *fakeCluster) {
		f.proposals = func(cmd fsm.Command) error {
			if _, is := cmd.(C); is {
				return &fsm.Refusal{Code: fsm.CodeLimit, Message: "the memory for groups is full"}
			}
			return nil
		}
	})
	return func() { c.set(func(f *fakeCluster) { f.proposals = nil }) }
}

func (c *queueCluster) wantWaiting(n *fakeNode) {
	c.t.Helper()
	got := n.groups.Refusals().Recent(n.State())
	if len(got) != 1 || got[0].ID != "q" || !strings.Contains(got[0].Reason, "the memory for groups is full") {
		c.t.Errorf("the status would have %+v", got)
	}
}

func TestShareFetch_ARangeWaitsAtTheMemoryLimit(t *testing.T) {
	c := newQueueCluster(t, 1, nil)
	c.write(0, 2, 1, nil)
	w, end := c.worker("first"), refuseAtLimit[*fsm.BeginShares](c)
	c.want(w.fetch(), "")
	c.wantWaiting(c.nodes[0])
	end()
	c.want(w.await(), "0:0-1#1")
}

func TestShareGroupHeartbeat_AMemberRetriesAtALimit(t *testing.T) {
	c := newQueueCluster(t, 1, nil)
	conn, end := dial(t, c.coordinator("q")), refuseAtLimit[*fsm.UpdateGroups](c)
	join := func() int16 {
		return conn.ask(t, shareHeartbeat("second")).(*kmsg.ShareGroupHeartbeatResponse).ErrorCode
	}
	wantCode(t, "at the limit", join(), kerr.CoordinatorLoadInProgress)
	c.wantWaiting(c.coordinator("q"))
	end()
	eventually(t, "the member has joined", func() bool { return join() == 0 })
}

// Clients retry only the error of a group.
func TestAdminParts_ATemporaryErrorIsThatOfTheGroup(t *testing.T) {
	parts := &adminParts{call: &call{server: newFakeCluster(t, 1, nil).nodes[0].server}}
	if parts.answer(vtop.ErrNotReady); !errors.Is(parts.failure, vtop.ErrNotReady) {
		t.Errorf("the group has the error %v", parts.failure)
	}
}
