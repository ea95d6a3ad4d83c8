// Package live compares a point with its running cluster. An intact point proves nothing about topics that it lacks.
package live

import (
	"fmt"
	"slices"

	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Cluster is what the admin API has said about a cluster.
type Cluster struct {
	Backups *adminapi.Backups
	Restore *adminapi.Restore
	Topics  []adminapi.Topic
}

// Lacking names the cluster's topics that a point lacks, or returns "". If only is not empty, just those topics count.
// Every point lacks the youngest topics. So that is grave only if it lacks all, or is older than a restore.
func (c *Cluster) Lacking(p *archive.Point, only []string) (text string, grave bool) {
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
	return fmt.Sprintf("the point of %s lacks %s: %s", archive.TimeText(p.At), phrase.UpTo(10, missing), remedy),
		grave || len(missing) == len(topics) || c.Restore.EndedAt.UnixMilli() >= p.At
}
