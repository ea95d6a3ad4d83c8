package inspect

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/controller"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/transport"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

// transferLease returns once the new holder is serving, or with an error if it does not start in time.
func (a *Admin) transferLease(ctx context.Context, n *cluster.Node,
	req adminapi.TransferRequest) (*adminapi.LeaseDetail, error) {
	_, r, err := lookup.RangeNamed(n.State(), req.RangeRequest)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	epoch, err := n.TransferLease(ctx, r.ID, vtop.NodeName(req.To))
	if err != nil {
		return nil, transferRefusal(err, n.State().RangeName(r.ID))
	}
	for {
		if now, ok := n.State().Range(r.ID); ok && (now.LastEpoch > epoch || now.Lease.Epoch == epoch && now.Started) {
			detail, err := a.diagnose(ctx, n, adminapi.LocalRequest{Topics: req.Topic}).GetLease(ctx, req.RangeRequest)
			if err == nil && (detail.State == "serving" || now.LastEpoch > epoch) {
				return transferred(req, epoch, detail)
			}
		}
		if wait.Sleep(ctx, 10*time.Millisecond) != nil {
			return nil, adminapi.Errorf(adminapi.CodeTimeout, "%s holds the lease under epoch %d but does not serve yet",
				req.To, epoch).
				WithHint("vtopctl lease show %s/%d shows the reason", req.Topic, req.Range)
		}
	}
}

// transferred returns the result of a transfer that was granted under an epoch.
func transferred(req adminapi.TransferRequest, epoch vtop.Epoch, now *adminapi.LeaseDetail) (*adminapi.LeaseDetail,
	error) {
	if now.Holder == req.To {
		return now, nil
	}
	return nil, adminapi.Errorf(adminapi.CodeConflict, "%s got the lease under epoch %d, but has lost it again", req.To,
		epoch).WithHint("vtopctl lease show %s/%d shows the reason", req.Topic, req.Range)
}

// transferRefusal explains why a lease did not move. The text is the same on the Raft leader and on a node that
// forwarded the request.
func transferRefusal(err error, name string) error {
	var refused *controller.TransferError
	var peer *transport.PeerError
	var text string
	switch {
	case errors.As(err, &refused):
		text = refused.Error()
	case errors.As(err, &peer) && errors.Is(peer, transport.ErrInvalid):
		text = peer.Message
	default:
		return lookup.Refusal(err)
	}
	return adminapi.Errorf(adminapi.CodeConflict, "%s", text).
		WithHint("vtopctl lease show %s shows which nodes have a healthy voter", name)
}

func (a *Admin) listOutages(ctx context.Context, n *cluster.Node, _ adminapi.None) ([]adminapi.Outage, error) {
	return a.diagnose(ctx, n, adminapi.LocalRequest{Leases: true}).Outages(), nil
}

func (a *Admin) getLeases(ctx context.Context, n *cluster.Node,
	req adminapi.LeasesRequest) (out []*adminapi.LeaseDetail, _ error) {
	var ranges []adminapi.RangeRequest
	var topics, names []string
	for _, name := range strings.Split(req.Ranges, ",") {
		topic, number, _ := strings.Cut(name, "/")
		index, err := strconv.ParseUint(number, 10, 31)
		if err != nil || topic == adminapi.AllTopics {
			return nil, adminapi.Errorf(adminapi.CodeInvalid, "range %q: want TOPIC/N, for example orders/0", name)
		}
		ranges = append(ranges, adminapi.RangeRequest{Topic: topic, Range: int32(index)})
		topics, names = append(topics, topic), append(names, fmt.Sprintf("%s/%d", topic, index))
	}
	d := a.diagnose(ctx, n, adminapi.LocalRequest{Topics: strings.Join(topics, ","), Only: strings.Join(names, ",")})
	for _, r := range ranges {
		if l, err := d.GetLease(ctx, r); err == nil { // it fails only for a range that does not exist
			out = append(out, l)
		}
	}
	return out, nil
}
