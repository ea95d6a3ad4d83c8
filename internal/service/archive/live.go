package archive

import (
	"fmt"
	"slices"
	"strings"

	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Live is what the admin API has said about a running cluster, to compare a point with it. An intact point proves
// nothing about topics that it lacks.
type Live struct {
	Backups *adminapi.Backups
	Restore *adminapi.Restore
	Topics  []adminapi.Topic
}

// Lacking names the cluster's topics that a point lacks, or returns "". If only is not empty, just those topics count.
// Every point lacks the youngest topics. So that is grave only if it lacks all, or is older than a restore.
func (c *Live) Lacking(p *Point, only []string) (text string, grave bool) {
	stored := map[string]bool{}
	for _, t := range p.Contents {
		stored[t.ID.String()] = !t.Deleted()
	}
	topics, copying := slices.Clone(c.Topics), c.Restore.State == adminapi.RestoreCopying
	for i := 0; copying && i < len(c.Restore.Topics); i++ {
		topics = append(topics, adminapi.Topic{Name: c.Restore.Topics[i]})
	}
	topics = slices.DeleteFunc(topics, func(t adminapi.Topic) bool {
		return t.Name == audit.Topic || len(only) > 0 && !slices.Contains(only, t.Name)
	})
	var missing []string
	for _, t := range topics {
		if !stored[t.ID] {
			missing, grave = append(missing, t.Name), grave || slices.Contains(c.Restore.Topics, t.Name)
		}
	}
	if len(missing) == 0 {
		return "", false
	}
	remedy := "run vtopctl backup now"
	if copying {
		remedy = "wait for the restore, and " + remedy
	}
	return fmt.Sprintf("the point of %s lacks %s: %s", TimeText(p.At), phrase.UpTo(10, missing), remedy),
		grave || len(missing) == len(topics) || c.Restore.EndedAt.UnixMilli() >= p.At
}

// lacksPoint begins the problem of a point that only the cluster's metadata has.
const lacksPoint = "the store lacks the point "

// AddMissing adds to a verdict the topics that its newest point lacks, and the cluster's points that the store lacks.
// before has the points from before the verification. With last, only the last and the last complete point count.
func (c *Live) AddMissing(v *Verdict, before []adminapi.Point, last bool) {
	if v.Newest != nil {
		v.Lacking, _ = c.Lacking(v.Newest, nil)
	}
	after := c.Backups
	for i, p := range after.Points {
		if last && i < len(after.Points)-1 && (after.LastComplete == nil || p.Name != after.LastComplete.Name) {
			continue
		}
		existed := slices.ContainsFunc(before, func(old adminapi.Point) bool { return old.Name == p.Name })
		if existed && !slices.Contains(v.Intact, p.Name) && !slices.Contains(v.Broken, p.Name) {
			v.Broken = append(v.Broken, p.Name)
			v.Problems = append(v.Problems, Problem{Key: p.ClusterID + "/points/" + p.Name,
				Message: lacksPoint + p.Name + ": put it back, or run vtopctl store claim"})
		}
	}
}

// Advice says what to do about the broken points of a verdict, which must have some.
func (v *Verdict) Advice() string {
	if len(v.Intact) > 0 && slices.Max(v.Intact) > slices.Max(v.Broken) { // names begin with the time
		return "A newer one is intact. Broken points stay until they expire; --last leaves them out"
	}
	if !slices.ContainsFunc(v.Problems, func(p Problem) bool {
		return !strings.HasPrefix(p.Message, lacksPoint)
	}) {
		return "Put back what is missing, or run vtopctl store claim and then vtopctl backup now"
	}
	return "Delete any damaged object, and run vtopctl backup now: it uploads again what the disks still have. Keep " +
		"one that vtopctl segment list calls tiered: it is the only copy, and its other chunks are readable"
}
