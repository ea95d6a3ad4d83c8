package main

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/transport/adminapi"
)

const backupVerifyHelp = `Checks that every object of every point exists with its size. With --deep, it also downloads each object once and
checks every hash. vtopctl reads the store itself, so it needs access to it. With --from, it needs no cluster.

Exit codes: 0 all points are intact, 1 the store has no point, could not be read, or its points have no records although
the cluster may have some, 2 usage error or no response, 3 an object, or a point that the cluster keeps, is missing or
damaged.`

type verifyFlags struct {
	storeFlags
	deep, last bool
}

func backupVerifyCommand(o *options) *cobra.Command {
	var f verifyFlags
	cmd := &cobra.Command{
		Use: "verify", Short: "Check that the store has everything that its points need", Long: backupVerifyHelp,
		Example: "  vtopctl backup verify --deep", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			verify := verifyOfCluster
			if f.given(cmd) {
				verify = verifyStore
			}
			v, err := verify(o, cmd, f)
			if err == nil {
				err = o.print(cmd, v, func(w io.Writer) { drawVerdict(w, v) })
			}
			if err != nil {
				return err
			}
			if len(v.Broken) > 0 {
				return exitf(exitRefused, "found %s. %s", display.Counted(int64(len(v.Broken)), "broken point"), v.Advice())
			}
			return checkVerifiedRecords(o, cmd, f, v)
		},
	}
	f.add(cmd)
	cmd.Flags().BoolVar(&f.deep, "deep", false, "download every object and check its hashes")
	cmd.Flags().BoolVar(&f.last, "last", false, "check only each cluster's newest point, and its newest complete one")
	return cmd
}

func verifyStore(o *options, cmd *cobra.Command, f verifyFlags) (*archive.Verdict, error) {
	store, keys, err := f.open(cmd)
	if err != nil {
		return nil, err
	}
	if f.last {
		keys = archive.NewestPoints(keys)
	}
	v, err := archive.Verify(cmd.Context(), store, keys, f.deep, readProgress(o, cmd))
	return v, storeExit(err)
}

// readProgress returns the function that shows the progress of archive.Verify.
func readProgress(o *options, cmd *cobra.Command) func(done, total int64) {
	out, _ := o.progressOut(cmd)
	shown := time.Now()
	return func(done, total int64) {
		if time.Since(shown) > 5*time.Second {
			shown = time.Now()
			fmt.Fprintf(out, "read %s of %s\n", display.Size(done), display.Size(total))
		}
	}
}

// checkVerifiedRecords fails if the points have no records, unless the cluster has none either, as after its
// installation.
func checkVerifiedRecords(o *options, cmd *cobra.Command, f verifyFlags, v *archive.Verdict) error {
	const nothing = "the points have no records of existing topics, so none was checked"
	switch {
	case len(v.Empty) < len(v.Intact):
		return nil
	case f.given(cmd):
		return exitf(exitFailed, "%s: check --from and --cluster, or run vtopctl backup now", nothing)
	}
	ranges, err := rangesWithRecords(o, cmd, adminapi.RangeRequest{Range: adminapi.AllRanges})
	if len(ranges) > 0 {
		return exitf(exitFailed, "%s. The cluster has some in %s: run vtopctl backup now", nothing, phrase.SomeOf(ranges))
	}
	return err
}

// verifyOfCluster verifies the cluster's store, which must also have the points that the cluster keeps.
func verifyOfCluster(o *options, cmd *cobra.Command, f verifyFlags) (*archive.Verdict, error) {
	before, err := call(o, cmd, adminapi.GetBackups, adminapi.None{})
	if err != nil {
		return nil, err
	}
	if before.Store == "" {
		return nil, usagef("the cluster has no store: name one with --from")
	}
	f.from, f.cluster = before.Store, before.ClusterID
	v, err := verifyStore(o, cmd, f)
	if errors.Is(err, archive.ErrNoPoint) && len(before.Points) > 0 {
		return nil, exitf(exitRefused, "%s has none of the cluster's points: check that its volume is mounted", before.Store)
	} else if err != nil {
		return nil, err
	}
	cluster, err := askLive(o, cmd)
	if err != nil {
		return nil, err
	}
	if text := cluster.KeysDiffer(); text != "" {
		warnf(cmd, "%s", text)
	}
	cluster.AddMissing(v, before.Points, f.last)
	return v, nil
}

func drawVerdict(w io.Writer, v *archive.Verdict) {
	for _, problem := range v.Problems {
		fmt.Fprintln(w, plain.Line(problem.Message))
	}
	for _, name := range v.Broken {
		fmt.Fprintln(w, "broken point", name)
	}
	if len(v.Broken) > 0 && len(v.Intact) > 0 {
		fmt.Fprintln(w, "the last intact point is", v.Intact[len(v.Intact)-1])
	}
	if n := len(v.Intact); n > 0 && slices.Contains(v.Partial, v.Intact[n-1]) {
		fmt.Fprintf(w, "the point %s is partial, so transactions may be torn; %s\n", v.Intact[n-1], lastComplete(v))
	}
	if n := len(v.Intact); n > 0 && slices.Contains(v.Empty, v.Intact[n-1]) {
		fmt.Fprintf(w, "the point %s has no records\n", v.Intact[n-1])
	}
	if n := len(v.NoPasswords); n > 0 {
		fmt.Fprintf(w, "the passwords of the users are missing in %s, most recently in %s. %s\n",
			display.Counted(int64(n), "point"), v.NoPasswords[n-1], sameKeyAdvice)
	}
	if v.Lacking != "" {
		fmt.Fprintln(w, v.Lacking)
	}
	fmt.Fprintf(w, "checked %s with %s (%s): %d broken\n", display.Counted(int64(len(v.Intact)+len(v.Broken)), "point"),
		display.Counted(int64(v.Objects), "object"), display.Size(v.Bytes), len(v.Broken))
}

func lastComplete(v *archive.Verdict) string {
	for _, name := range slices.Backward(v.Intact) {
		if !slices.Contains(v.Partial, name) {
			return "the last complete one is " + name
		}
	}
	return "no complete one is intact"
}
