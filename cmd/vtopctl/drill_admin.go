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

// pollTimeout limits calls that are repeated while nodes are being killed. It is short, because the next call follows
// soon.
const pollTimeout = 4 * time.Second

// drillAdmin implements drill.Admin through whichever node answers.
type drillAdmin struct{ *options }

func (a *drillAdmin) Status(ctx context.Context) (*adminapi.Status, error) {
	return ask(ctx, a.options, askTime, adminapi.GetStatus, adminapi.None{})
}

func (a *drillAdmin) Nodes(ctx context.Context) ([]adminapi.Node, error) {
	return ask(ctx, a.options, pollTimeout, adminapi.ListNodes, adminapi.None{})
}

// CreateTopic accepts an existing topic on a retry: the first node may have created it and then failed to respond.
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
	return ask(ctx, a.options, pollTimeout, adminapi.ListLeases, adminapi.OfTopic{Topic: topic})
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
	return ask(ctx, a.options, pollTimeout, adminapi.GetSafeToStop, adminapi.NodeRequest{Node: node})
}

// Drill calls the target node directly, because a node injects faults into its own process.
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
	return ask(ctx, a.options, pollTimeout, adminapi.GetRepair, adminapi.RepairID{ID: id})
}

func (a *drillAdmin) CancelRepair(ctx context.Context, id uint64) (*adminapi.Repair, error) {
	return ask(ctx, a.options, askLong, adminapi.CancelRepair, adminapi.RepairID{ID: id})
}

func (a *drillAdmin) Seal(ctx context.Context, topic string, n int32,
	req adminapi.SealRequest) (*adminapi.SealResult, error) {
	req.RangeRequest = adminapi.RangeRequest{Topic: topic, Range: n}
	return ask(ctx, a.options, askLong, adminapi.SealRange, req)
}

// Scrub does not retry on another node, which would report the same segments again.
func (a *drillAdmin) Scrub(ctx context.Context, req adminapi.ScrubRequest,
	found func(adminapi.ScrubVerdict) error) (*adminapi.ScrubSummary, error) {
	if _, err := a.Status(ctx); err != nil {
		return nil, err
	}
	endpoints, at := a.opened.order()
	return adminapi.ScrubRanges.Call(ctx, a.opened.client(endpoints[at]), req, found)
}

// statusEvery is the interval between status lines when the output is not a terminal.
const statusEvery = 10 * time.Second

// drillLines prints a line for each event. On a terminal, the last line shows the current status; otherwise the
// status is printed periodically.
type drillLines struct {
	live bool

	mu      sync.Mutex
	out     io.Writer
	printed time.Duration
	drawn   bool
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
		fmt.Fprint(l.out, "\x1b[?7l"+line+"\x1b[?7h") // disable wrapping: wipe can clear only one line
		l.drawn = true
	case s.Elapsed >= l.printed+statusEvery:
		l.printed = s.Elapsed
		fmt.Fprintln(l.out, line)
	}
}

// wipe clears the status line.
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
