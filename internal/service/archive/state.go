package archive

import (
	"context"
	"slices"

	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// The states of a point that has all records, but from which a restore may not bring the users back.
const (
	StateNoPasswords = "no-passwords"
	StateKeysDiffer  = "keys-differ"
)

// LacksPasswords reports whether the cluster had users, but no key to encrypt their passwords with.
func (p *Point) LacksPasswords() bool { return len(p.Users) > 0 && len(p.Credentials) == 0 }

// Describe is like the function Describe, but also knows whether the point has the passwords.
func (p *Point) Describe() adminapi.Point {
	return withPasswordState(Describe(p.Cluster, p.Point), p.LacksPasswords())
}

func withPasswordState(p adminapi.Point, lacking bool) adminapi.Point {
	if lacking && p.StaleRanges == 0 {
		p.State = StateNoPasswords
	}
	return p
}

// sampleEvery limits the points that DescribeStored reads completely, because a store may have thousands.
const sampleEvery = 16

// DescribeStored describes summaries, which are in the order of ListPoints. Only a complete point says whether it has
// the passwords. So it reads the newest points of each cluster, and every sampleEvery-th of the others. A point that it
// skips, or cannot read, counts as the next newer one.
func DescribeStored(ctx context.Context, store objstore.Store, summaries []*Summary) []adminapi.Point {
	out := make([]adminapi.Point, len(summaries))
	newer, lacking := map[string]int{}, map[string]bool{}
	for i, s := range slices.Backward(summaries) {
		cluster := s.Cluster.String()
		if n := newer[cluster]; n < sampleEvery || n%sampleEvery == 0 {
			if p, err := ReadUnpurged(ctx, store, s.Key()); err == nil {
				lacking[cluster] = p.LacksPasswords()
			}
		}
		newer[cluster]++
		out[i] = withPasswordState(Describe(s.Cluster, s.Point), lacking[cluster])
	}
	return out
}

// KeysDiffer returns a warning if the nodes don't all have the same backup key, which no single point shows.
func (c *Live) KeysDiffer() string {
	if last := c.Backups.LastComplete; last == nil || last.State != StateKeysDiffer {
		return ""
	}
	return "the nodes don't all have the same --backup-key-file, so one key does not open the passwords in all points"
}
