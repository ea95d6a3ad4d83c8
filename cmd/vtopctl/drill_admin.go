package main

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/vtop-log/vtop/drill"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// lookTime bounds a question that is asked over and over while nodes die: another one is asked soon.
const lookTime = 4 * time.Second

// drillAdmin implements drill.Admin through whichever node answers.
type drillAdmin struct{ *options }

func (a *drillAdmin) Status(ctx context.Context) (*adminapi.Status, error) {
	return ask(ctx, a.options, askTime, adminapi.GetStatus, adminapi.None{})
}

func (a *drillAdmin) Nodes(ctx context.Context) ([]adminapi.Node, error) {
	return ask(ctx, a.options, lookTime, adminapi.ListNodes, adminapi.None{})
}

// CreateTopic may be asked of a second node after the first one did it and could not say so.
func (a *drillAdmin) CreateTopic(ctx context.Context, req adminapi.CreateTopicRequest) (*adminapi.TopicDetail, error) {
	tries := 0
	return try(ctx, a.options, askLong, func(ctx context.Context, c *adminapi.Client) (*adminapi.TopicDetail, error) {
		tries++
		t, err := adminapi.CreateTopic.Call(ctx, c, req)
		if tries > 1 && hasCode(err, adminapi.CodeExists) {
			return adminapi.GetTopic.Call(ctx, c, adminapi.TopicRequest{Topic: req.Name})
		}
		return t, err
	})
}

func (a *drillAdmin) DeleteTopic(ctx context.Context, name string) error {
	_, err := ask(ctx, a.options, askLong, adminapi.DeleteTopic, adminapi.TopicRequest{Topic: name})
	return err
}

func (a *drillAdmin) Leases(ctx context.Context, topic string) ([]adminapi.Lease, error) {
	return ask(ctx, a.options, lookTime, adminapi.ListLeases, adminapi.OfTopic{Topic: topic})
}

func (a *drillAdmin) Lease(ctx context.Context, topic string, n int32) (*adminapi.LeaseDetail, error) {
	return ask(ctx, a.options, askTime, adminapi.GetLease, adminapi.RangeRequest{Topic: topic, Range: n})
}

func (a *drillAdmin) TransferLease(ctx context.Context, topic string, n int32,
	to string) (*adminapi.LeaseDetail, error) {
	return ask(ctx, a.options, askLong, adminapi.TransferLease,
		adminapi.TransferRequest{RangeRequest: adminapi.RangeRequest{Topic: topic, Range: n}, To: to})
}

func (a *drillAdmin) SafeToStop(ctx context.Context, node string) (*adminapi.SafeToStop, error) {
	return ask(ctx, a.options, lookTime, adminapi.GetSafeToStop, adminapi.NodeRequest{Node: node})
}

// Drill goes to the node itself: it does the fault to its own process.
func (a *drillAdmin) Drill(ctx context.Context, node adminapi.Node,
	req adminapi.DrillRequest) (*adminapi.DrillResult, error) {
	if node.AdminAddr == "" {
		return nil, adminapi.Errorf(adminapi.CodeUnreachable, "node %s advertises no admin address", node.Name)
	}
	ctx, cancel := context.WithTimeout(ctx, askTime)
	defer cancel()
	return adminapi.RunDrill.Call(ctx, a.opened.client(node.AdminAddr), req)
}

func (a *drillAdmin) SubmitRepairs(ctx context.Context, req adminapi.RepairRequest) ([]adminapi.Repair, error) {
	return ask(ctx, a.options, askLong, adminapi.SubmitRepairs, req)
}

func (a *drillAdmin) Repair(ctx context.Context, id uint64) (*adminapi.Repair, error) {
	return ask(ctx, a.options, lookTime, adminapi.GetRepair, adminapi.RepairID{ID: id})
}

func (a *drillAdmin) CancelRepair(ctx context.Context, id uint64) (*adminapi.Repair, error) {
	return ask(ctx, a.options, askLong, adminapi.CancelRepair, adminapi.RepairID{ID: id})
}

func (a *drillAdmin) Seal(ctx context.Context, topic string, n int32,
	req adminapi.SealRequest) (*adminapi.SealResult, error) {
	req.RangeRequest = adminapi.RangeRequest{Topic: topic, Range: n}
	return ask(ctx, a.options, askLong, adminapi.SealRange, req)
}

// Scrub is asked of one node that answers, once: verdicts that were told are not told again by another one.
func (a *drillAdmin) Scrub(ctx context.Context, req adminapi.ScrubRequest,
	found func(adminapi.ScrubVerdict) error) (*adminapi.ScrubSummary, error) {
	if _, err := a.Status(ctx); err != nil {
		return nil, err
	}
	endpoints, at := a.opened.order()
	return adminapi.ScrubRanges.Call(ctx, a.opened.client(endpoints[at]), req, found)
}

// tellEvery is the pause between two lines of a drill to which nothing happens.
const tellEvery = 10 * time.Second

// drillLines writes a line for all that happens. On a terminal the last line is the present moment, elsewhere that is
// written now and then.
type drillLines struct {
	live bool

	mu    sync.Mutex
	out   io.Writer
	told  time.Duration
	drawn bool
}

// Event implements drill.Progress.
func (l *drillLines) Event(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wipe()
	fmt.Fprintln(l.out, text)
}

// Tick implements drill.Progress.
func (l *drillLines) Tick(s drill.Snapshot) {
	l.mu.Lock()
	defer l.mu.Unlock()
	p99 := "?"
	if s.P99MS >= 0 {
		p99 = fmt.Sprintf("%.0fms", s.P99MS)
	}
	line := fmt.Sprintf("%s of %s  %d/s  p99 %s  %d acknowledged  %d faults  leases %s  %s",
		s.Elapsed.Round(time.Second), s.Duration, s.Acked, p99, s.Total, s.Faults, orDash(s.Leases), s.Phase)
	switch {
	case l.live:
		l.wipe()
		fmt.Fprint(l.out, "\x1b[?7l"+line+"\x1b[?7h") // cut at the edge, not wrapped: only one line can be wiped
		l.drawn = true
	case s.Elapsed >= l.told+tellEvery:
		l.told = s.Elapsed
		fmt.Fprintln(l.out, line)
	}
}

// wipe clears the line that is the present moment.
func (l *drillLines) wipe() {
	if l.drawn {
		fmt.Fprint(l.out, "\r\x1b[K")
		l.drawn = false
	}
}

func (l *drillLines) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wipe()
	if l.live {
		fmt.Fprintln(l.out)
	}
}
