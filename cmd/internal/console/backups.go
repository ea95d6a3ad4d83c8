package console

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/vtop-log/vtop/transport/adminapi"
)

type backupsPage struct {
	*adminapi.Backups
	// List has the newest point first.
	List list[adminapi.Point]
	// AgeMS is that of the last complete point.
	AgeMS int64
}

func showBackups(s *source, r *http.Request) (p backupsPage, err error) {
	if p.Backups, err = query(s, adminapi.GetBackups, adminapi.None{}); err != nil {
		return p, err
	}
	points := slices.Clone(p.Points)
	slices.Reverse(points)
	if p.List = paged(r, "page", points, pageSize); p.LastComplete != nil {
		p.AgeMS = max(0, time.Since(p.LastComplete.Time).Milliseconds())
	}
	return p, nil
}

func (pl *planner) planBackup(context.Context, url.Values) (*plan, error) {
	b, err := query(pl.source, adminapi.GetBackups, adminapi.None{})
	if err != nil {
		return nil, err
	} else if b.Off != "" {
		return nil, invalid("no backups are taken: %s", b.Off)
	}
	p := &plan{Command: pl.shell.command("backup now", nil),
		apply: calling(pl.source, adminapi.RequestPoint, adminapi.None{}, "/backups")}
	p.say("A backup with every record that is acknowledged by then is written to %s.", b.Store)
	return p, nil
}
