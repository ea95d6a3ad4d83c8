// Package restoredrill proves a backup. It restores the last point into a scratch cluster (scratch.go), compares the
// result with the point (compare.go), and reports what it has measured (report.go).
package restoredrill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

// patience is how long a restore may retry without progress, and a node may take to start.
const patience = 2 * time.Minute

// Config describes one drill.
type Config struct {
	// Store is the store at the URL From. Cluster and Topics are those of adminapi.RestoreRequest.
	Store         objstore.Store
	From, Cluster string
	Topics        []string
	// Live is the cluster that has taken the backup, or nil if only its store is known.
	Live *archive.Live
	// Vtopd is the path of the program, and Nodes the number of its processes. Credentials and KeyFile are the values of
	// --store-credentials and --backup-key-file, or empty.
	Vtopd                string
	Nodes                int
	Credentials, KeyFile string
	// Identity is the value of --store-identity.
	Identity bool
	// Dir gets the scratch cluster's directory, which is removed unless Keep is set. Empty means the temporary directory.
	Dir  string
	Keep bool
	// Progress receives a line whenever the step or its progress changes.
	Progress func(line string)
}

// Run returns an error if the drill could not begin, or was interrupted. A backup that does not restore gives a report.
func Run(ctx context.Context, cfg Config) (*Report, error) {
	began := time.Now()
	cfg.Progress("starting a scratch cluster")
	cluster, err := startScratch(ctx, cfg)
	if err != nil {
		return nil, err
	}
	defer cluster.stop()
	d := &drill{Config: cfg, admin: cluster.admin, report: &Report{Drill: "restore", Store: cfg.From, Nodes: cfg.Nodes,
		Started: began.UTC(), RecoveryPointMS: adminapi.Unknown, RecoveryTimeMS: adminapi.Unknown,
		Topics: []Topic{}, Notes: []string{}, Failures: []string{}}}
	if cfg.Keep {
		d.report.note("the scratch cluster's data is in " + cluster.dir)
	}
	if err = d.run(ctx, cluster.dir); ctx.Err() != nil || errors.Is(err, errNoRoom) {
		return nil, errors.Join(ctx.Err(), err)
	} else if err != nil {
		d.report.failf("%v", err)
	}
	d.report.Passed = len(d.report.Failures) == 0
	return d.report, nil
}

type drill struct {
	Config
	admin  *adminapi.Client
	report *Report
}

func (d *drill) run(ctx context.Context, dir string) error {
	// Without a cleanup policy, retention and compaction leave the segments as they were restored.
	req := adminapi.RestoreRequest{From: d.From, Cluster: d.Cluster, Topics: d.Topics, Groups: true, DryRun: true,
		Config: map[string]string{topicconfig.CleanupPolicy: ""}, WithoutPasswords: d.KeyFile == "", JoinSlices: true}
	plan, err := adminapi.BeginRestore.Call(ctx, d.admin, req)
	if err != nil {
		return err
	}
	d.report.Point, d.report.Bytes = plan.Point, plan.Bytes
	d.report.RecoveryPointMS = max(d.report.Started.Sub(plan.Point.Time), 0).Milliseconds()
	if err := checkRoom(dir, plan.Bytes); err != nil {
		return err
	}
	point, err := archive.ReadDescribed(ctx, d.Store, plan.Point) // independently of the scratch cluster
	if err != nil {
		return err
	}
	d.report.Point = new(point.Describe()) // an older vtopd does not look for the passwords
	if d.checkScope(point, plan); d.report.Insufficient {
		return nil
	}
	req.Point, req.DryRun = plan.Point.Name, false
	if plan, err = adminapi.BeginRestore.Call(ctx, d.admin, req); err != nil {
		return err
	}
	d.noteUsers(point, plan)
	if err := d.await(ctx); err != nil {
		return err
	}
	d.report.RecoveryTimeMS = time.Since(d.report.Started).Milliseconds()
	d.Progress("comparing the records and offsets with the point")
	return cmp.Or(d.compare(ctx, point, plan), d.checkTiers(ctx, point))
}

// checkScope fails a drill that would prove nothing, and notes what any other leaves out.
func (d *drill) checkScope(p *archive.Point, plan *adminapi.RestorePlan) {
	r := d.report
	if r.note(plan.NewerPoints); d.Live != nil {
		if text, grave := d.Live.Lacking(p, d.Topics); grave {
			r.failf("%s", text)
		} else {
			r.note(text)
		}
	}
	var empty []string
	filled := false
	for _, t := range plan.Topics {
		switch {
		case t.From == audit.Topic && len(d.Topics) == 0: // an empty cluster has one too
		case t.Offsets == 0:
			empty = append(empty, t.From)
		default:
			filled = true
		}
	}
	const remedy = "so nothing can be compared: run vtopctl backup now once the cluster has records"
	switch {
	case !filled && len(empty) == 0:
		r.failf("the point has no topics, %s", remedy)
	case !filled:
		r.failf("the point has no records of %s, %s", phrase.SomeOf(empty), remedy)
	case len(empty) > 0:
		r.note("the point has no records of " + phrase.SomeOf(empty))
	}
	r.Insufficient = len(r.Failures) > 0
}

func (d *drill) noteUsers(p *archive.Point, plan *adminapi.RestorePlan) {
	switch {
	case p.LacksPasswords():
		d.report.LostUsers = len(p.Users)
		if d.report.note("the backup has no passwords, because it was taken without a key"); d.KeyFile != "" {
			d.report.failf("the passwords cannot be tested: give all nodes the key, and run vtopctl backup now")
			d.report.Insufficient = true
		}
	case plan.Cluster != nil && len(plan.Cluster.MissingUsers) > 0:
		d.report.note("the passwords were not tested: pass --backup-key-file")
	}
	if d.Live != nil {
		d.report.note(d.Live.KeysDiffer())
	}
}

// await returns once every range has a leader.
func (d *drill) await(ctx context.Context) error {
	copied, moved := int64(-1), time.Now()
	for {
		r, err := adminapi.GetRestore.Call(ctx, d.admin, adminapi.None{})
		switch {
		case err != nil || r.State == adminapi.RestoreDone:
			return err
		case r.State == adminapi.RestoreFailed:
			return errors.New(r.Failure)
		case r.CopiedBytes != copied:
			copied, moved = r.CopiedBytes, time.Now()
			d.Progress(fmt.Sprintf("copied %s of %s", size(copied), size(r.Bytes)))
		case r.Waiting == "":
			moved = time.Now() // a large segment takes its time
		case time.Since(moved) > patience:
			return fmt.Errorf("no progress for %s: %s", patience, r.Waiting)
		}
		if err := wait.Sleep(ctx, 50*time.Millisecond); err != nil {
			return err
		}
	}
}

func size(bytes int64) string { return humanize.IBytes(uint64(bytes)) }
