// Package restoredrill restores the last backup into a scratch cluster, and compares the result with the backup.
//
// The scratch cluster is one vtopd on loopback, in a temporary directory. It has no store of its own, so it writes
// nothing to the backup's store but the hold of its restore.
package restoredrill

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/objstore"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

const pollEvery = 100 * time.Millisecond

// Config configures a drill.
type Config struct {
	// Store is the open store at URL. Credentials is the file with its keys, or empty for the environment's.
	Store            objstore.Store
	URL, Credentials string
	Point            archive.PointKey
	// KeyFile has the key of the users' credentials. Without it, no user is restored.
	KeyFile string
	// Vtopd is the path of the program. Dir gets the scratch cluster's directory; empty means the temporary directory.
	Vtopd, Dir string
	// Patience limits how long the scratch cluster may take to start, and how long its restore may be stalled.
	Patience time.Duration
	// Progress is called often, with the present step.
	Progress func(step string, restore *adminapi.Restore)
}

// Run returns an error only if the scratch cluster can't be started. It leaves no process and no file.
func Run(ctx context.Context, cfg Config) (*Report, error) {
	r := newReport(cfg, time.Now())
	point, err := archive.ReadPoint(ctx, cfg.Store, cfg.Point)
	if err != nil {
		return r.end(ctx, err), nil
	}
	r.describe(point, cfg.KeyFile != "")
	cfg.Progress("starting a scratch cluster", nil)
	began := time.Now()
	node, err := startScratch(ctx, cfg)
	if err != nil {
		return nil, err
	}
	plan, err := restore(node.life, cfg, node.admin)
	if err == nil {
		r.RecoveryTimeMS = time.Since(began).Milliseconds()
		cfg.Progress("comparing", nil)
		c := comparison{point: point, store: cfg.Store, admin: node.admin, began: began, hasKey: cfg.KeyFile != ""}
		r.Checks, r.VerifiedInStore, err = c.run(node.life, plan)
	}
	if r.VerifiedInStore > 0 {
		r.Notes = append(r.Notes, display.Counted(r.VerifiedInStore, "segment")+
			" verified in the store: tiered, or deleted by the scratch cluster's retention or compaction")
	}
	if err != nil && node.life.Err() != nil {
		err = context.Cause(node.life)
	}
	return r.end(ctx, errors.Join(err, node.remove(), release(ctx, cfg, plan))), nil
}

// release deletes the hold of the drill's restore, if the scratch node ended before it did. Otherwise the cluster would
// keep the point's objects until the hold expires.
func release(ctx context.Context, cfg Config, plan *adminapi.RestorePlan) error {
	if plan == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), fleet.AskTime)
	defer cancel()
	holds, err := archive.ListHolds(ctx, cfg.Store, cfg.Point.Cluster)
	for _, h := range holds {
		if fmt.Sprintf("%016x", h.Restore) == plan.ID {
			err = errors.Join(err, cfg.Store.Delete(ctx, h.String()))
		}
	}
	if err != nil {
		return fmt.Errorf("the point may stay held for %s: %w", archive.HoldTime, err)
	}
	return nil
}

// restore returns once all restored ranges serve. It returns the plan of any restore that has begun.
func restore(ctx context.Context, cfg Config, admin *adminapi.Client) (*adminapi.RestorePlan, error) {
	plan, err := call(ctx, admin, adminapi.StartRestore,
		adminapi.RestoreRequest{From: cfg.URL, Cluster: cfg.Point.Cluster.String(), Point: cfg.Point.Name()})
	if err != nil {
		return nil, err
	}
	last, changed := "", time.Now()
	for range wait.Ticks(ctx, pollEvery) {
		r, err := call(ctx, admin, adminapi.GetRestore, adminapi.None{})
		switch {
		case err != nil:
			return plan, err
		case r.Failure != "":
			return plan, errors.New(r.Failure)
		case r.State == adminapi.RestoreDone && r.Leaderless == 0:
			return plan, nil
		}
		cfg.Progress("restoring", r)
		now, why := fmt.Sprint(r.Step, r.Leaderless), "its step is "+r.Step
		for _, n := range r.Nodes {
			if now += fmt.Sprint(" ", n.Bytes); n.Waiting != "" {
				why = n.Waiting
			}
		}
		if now != last {
			last, changed = now, time.Now()
		} else if time.Since(changed) > cfg.Patience {
			return plan, fmt.Errorf("the restore made no progress within --patience %s: %s", cfg.Patience, why)
		}
	}
	return plan, ctx.Err()
}

func call[Req, Resp any](ctx context.Context, admin *adminapi.Client, route adminapi.Route[Req, Resp],
	req Req) (Resp, error) {
	ctx, cancel := context.WithTimeout(ctx, fleet.AskLong)
	defer cancel()
	return route.Call(ctx, admin, req)
}
