package inspect

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/internal/importer"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// probeTime is longer than a node waits for a source.
const probeTime = 20 * time.Second

func (a *Admin) handleImports(mux *adminapi.Server) {
	adminapi.ListImports.Handle(mux, whenReady(a, a.listImports))
	adminapi.ListLocalImports.Handle(mux, whenReady(a, localImports))
	adminapi.StartImport.Handle(mux, whenReady(a, a.startImport))
	adminapi.CancelImport.Handle(mux, whenReady(a, cancelImport))
	adminapi.ProbeSource.Handle(mux, whenReady(a, probeSource))
	a.handleImportMoves(mux)
}

func localImports(_ context.Context, n *cluster.Node,
	req adminapi.ImportsRequest) (map[string]adminapi.LocalImport, error) {
	return n.Importer.Local(req), nil
}

func (a *Admin) listImports(ctx context.Context, n *cluster.Node,
	req adminapi.ImportsRequest) (*adminapi.Imports, error) {
	st := n.State()
	locals, _ := callNodes(ctx, a, lookup.Members(st), askTimeout+summaryTime*time.Duration(st.RangeCount()),
		adminapi.ListLocalImports, whenReady(a, localImports), req) // the ranges of a silent node are unknown
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	behind := n.Meta().CatchUp(ctx) != nil // with the topics that the Raft leader's search has created
	out := importer.Answers{Locals: locals, Alive: n.Alive}.Describe(n.State())
	for i := range out.Imports {
		out.Imports[i].Searched = out.Imports[i].Searched && !behind
	}
	return out, nil
}

func probeSource(ctx context.Context, n *cluster.Node, from adminapi.ImportSource) (string, error) {
	return n.Importer.Probe(ctx, from)
}

func (a *Admin) startImport(ctx context.Context, n *cluster.Node,
	req adminapi.ImportRequest) (*adminapi.ImportStart, error) {
	cmd, out, err := n.Importer.Plan(ctx, req)
	if err != nil {
		return nil, lookup.Refusal(err)
	}
	probes := importer.Probes{Self: n.Self(), Nodes: lookup.Members(n.State())}
	probes.Found, probes.Errs = callNodes(ctx, a, probes.Nodes, probeTime, adminapi.ProbeSource,
		whenReady(a, probeSource), req.ImportSource)
	if err := probes.Check(req.Replicas, out); err != nil {
		return nil, lookup.Refusal(err)
	}
	if req.DryRun {
		return out, nil
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	out.StartedAt = time.UnixMilli(cmd.StartedAt).UTC()
	_, err = n.Propose(ctx, cmd)
	return out, lookup.Refusal(err)
}

func cancelImport(ctx context.Context, n *cluster.Node, req adminapi.ImportName) ([]string, error) {
	topics, err := n.Importer.Cancel(ctx, req.Name)
	return topics, lookup.Refusal(err)
}

var (
	descImportLag = desc("import_lag_offsets",
		"Offsets that the source is known to be ahead, in the ranges that this node leads.", "import")
	descImportMissed = desc("import_missed_offsets",
		"Offsets of the same ranges that the source deleted before they were copied.", "import")
	descImportUnknown = desc("import_ranges_unknown", "Ranges led by this node whose lag is unknown.", "import")
	descImportStaged  = desc("import_offsets_timestamp_seconds",
		"When the offsets of the source's groups were last stored, or 0.", "import")
)

func (c *Collector) collectImports(out scrape) {
	service, problems := c.node.Importer, 0
	for name, local := range service.Local(adminapi.ImportsRequest{}) {
		var lag, missed, unknown float64
		for _, r := range slices.Concat(slices.Collect(maps.Values(local.Ranges))...) {
			lag, missed = lag+float64(max(r.Lag, 0)), missed+float64(r.Missed)
			unknown += lookup.Truth(r.Lag == adminapi.Unknown)
		}
		problems += len(local.Problems)
		out <- prometheus.MustNewConstMetric(descImportLag, prometheus.GaugeValue, lag, name)
		out <- prometheus.MustNewConstMetric(descImportMissed, prometheus.GaugeValue, missed, name)
		out <- prometheus.MustNewConstMetric(descImportUnknown, prometheus.GaugeValue, unknown, name)
		if move := c.node.State().Moves().Of(name); move.FinishedAt == 0 {
			out <- prometheus.MustNewConstMetric(descImportStaged, prometheus.GaugeValue, float64(move.Report.StagedAt/1000),
				name)
		}
	}
	out.gauge("import_problems", float64(problems), "Lasting reasons why this node cannot copy records of an import.")
	out.gauge("import_misplaced_clients", float64(len(misplacedClients(c.node))),
		"Groups and topics whose clients have come before their move, or have stayed at the source.")
	out.counter("import_bytes_total", service.CopiedBytes(), "Bytes that this node has imported as leader.")
}

func (a *Admin) handleImportMoves(mux *adminapi.Server) {
	adminapi.PlanImport.Handle(mux, whenReady(a, planImport))
	adminapi.MoveGroups.Handle(mux, whenReady(a, moveGroups))
	adminapi.FinishImport.Handle(mux, spreading(a, whenReady(a, a.finishImport)))
	adminapi.CopyACLs.Handle(mux, whenReady(a, copyRules(importer.ACLs)))
	adminapi.CopyQuotas.Handle(mux, whenReady(a, copyRules(importer.Quotas)))
}

func planImport(ctx context.Context, n *cluster.Node, req adminapi.ImportSettings) (*adminapi.ImportPlan, error) {
	return n.Importer.Survey(ctx, req)
}

func moveGroups(ctx context.Context, n *cluster.Node, req adminapi.MoveGroupsRequest) (*adminapi.ImportMove, error) {
	if err := n.CatchUp(ctx); err != nil {
		return nil, lookup.Refusal(err)
	}
	out, err := n.Importer.MoveGroups(ctx, req)
	return out, lookup.Refusal(err)
}

func (a *Admin) finishImport(ctx context.Context, n *cluster.Node,
	req adminapi.FinishRequest) (*adminapi.ImportMove, error) {
	if err := n.CatchUp(ctx); err != nil {
		return nil, lookup.Refusal(err)
	}
	out, err := n.Importer.Finish(ctx, req, func() []adminapi.ImportedTopic {
		all, _ := a.listImports(ctx, n, adminapi.ImportsRequest{SearchWithinMS: 1}) // it never fails
		for _, i := range all.Imports {
			if i.Name == req.Import {
				return i.Topics
			}
		}
		return nil
	})
	return out, lookup.Refusal(err)
}

type rulesHandler = func(context.Context, *cluster.Node, adminapi.CopyRulesRequest) (*adminapi.ImportedRules, error)

func copyRules(read importer.Rules) rulesHandler {
	return func(ctx context.Context, n *cluster.Node, req adminapi.CopyRulesRequest) (*adminapi.ImportedRules, error) {
		p, err := n.Importer.PlanRules(ctx, req.Name, read)
		if p.DryRun = req.DryRun; err != nil || req.DryRun {
			return &p.ImportedRules, lookup.Refusal(err)
		}
		var late *adminapi.Unconfirmed
		for _, cmd := range p.Commands {
			if late, err = changeAccess(ctx, n, cmd); err != nil {
				return nil, err
			}
		}
		if late != nil {
			p.Notes = append(p.Notes, "these nodes have not confirmed the change: "+phrase.AllOf(late.Nodes))
		}
		return &p.ImportedRules, nil
	}
}

// misplacedClients reports the clients that use the wrong cluster. Their coordinator knows those that have come too
// early, and the Raft leader reports those that have stayed behind.
func misplacedClients(n *cluster.Node) (out []adminapi.Problem) {
	st := n.State()
	if n.Meta().IsLeader() {
		out = importer.StayedBehind(st)
	}
	if groups, err := n.Groups(); err == nil {
		out = append(out, groups.Early().Problems(st)...)
	}
	return out
}
