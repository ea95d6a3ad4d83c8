package cluster

import (
	"cmp"
	"context"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cluster/internal/importer"
	"github.com/vtop-log/vtop/cluster/replica"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/inside"
	"github.com/vtop-log/vtop/internal/service/imports/source"
)

// SetImportLogins lets imports log in to their sources.
func (c *Config) SetImportLogins(_ inside.Key, logins source.Logins) { c.importLogins = logins }

// Importer returns the node's part in imports.
func (n *Node) Importer(inside.Key) *importer.Service { return n.importer }

func (n *Node) startImporter() {
	n.importer = importer.Start(importer.Config{
		Self: n.cfg.Name, Machine: n.machine, Propose: n.meta.Propose, Open: replica.ImportLogs(inside.Key{}, n.engine),
		Leads: func() bool { return n.meta.IsLeader() && n.engine.Active() },
		Place: func(ctx context.Context, ranges int, factor int32) ([][]vtop.NodeName, int32, error) {
			placed, err := n.assign(ctx, ranges, min(int(factor), activeNodes(n.State())))
			return placed, cmp.Or(factor, int32(min(n.cfg.DefaultReplicas, fsm.MaxReplicas))), err
		},
		Pressure: n.engine.Pressure.Level, Logins: n.cfg.importLogins, Log: n.log.Named("import"),
	})
}
