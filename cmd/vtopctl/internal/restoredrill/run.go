// Package restoredrill proves a backup. It restores the last point into a scratch cluster (scratch.go), compares the
// result with the point (compare.go), and reports what it has measured (report.go).
package restoredrill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/objstore"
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
	// Vtopd is the path of the program, and Nodes the number of its processes. Credentials and KeyFile are the values of
	// --store-credentials and --backup-key-file, or empty.
	Vtopd                string
	Nodes                int
	Credentials, KeyFile string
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
		d.report.Notes = append(d.report.Notes, "the scratch cluster's data is in "+cluster.dir)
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
		Config: map[string]string{topicconfig.CleanupPolicy: ""}, WithoutPasswords: d.KeyFile == ""}
	plan, err := adminapi.BeginRestore.Call(ctx, d.admin, req)
	if err != nil {
		return err
	}
	d.report.Point, d.report.Bytes = plan.Point, plan.Bytes
	d.report.RecoveryPointMS = max(d.report.Started.Sub(plan.Point.Time), 0).Milliseconds()
	if err := checkRoom(dir, plan.Bytes); err != nil {
		return err
	}
	point, err := d.readPoint(ctx, plan.Point)
	if err != nil {
		return err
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
	return cmp.Or(compare(ctx, d.admin, point, plan, d.report), d.checkTiers(ctx, point, plan))
}

// checkTiers looks for the objects of tiered segments, which a restore does not download.
func (d *drill) checkTiers(ctx context.Context, p *archive.Point, plan *adminapi.RestorePlan) error {
	restored, stored := map[vtop.TopicID]bool{}, archive.NewListing(d.Store)
	for _, t := range p.Contents {
		restored[t.ID] = slices.ContainsFunc(plan.Topics, func(r adminapi.RestoredTopic) bool { return r.From == t.Name })
	}
	var bytes int64
	for seg := range p.Tiered() {
		if !restored[seg.Range.Topic] {
			continue
		}
		if err := stored.Check(ctx, archive.Places(p.Cluster, seg), seg.Size); archive.Lost(err) {
			d.report.differf("tiered offsets %d to %d: %v", seg.Base, seg.End-1, err)
		} else if err != nil {
			return err
		}
		bytes += seg.Bytes
	}
	if bytes > 0 {
		d.report.Notes = append(d.report.Notes, size(bytes)+" of tiered records were not read, only checked for the sizes "+
			"of their objects: vtopctl backup verify --deep reads them")
	}
	return nil
}

// readPoint reads the expected values from the store, independently of the scratch cluster.
func (d *drill) readPoint(ctx context.Context, p *adminapi.Point) (*archive.Point, error) {
	cluster, _ := vtop.ParseUUID(p.ClusterID) // an error makes the next one
	key, ok := archive.ParsePointKey(archive.PointsFolder(cluster) + "/" + p.Name)
	if !ok {
		return nil, fmt.Errorf("vtopd has chosen the unknown point %q: use the same version of vtopd and vtopctl", p.Name)
	}
	return archive.ReadPoint(ctx, d.Store, key)
}

func (d *drill) noteUsers(p *archive.Point, plan *adminapi.RestorePlan) {
	switch {
	case plan.Cluster == nil || len(plan.Cluster.MissingUsers) == 0:
	case len(p.Credentials) == 0:
		d.report.Notes = append(d.report.Notes, "the backup has no passwords, because the nodes have no --backup-key-file")
	default:
		d.report.Notes = append(d.report.Notes, "the passwords were not tested: pass --backup-key-file")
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
