package kafka

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cluster/group"
	"github.com/vtop-log/vtop/fsm"
)

// Operators reset offsets and remove members with the same requests with which consumers commit and leave. The audit
// trail must have the former, and not the latter:
//
//  1. A commit of a member is never reported.
//  2. Any other commit is a reset, or comes from a consumer that assigns its ranges itself. It is reported if it moves
//     an offset back, or is one of the first resetsInARow for its group on its connection. A consumer goes on
//     committing, so it is recognized by the next one. After consumerPause without a commit, the count starts again.
//  3. A LeaveGroup is reported unless it names one member, by an id that was made for the sender's client id, on a
//     connection that a consumer has used.

const (
	resetsInARow  = 3
	consumerPause = 10 * time.Minute
	// maxStreaks limits the groups for which a connection counts commits. Above it, all counts start again.
	maxStreaks = 64
)

// groupUse is what a connection has done with groups. The zero value is ready to use.
type groupUse struct {
	mu       sync.Mutex
	consumes bool
	streaks  map[string]streak
}

type streak struct {
	commits int
	last    time.Time
}

// consumerRequests are the requests of which a consumer sends at least one before it leaves.
var consumerRequests = []kmsg.Key{kmsg.JoinGroup, kmsg.SyncGroup, kmsg.Heartbeat, kmsg.OffsetFetch, kmsg.OffsetCommit}

func (u *groupUse) note(request kmsg.Key) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.consumes = u.consumes || slices.Contains(consumerRequests, request)
}

func (u *groupUse) byConsumer() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.consumes
}

// countCommit returns the number of commits in a row for a group, including this one.
func (u *groupUse) countCommit(id string, now time.Time) int {
	u.mu.Lock()
	defer u.mu.Unlock()
	id = id[:min(len(id), 255)] // limits the memory; groups with such names may share a count
	s, known := u.streaks[id]
	if u.streaks == nil || !known && len(u.streaks) >= maxStreaks {
		u.streaks = map[string]streak{}
	}
	if now.Sub(s.last) > consumerPause {
		s.commits = 0
	}
	u.streaks[strings.Clone(id)] = streak{s.commits + 1, now}
	return s.commits + 1
}

// maxListed limits the ranges or members that one event names.
const maxListed = 200

// auditCommit reports a commit by rules 1 and 2. before is the state before it, and errs has the result of each offset.
func (u *groupUse) auditCommit(f *frame, before *fsm.State, commit group.Commit, errs []error, err error) {
	if commit.Generation >= 0 || len(commit.Offsets) == 0 {
		return
	}
	rewinds := slices.ContainsFunc(commit.Offsets, func(o fsm.GroupOffset) bool {
		old, ok := before.Offset(commit.Group, o.Range)
		return ok && o.Offset < old.Offset
	})
	if u.countCommit(commit.Group, time.Now()) > resetsInARow && !rewinds {
		return
	}
	reportEach(f, commit.Group, "set offsets", len(commit.Offsets), errs, err, func(i int) string {
		o := commit.Offsets[i]
		if old, ok := before.Offset(commit.Group, o.Range); ok {
			return fmt.Sprintf("%s from %d to %d", before.RangeName(o.Range), old.Offset, o.Offset)
		}
		return fmt.Sprintf("%s to %d", before.RangeName(o.Range), o.Offset)
	})
}

// auditLeave reports a LeaveGroup by rule 3. errs has the result of each member.
func (u *groupUse) auditLeave(f *frame, id string, leavers []group.Leaver, errs []error, err error) {
	if len(leavers) == 0 || len(leavers) == 1 && u.isSender(f, leavers[0]) {
		return
	}
	reportEach(f, id, "remove members", len(leavers), errs, err, func(i int) string {
		if instance := leavers[i].InstanceID; instance != nil {
			return fmt.Sprintf("instance %.255s", *instance)
		}
		return fmt.Sprintf("%.255s", leavers[i].MemberID)
	})
}

// isSender relies on the id of a member beginning with its instance id, or with the start of its client id.
func (u *groupUse) isSender(f *frame, l group.Leaver) bool {
	client := validText(f.client)
	return l.MemberID != "" && u.byConsumer() &&
		(l.InstanceID != nil || strings.HasPrefix(l.MemberID, client[:min(len(client), 64)]))
}

// reportEach writes one event about n items. It has failed only if all of them have: otherwise it marks those.
func reportEach(f *frame, id, verb string, n int, errs []error, err error, describe func(int) string) {
	if err == nil && !slices.Contains(errs, nil) {
		err = cmp.Or(errs...)
	}
	var items []string
	for i := range min(n, maxListed) {
		if items = append(items, describe(i)); err == nil && errs[i] != nil {
			items[i] += " (failed)"
		}
	}
	if n > maxListed {
		items = append(items, fmt.Sprintf("and %d more", n-maxListed))
	}
	e := f.event(acl.Group, id)
	e.Detail = verb + ": " + strings.Join(items, ", ")
	f.conn.server.audit.FrequentChange(e, err)
}
