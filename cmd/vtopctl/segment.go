package main

import (
	"encoding/hex"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/storage"
	"github.com/vtop-log/vtop/storage/manifest"
	"github.com/vtop-log/vtop/storage/vfs"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func segmentCommand(o *options) *cobra.Command {
	return parentCommand("segment", "List, verify and export segment files", segmentListCommand(o),
		segmentVerifyCommand(o), segmentExportCommand())
}

func segmentListCommand(o *options) *cobra.Command {
	var node string
	cmd := &cobra.Command{
		Use:   "list TOPIC/N [--node NODE]",
		Short: "List the segments of a range on one node",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := rangeArg(args[0])
			if err != nil {
				return err
			}
			return show(o, cmd, adminapi.ListSegments, adminapi.SegmentsRequest{RangeRequest: r, Node: node},
				func(w io.Writer, segments []adminapi.Segment) {
					table(w, "NODE BASE END BYTES STATE CATALOGUED SEALED ROOT", segments, func(s adminapi.Segment) row {
						return row{orDash(s.Node), s.Base, s.End, s.SizeBytes, s.State, s.Catalogued, s.SealedAt,
							s.Root[:min(len(s.Root), 16)]}
					})
				})
		},
	}
	cmd.Flags().StringVar(&node, "node", "", "node to ask (default: the leader)")
	return cmd
}

// segmentView is the result of storage.AsReplayed, which describes the methods.
type segmentView interface {
	vfs.FS
	Durable(name string) vtop.Offset
	RangeOf(name string) (vtop.Range, bool)
	IsDeleted(name string) bool
	IsSalvaged(name string) bool
}

// segmentFiles shows a node's segments with the records that are only in its write journal, or warns that it cannot.
func segmentFiles(cmd *cobra.Command) segmentView {
	warned := map[string]bool{}
	return storage.AsReplayed(vfs.OS(), func(err error) {
		if !warned[err.Error()] {
			warned[err.Error()] = true
			fmt.Fprintf(cmd.ErrOrStderr(), "warning: records may be missing: %v\n", err)
		}
	})
}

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
batch. Stop the node first, because a running node changes its newest segments. The latest records of a killed node
are read from its write journal, so a copy of the segment files alone lacks them.

Exit codes: 0 all are intact, 2 a path could not be read, 3 a segment is damaged, or lacks records that were synced.`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			out := []verified{}
			damaged, files := 0, segmentFiles(cmd)
			for _, path := range args {
				err := manifest.VerifyPath(cmd.Context(), files, path, func(r manifest.Report) {
					if r.Status == manifest.StatusDamaged && files.IsDeleted(r.Path) {
						return
					}
					if durable := files.Durable(r.Path); r.End < durable && r.Status != manifest.StatusDamaged {
						r.Status, r.Problems = manifest.StatusDamaged, []string{missingOffsets(r.End, durable)}
					}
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
					"%d of %s %s from a healthy replica", damaged, phrase.Counted(len(out), "segment"),
					phrase.Plural(damaged, "is damaged: don't copy it; let the cluster replace it",
						"are damaged: don't copy them; let the cluster replace them"))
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

func sealCommand(o *options) *cobra.Command {
	var epoch int32
	cmd := &cobra.Command{
		Use:   "seal TOPIC/N",
		Short: "Close and seal the active segment of a range",
		Long: `The leader closes the range's tail (its active segment) and seals it, so that repairs can copy all current records as
sealed segments. The command returns when the segment is committed and listed in the cluster's metadata. Writes continue
in a new segment. Sealing an empty tail succeeds with 0 records.

Exit codes: 0 sealed, 1 not committed yet because followers are behind (nothing is lost; try again), 2 usage error or no
response, 3 refused: the leader changed, or the range was never written.`,
		Example: "  vtopctl seal orders/0",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := rangeArg(args[0])
			if err != nil {
				return err
			}
			return notStarted(show(o, cmd, adminapi.SealRange, adminapi.SealRequest{RangeRequest: r, Epoch: epoch},
				func(w io.Writer, s *adminapi.SealResult) {
					fmt.Fprintf(w, "%s: sealed end %d, %s sealed, %s (by %s under epoch %d)\n", s.Range, s.SealedEnd,
						phrase.Counted(s.RecordsSealed, "record"), phrase.Counted(s.Segments, "sealed segment"), s.Leader, s.Epoch)
				}))
		},
	}
	cmd.Flags().Int32Var(&epoch, "epoch", 0, "seal only if the lease has this epoch (0: any epoch)")
	return cmd
}
