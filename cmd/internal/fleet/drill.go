package fleet

import (
	"context"
	"time"

	"github.com/vtop-log/vtop/drill"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// pollTimeout limits calls that are repeated while nodes are being killed. It is short, because the next call follows
// soon.
const pollTimeout = 4 * time.Second

// drillAdmin implements drill.Admin through whichever node answers.
type drillAdmin struct{ fleet *Fleet }

// DrillAdmin returns the admin API as a drill uses it.
func (f *Fleet) DrillAdmin() drill.Admin { return &drillAdmin{f} }

func (a *drillAdmin) Status(ctx context.Context) (*adminapi.Status, error) {
	return Ask(ctx, a.fleet, AskTime, adminapi.GetStatus, adminapi.None{})
}

func (a *drillAdmin) Nodes(ctx context.Context) ([]adminapi.Node, error) {
	return Ask(ctx, a.fleet, pollTimeout, adminapi.ListNodes, adminapi.None{})
}

// CreateTopic accepts an existing topic on a retry: the first node may have created it and then failed to respond.
func (a *drillAdmin) CreateTopic(ctx context.Context, req adminapi.CreateTopicRequest) (*adminapi.TopicDetail, error) {
	tries := 0
	return Try(ctx, a.fleet, AskLong, func(ctx context.Context, c *adminapi.Client) (*adminapi.TopicDetail, error) {
		tries++
		t, err := adminapi.CreateTopic.Call(ctx, c, req)
		if tries > 1 && HasCode(err, adminapi.CodeExists) {
			return adminapi.GetTopic.Call(ctx, c, adminapi.TopicRequest{Topic: req.Name})
		}
		return t, err
	})
}

func (a *drillAdmin) DeleteTopic(ctx context.Context, name string) error {
	_, err := Ask(ctx, a.fleet, AskLong, adminapi.DeleteTopic, adminapi.TopicRequest{Topic: name})
	return err
}

func (a *drillAdmin) Leases(ctx context.Context, topic string) ([]adminapi.Lease, error) {
	return Ask(ctx, a.fleet, pollTimeout, adminapi.ListLeases, adminapi.OfTopic{Topic: topic})
}

func (a *drillAdmin) Lease(ctx context.Context, topic string, n int32) (*adminapi.LeaseDetail, error) {
	return Ask(ctx, a.fleet, AskTime, adminapi.GetLease, adminapi.RangeRequest{Topic: topic, Range: n})
}

func (a *drillAdmin) TransferLease(ctx context.Context, topic string, n int32,
	to string) (*adminapi.LeaseDetail, error) {
	return Ask(ctx, a.fleet, AskLong, adminapi.TransferLease,
		adminapi.TransferRequest{RangeRequest: adminapi.RangeRequest{Topic: topic, Range: n}, To: to})
}

func (a *drillAdmin) SafeToStop(ctx context.Context, node string) (*adminapi.SafeToStop, error) {
	return Ask(ctx, a.fleet, pollTimeout, adminapi.GetSafeToStop, adminapi.NodeRequest{Node: node})
}

// Drill calls the target node directly, because a node injects faults into its own process.
func (a *drillAdmin) Drill(ctx context.Context, node adminapi.Node,
	req adminapi.DrillRequest) (*adminapi.DrillResult, error) {
	if node.AdminAddr == "" {
		return nil, adminapi.Errorf(adminapi.CodeUnreachable, "node %s advertises no admin address", node.Name)
	}
	if req.Fault == adminapi.DrillCutOff { // the node will still respond, but with outdated metadata
		a.fleet.askLast(node.AdminAddr)
	}
	ctx, cancel := context.WithTimeout(ctx, AskTime)
	defer cancel()
	return adminapi.RunDrill.Call(ctx, a.fleet.Client(node.AdminAddr), req)
}

func (a *drillAdmin) SubmitRepairs(ctx context.Context, req adminapi.RepairRequest) ([]adminapi.Repair, error) {
	return Ask(ctx, a.fleet, AskLong, adminapi.SubmitRepairs, req)
}

func (a *drillAdmin) Repair(ctx context.Context, id uint64) (*adminapi.Repair, error) {
	return Ask(ctx, a.fleet, pollTimeout, adminapi.GetRepair, adminapi.RepairID{ID: id})
}

func (a *drillAdmin) CancelRepair(ctx context.Context, id uint64) (*adminapi.Repair, error) {
	return Ask(ctx, a.fleet, AskLong, adminapi.CancelRepair, adminapi.RepairID{ID: id})
}

func (a *drillAdmin) Seal(ctx context.Context, topic string, n int32,
	req adminapi.SealRequest) (*adminapi.SealResult, error) {
	req.RangeRequest = adminapi.RangeRequest{Topic: topic, Range: n}
	return Ask(ctx, a.fleet, AskLong, adminapi.SealRange, req)
}

// Scrub does not retry on another node, which would report the same segments again.
func (a *drillAdmin) Scrub(ctx context.Context, req adminapi.ScrubRequest,
	found func(adminapi.ScrubVerdict) error) (*adminapi.ScrubSummary, error) {
	if _, err := a.Status(ctx); err != nil {
		return nil, err
	}
	endpoints, at := a.fleet.order()
	return adminapi.ScrubRanges.Call(ctx, a.fleet.Client(endpoints[at]), req, found)
}
