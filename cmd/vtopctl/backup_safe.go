package main

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/cmd/vtopctl/internal/oldbackups"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const backupSafeHelp = `After a restore from another cluster, checks whether that cluster's folder in the store may be deleted. This cluster
must have a complete point of its own that is intact, needs no object of that folder, and has all that the old points
have. In restored topics, records don't count that retention or compaction may delete by both the old and the present
settings. Neither do trimmed ones of Kafka Streams' topics *-repartition.

It deletes nothing. vtopctl reads the stores itself, and downloads this cluster's point to check every hash.

Exit codes: 0 safe, 1 the folder is still needed or a store could not be read, 2 usage error or no response, 3 no
cluster needs the folder, but it has the only copy of what is listed.`

func backupSafeCommand(o *options) *cobra.Command {
	var old storeFlags
	var oldCredentials string
	check := new(oldbackups.Check)
	cmd := &cobra.Command{
		Use: "safe-to-delete", Short: "Check whether the backups of a replaced cluster may be deleted", Long: backupSafeHelp,
		Example: "  vtopctl backup safe-to-delete\n  vtopctl backup safe-to-delete --from /mnt/old-backups",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if err := refuseEmpty(cmd, "from", "cluster"); err != nil {
				return err
			}
			if check.Live, err = askLive(o, cmd); err != nil {
				return notStarted(err)
			}
			if own := old; check.Live.Backups.Store != "" {
				own.from = check.Live.Backups.Store
				if check.OwnStore, err = own.connect(cmd); err != nil {
					return err
				}
			}
			if oldCredentials != "" {
				old.credentials, old.identity = oldCredentials, false
			}
			if err := findOldBackups(cmd, old, check); err != nil {
				return err
			}
			check.Now, check.Progress = time.Now(), readProgress(o, cmd)
			answer, err := check.Run(cmd.Context())
			if err != nil {
				return cmp.Or(cmd.Context().Err(), exitf(exitFailed, "keep the old backups, because the check failed: %w", err))
			}
			return errors.Join(o.print(cmd, answer, answer.Draw), deletionVerdict(answer))
		},
	}
	old.add(cmd)
	f := cmd.Flags()
	f.Lookup("from").Usage = "the store with the old backups (default: that of the last restore)"
	f.Lookup("cluster").Usage = "id of the old cluster, if that store has several"
	f.Var(input.PathFlag(&oldCredentials), "from-credentials", "file with the keys of the old store, if they differ")
	f.BoolVar(&check.Stopped, "stopped", false, "the old cluster no longer runs, so don't wait for it to miss points")
	f.BoolVar(&check.SizesOnly, "sizes-only", false, "don't download this cluster's point; check only its objects' sizes")
	return cmd
}

// findOldBackups selects the points of the only other cluster that the flags can mean.
func findOldBackups(cmd *cobra.Command, f storeFlags, check *oldbackups.Check) (err error) {
	self := check.Live.Backups
	if f.from = cmp.Or(f.from, check.Live.Restore.Store, self.Store); f.from == "" {
		return usagef("the cluster has no store, and has had no restore: name the old backups with --from")
	}
	if check.OldStore, check.Points, err = f.open(cmd); err != nil {
		return err
	}
	check.From = f.from
	check.Points = slices.DeleteFunc(check.Points,
		func(k archive.PointKey) bool { return k.Cluster.String() == self.ClusterID })
	var clusters []string
	for _, key := range check.Points {
		if id := key.Cluster.String(); !slices.Contains(clusters, id) {
			clusters = append(clusters, id)
		}
	}
	switch len(clusters) {
	case 0:
		return usagef("found only the backups of this cluster in %s: keep the folder %s, whose points expire by themselves. "+
			"--from and --cluster select those of another", f.from, self.ClusterID)
	case 1:
		return nil
	}
	return usagef("%s has the backups of several other clusters; choose one with --cluster: %s", f.from,
		strings.Join(clusters, ", "))
}

func deletionVerdict(a *oldbackups.Answer) error {
	switch {
	case a.Safe:
		return nil
	case len(a.Needed) > 0:
		return exitf(exitFailed, "keep the folder %s in %s: it is still needed", a.ClusterID, a.Store)
	}
	return exitf(exitRefused, "deleting the folder %s in %s loses what is listed. To get records back: vtopctl restore "+
		"--from %s --topic TOPIC --as NEW-NAME --point POINT", a.ClusterID, a.Store, display.ShellWord(a.Store))
}

// What checks ask the running cluster, to learn what they should have covered.

func askLive(o *options, cmd *cobra.Command) (_ *archive.Live, err error) {
	c := new(archive.Live)
	// In this order, a restore that ends meanwhile is either running, or has its topics.
	if c.Restore, err = call(o, cmd, adminapi.GetRestore, adminapi.None{}); err != nil {
		return nil, err
	}
	if c.Topics, err = call(o, cmd, adminapi.ListTopics, adminapi.None{}); err != nil {
		return nil, err
	}
	c.Backups, err = call(o, cmd, adminapi.GetBackups, adminapi.None{})
	return c, err
}

// rangesWithRecords names those of some ranges that have records. An empty topic means all but the audit trail.
func rangesWithRecords(o *options, cmd *cobra.Command, of adminapi.RangeRequest) (names []string, _ error) {
	leases, err := call(o, cmd, adminapi.ListLeases, adminapi.OfTopic{Topic: of.Topic})
	for _, l := range leases {
		selected := (of.Range == adminapi.AllRanges || of.Range == l.Range) && (of.Topic != "" || l.Topic != audit.Topic)
		if selected && max(l.Floor, l.HighWatermark) > max(l.LogStart, 0) {
			names = append(names, display.RangeName(l.Topic, l.Range))
		}
	}
	return names, err
}
