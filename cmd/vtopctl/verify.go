package main

import (
	"encoding/hex"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/vfs"
)

// verified is one segment's verdict as printed.
type verified struct {
	Path     string   `json:"path"`
	Status   string   `json:"status"`
	Base     int64    `json:"base"`
	End      int64    `json:"end"`
	Batches  int64    `json:"batches"`
	Bytes    int64    `json:"bytes"`
	Root     string   `json:"root,omitempty"`
	Problems []string `json:"problems"`
}

func segmentVerifyCommand(o *options) *cobra.Command {
	return &cobra.Command{
		Use:   "verify PATH...",
		Short: "Verify the segment files of a stopped node",
		Long: `Verifies segment files, or all segments under a directory, without a cluster and without changing them. Sealed segments
are compared with their manifests. In other segments, each batch must have a valid checksum and continue the previous
batch. Stop the node first, because a running node changes its newest segments.

Exit codes: 0 all are intact, 2 a path could not be read, 3 a segment is damaged.`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			out := []verified{}
			damaged := 0
			for _, path := range args {
				err := manifest.VerifyPath(cmd.Context(), vfs.OS(), path, func(r manifest.Report) {
					if r.Status == manifest.StatusDamaged {
						damaged++
					}
					out = append(out, verdictOf(r))
				})
				if err != nil {
					return usagef("%w", err)
				}
			}
			if err := o.print(cmd, out, func(w io.Writer) { drawVerified(w, out) }); err != nil {
				return err
			}
			if len(out) == 0 {
				return usagef("no segments below %s", strings.Join(args, ", "))
			}
			if damaged > 0 {
				return exitf(exitRefused,
					"%d of %d segments are damaged: don't copy them; let the cluster replace them from a healthy replica",
					damaged, len(out))
			}
			return nil
		},
	}
}

func verdictOf(r manifest.Report) verified {
	v := verified{
		Path: r.Path, Status: string(r.Status), Base: int64(r.Base), End: int64(r.End),
		Batches: r.Batches, Bytes: r.Bytes, Problems: r.Problems,
	}
	if r.Root != (manifest.Hash{}) {
		v.Root = hex.EncodeToString(r.Root[:])
	}
	if v.Problems == nil {
		v.Problems = []string{}
	}
	return v
}

func drawVerified(w io.Writer, all []verified) {
	table(w, "SEGMENT STATUS BASE END BATCHES BYTES PROBLEMS", all, func(v verified) row {
		return row{v.Path, v.Status, v.Base, v.End, v.Batches, v.Bytes, strings.Join(v.Problems, "; ")}
	})
}
