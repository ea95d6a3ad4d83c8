package cluster

import (
	"cmp"
	"context"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/importer"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/internal/service/imports"
)

// SetImportLogins lets imports log in to their sources.
func (c configInside) SetImportLogins(logins imports.Logins) { c.importLogins = logins }

// Importer returns the node's part in imports.
func (n nodeInside) Importer() *importer.Service { return n.node.importer }

func (n *Node) startImporter() {
	n.importer = importer.Start(importer.Config{
		Self: n.cfg.Name, Machine: n.machine, Propose: n.meta.Propose, Open: inside.Of(n.engine).ImportLogs(),
		Leads: func() bool { return n.meta.IsLeader() && n.engine.Active() },
		Place: func(ctx context.Context, ranges int, factor int32) ([][]vtop.NodeName, int32, error) {
			placed, err := n.assign(ctx, ranges, min(int(factor), activeNodes(n.State())))
			return placed, cmp.Or(factor, int32(min(n.cfg.DefaultReplicas, fsm.MaxReplicas))), err
		},
		Pressure: n.engine.Pressure.Level, Logins: n.cfg.importLogins, Log: n.log.Named("import"),
	})
}
