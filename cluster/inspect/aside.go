package inspect

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/internal/aside"
	"github.com/vtop-log/vtop/internal/service/nodeapi"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const (
	// sweepTime limits the work of one call on a node, and sweepWait the wait for its answer. A prune that takes longer
	// reports what is left.
	sweepTime, sweepWait = 15 * time.Second, 20 * time.Second
	// summarizedItems is the number of items that a node adds to the status.
	summarizedItems = 100
)

type localSetAsideRoute = adminapi.Route[adminapi.SetAsideRequest, []adminapi.SetAside]

func (a *Admin) handleSetAside(mux *adminapi.Server) {
	list, prune := whenReady(a, sweepHere(false)), whenReady(a, sweepHere(true))
	nodeapi.ListLocalSetAside.Handle(mux, list)
	nodeapi.PruneLocalSetAside.Handle(mux, prune)
	adminapi.ListSetAside.Handle(mux, a.sweepNodes(nodeapi.ListLocalSetAside, list))
	adminapi.PruneSetAside.Handle(mux, a.sweepNodes(nodeapi.PruneLocalSetAside, prune))
}

// sweepNodes returns a handler that passes a call on to the nodes.
func (a *Admin) sweepNodes(route localSetAsideRoute,
	here func(context.Context, adminapi.SetAsideRequest) ([]adminapi.SetAside, error),
) func(context.Context, adminapi.SetAsideRequest) (*adminapi.SetAsideList, error) {
	return whenReady(a, func(ctx context.Context, n *cluster.Node,
		req adminapi.SetAsideRequest) (*adminapi.SetAsideList, error) {
		names := lookup.Members(n.State())
		if req.Node != "" {
			if _, err := lookup.NodeNamed(n.State(), req.Node); err != nil {
				return nil, err
			}
			names = []vtop.NodeName{vtop.NodeName(req.Node)}
		}
		answers, errs := askAll(ctx, names, sweepWait,
			func(ctx context.Context, name vtop.NodeName) ([]adminapi.SetAside, error) {
				return callNode(ctx, a, name, route, here, adminapi.SetAsideRequest{Node: string(name)})
			})
		out := &adminapi.SetAsideList{Items: []adminapi.SetAside{}, Unanswered: map[string]string{}}
		for _, name := range slices.Sorted(maps.Keys(answers)) {
			out.Items = append(out.Items, answers[name]...)
		}
		for name, err := range errs {
			out.Unanswered[string(name)] = err.Error()
		}
		return out, nil
	})
}

// sweepHere returns a handler that checks what this node has set aside. With prune, it deletes all that may go.
func sweepHere(prune bool) func(context.Context, *cluster.Node, adminapi.SetAsideRequest) ([]adminapi.SetAside, error) {
	return func(ctx context.Context, n *cluster.Node, req adminapi.SetAsideRequest) ([]adminapi.SetAside, error) {
		if req.Node != "" && req.Node != string(n.Self()) {
			return nil, adminapi.Errorf(adminapi.CodeConflict, "the admin address of %s is in use by node %q", req.Node,
				n.Self())
		}
		ctx, cancel := context.WithTimeout(ctx, sweepTime)
		defer cancel()
		sweep := n.Sweeper.Check
		if prune {
			sweep = n.Sweeper.Prune
		}
		reports, err := sweep(ctx)
		if err != nil {
			return nil, adminapi.Errorf(adminapi.CodeUnavailable, "%v", err).WithHint("try again, and check the disk")
		}
		return describeSetAside(n, reports), nil
	}
}

func describeSetAside(n *cluster.Node, reports []aside.Report) []adminapi.SetAside {
	state := n.State()
	names := map[vtop.TopicID]string{}
	if len(reports) > 0 {
		for t := range state.Tombstones() {
			names[t.Topic] = t.Name
		}
	}
	return lookup.Convert(reports, func(r aside.Report) adminapi.SetAside {
		out := adminapi.SetAside{Node: string(n.Self()), Path: r.Path, Cause: string(r.Cause), Detail: r.Detail,
			Bytes: r.Bytes, DeletableBytes: r.Deletable, Verdict: string(r.Fate), Reason: r.Reason,
			Automatic: r.Automatic, Deleted: r.Deleted, Error: r.Failure}
		if name, deleted := names[r.Range.Topic]; deleted {
			out.Range = name + "/" + strconv.Itoa(int(r.Range.Index))
		} else if r.Range != (vtop.Range{}) {
			out.Range = state.RangeName(r.Range)
		}
		return out
	})
}

// summarizeSetAside returns nil if the node has set nothing aside. It does no I/O.
func summarizeSetAside(n *cluster.Node) *adminapi.SetAsideSummary {
	reports := slices.Clone(n.Sweeper.Last())
	if len(reports) == 0 {
		return nil
	}
	out := &adminapi.SetAsideSummary{Count: len(reports)}
	for _, r := range reports {
		out.Bytes, out.DeletableBytes = out.Bytes+r.Bytes, out.DeletableBytes+r.Deletable
	}
	slices.SortStableFunc(reports, func(a, b aside.Report) int { return cmp.Compare(b.Bytes, a.Bytes) })
	out.Items = describeSetAside(n, reports[:min(len(reports), summarizedItems)])
	return out
}

var (
	descSetAsideBytes = desc("set_aside_bytes",
		"Bytes that this node has set aside, by their cause and by whether they may be deleted.", "cause", "verdict")
	descSetAsideItems = desc("set_aside_items", "Files and directories that this node has set aside.", "cause", "verdict")
)

// collectSetAside has series for moved replicas even if there are none, so that a sum over them is never empty.
func (c *Collector) collectSetAside(out scrape) {
	type labels struct {
		cause aside.Cause
		fate  aside.Fate
	}
	bytes, items := map[labels]int64{}, map[labels]int{}
	for _, fate := range aside.Fates {
		bytes[labels{aside.Removed, fate}] = 0
	}
	for _, r := range c.node.Sweeper.Last() {
		key := labels{r.Cause, r.Fate}
		if items[key]++; r.Fate != aside.MayGo {
			bytes[key] += r.Bytes
			continue
		}
		bytes[key] += r.Deletable
		if r.Deletable < r.Bytes {
			bytes[labels{r.Cause, aside.Stays}] += r.Bytes - r.Deletable
		}
	}
	for key, sum := range bytes {
		cause, fate := string(key.cause), string(key.fate)
		out <- prometheus.MustNewConstMetric(descSetAsideBytes, prometheus.GaugeValue, float64(sum), cause, fate)
		out <- prometheus.MustNewConstMetric(descSetAsideItems, prometheus.GaugeValue, float64(items[key]), cause, fate)
	}
}
