// Package oldbackups decides whether the backups of a replaced cluster may be deleted. The new cluster must have
// an intact point of its own that needs none of their objects (needs.go), and that has all that they have (losses.go).
package oldbackups

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Check is the question for one old cluster.
type Check struct {
	// Live is the new cluster, and OwnStore its store, which is nil if it has none.
	Live     *archive.Live
	OwnStore objstore.Store
	// Points are the old cluster's, oldest first, and at least one. They are in OldStore, whose URL is From.
	Points   []archive.PointKey
	OldStore objstore.Store
	From     string
	// Stopped is the operator's word that the old cluster no longer runs.
	Stopped bool
	// SizesOnly skips the download of the new point. Progress is that of archive.Verify.
	SizesOnly bool
	Progress  func(done, total int64)
	Now       time.Time
}

// Answer is the result of a Check.
type Answer struct {
	Safe bool `json:"safe"`
	// ClusterID is that of the old cluster, and the name of its folder in Store.
	ClusterID string `json:"cluster_id"`
	Store     string `json:"store"`
	// Point is the last complete one of the new cluster.
	Point *adminapi.Point `json:"point,omitempty"`
	// Needed says why a cluster still needs the folder. OnlyCopy lists what its deletion would lose; it may be incomplete
	// while Needed is not empty.
	Needed   []string `json:"needed"`
	OnlyCopy []string `json:"only_copy"`
	Notes    []string `json:"notes"`
}

// Run returns an error if a store could not be read.
func (c *Check) Run(ctx context.Context) (*Answer, error) {
	a := &Answer{ClusterID: c.last().Cluster.String(), Store: c.From, Point: c.Live.Backups.LastComplete,
		Needed: []string{}, OnlyCopy: []string{}, Notes: []string{}}
	c.checkUnused(a)
	own, err := c.readOwnPoint(ctx, a)
	if err != nil || own == nil {
		return a, err
	}
	steps := []func(context.Context, *archive.Point, *Answer) error{c.checkCopied, c.checkThirdClusters, c.findLosses,
		c.checkIntact}
	for i := 0; i < len(steps) && len(a.Needed) == 0; i++ {
		if err := steps[i](ctx, own, a); err != nil {
			return nil, err
		}
	}
	a.Safe = len(a.Needed)+len(a.OnlyCopy) == 0
	return a, nil
}

func (c *Check) last() archive.PointKey { return c.Points[len(c.Points)-1] }

func addf(list *[]string, format string, args ...any) {
	*list = append(*list, fmt.Sprintf(format, args...))
}

// Draw writes the answer as text.
func (a *Answer) Draw(w io.Writer) {
	draw := func(label string, lines []string) {
		for _, line := range lines {
			fmt.Fprintf(w, "%s: %s\n", label, plain.Line(line))
		}
	}
	draw("still needed", a.Needed)
	draw("found only in the old backups", a.OnlyCopy)
	draw("note", a.Notes)
	if a.Safe {
		fmt.Fprintf(w, "you may delete the folder %s in %s: this cluster's point %s replaces it\n", a.ClusterID,
			plain.Line(a.Store), a.Point.Name)
	}
}
