package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/internal/service/archive"
)

// listTimeout limits the look at the store, which a recovery does not depend on.
const listTimeout = 10 * time.Second

// drawBackups names the last point before a recovery. An old disk does not know it, so it asks the store.
func (c *config) drawBackups(ctx context.Context, out io.Writer, st *fsm.State) {
	b := st.Backups()
	if c.Backup.URL == "" && b.Last.ID == 0 {
		return
	}
	keys, err := c.listPoints(ctx, st)
	known := ""
	if err != nil {
		known = " that this disk knows"
		for _, p := range b.Points {
			keys = append(keys, archive.KeyOf(st.Cluster().ID, p))
		}
		slices.SortStableFunc(keys, archive.ByTime)
	}
	fmt.Fprintln(out)
	last := archive.LastOf(keys, func(k archive.PointKey) bool { return k.Partial })
	for i, key := range last {
		fmt.Fprintf(out, "backups   the last %spoint%s is %s\n", []string{"", "complete "}[i], known, key.Name())
	}
	switch {
	case err != nil:
		fmt.Fprintf(out, "backups   the store may have points that this disk does not know, but was not read: %s\n"+
			"          If vtopctl status reports such points, vtopctl store claim names the last. Use that point below.\n",
			plain.Line(err.Error()))
	case len(keys) == 0:
		fmt.Fprintf(out, "backups   %s has no point of this cluster\n", c.Backup.URL)
	case !b.Keeps(last[0].ID):
		fmt.Fprintln(out, "          This disk lacks the last point, so run vtopctl store claim once the cluster runs.")
	}
	if len(keys) > 0 {
		fmt.Fprintf(out, "          The last point before a recovery stays for all of --backup-keep. To get lost records "+
			"back:\n          vtopctl restore --topic TOPIC --as NEW-NAME --point %s\n", last[0].Name())
	}
}

func (c *config) listPoints(ctx context.Context, st *fsm.State) ([]archive.PointKey, error) {
	if c.Backup.URL == "" {
		return nil, errors.New("this command has no --store")
	}
	if err := c.OpenStore(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	return archive.ListPoints(ctx, c.Backup.Store, st.Cluster().ID)
}
