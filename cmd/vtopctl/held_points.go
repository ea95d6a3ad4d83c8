package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// How commands name the points that may have the only copy of lost records.

// holdText says how long a point stays.
func holdText(p adminapi.Point) string {
	if p.Hold == nil {
		return "below feature level 10 it is thinned like any other, so restore from it now"
	}
	return "it stays until " + archive.TimeText(p.Hold.Until.UnixMilli())
}

func drawClaim(w io.Writer, c *adminapi.StoreClaim) {
	fmt.Fprintf(w, "claimed %s, and forgot %d that the store lacks\n", display.Counted(int64(c.Claimed), "point"),
		c.Forgotten)
	if c.Expired > 0 {
		fmt.Fprintf(w, "%d of them %s now: they are too many, and later points follow them closely\n", c.Expired,
			phrase.Plural(c.Expired, "expires", "expire"))
	}
	if c.Ends != nil {
		drawClaimedEnds(w, c.Ends)
	}
}

func drawClaimedEnds(w io.Writer, c *adminapi.ClaimedEnds) {
	fmt.Fprintf(w, "the last claimed point is %s; %s\n", c.Last.Name, holdText(c.Last))
	if p := c.LastComplete; p != nil && p.Name != c.Last.Name {
		fmt.Fprintf(w, "the last complete one is %s; %s\n", p.Name, holdText(*p))
	}
	for _, p := range c.Earlier {
		fmt.Fprintf(w, "the cluster has also gone back after %s; %s\n", p.Name, holdText(p))
	}
	fmt.Fprintf(w, "to get back records that this cluster lacks: vtopctl restore --topic TOPIC --as NEW-NAME --point %s\n",
		c.Last.Name)
}

// drawRangeBackup names the point that has the most of a range that is recovered.
func drawRangeBackup(w io.Writer, plan *adminapi.RecoverPlan) {
	b := plan.Backup
	if b == nil {
		return
	}
	if b.To == adminapi.Unknown {
		fmt.Fprintf(w, "the store does not answer, but the last point is %s", b.Point.Name)
	} else {
		fmt.Fprintf(w, "the point %s has offsets [%s, %s)", b.Point.Name, display.Number(b.From), display.Number(b.To))
	}
	if plan.Applied {
		fmt.Fprintf(w, "; %s", holdText(b.Point))
	}
	topic := plan.Range[:strings.LastIndex(plan.Range, "/")]
	name, _, _ := strings.Cut(topic, "@") // a deleted topic has a suffix
	fmt.Fprintf(w, "\nto get them back: vtopctl restore --topic %s --as %.200s-restored --point %s\n",
		display.ShellWord(topic), display.ShellWord(name), b.Point.Name)
}

func drawBeforeLosses(w io.Writer, points []adminapi.Point) {
	for _, p := range points {
		fmt.Fprintf(w, "before %s at %s: the point %s; %s\n", plain.Line(p.Hold.Reason),
			archive.TimeText(p.Hold.Since.UnixMilli()), p.Name, holdText(p))
	}
}
