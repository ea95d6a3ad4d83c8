package display

import (
	"fmt"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// DeletionWarning says whether the deletion of a topic can be undone. b and err are the result of adminapi.GetBackups.
// For a deletion without a last backup, both are nil.
func DeletionWarning(topic string, b *adminapi.Backups, err error) string {
	permanent := fmt.Sprintf("This permanently deletes topic %s and all its records. It cannot be undone", topic)
	switch {
	case fleet.HasCode(err, adminapi.CodeNotFound): // the node is older than backups
		return permanent + "."
	case err != nil:
		return fmt.Sprintf("This deletes topic %s and all its records. Assume that it cannot be undone: the backups are "+
			"not known (%s).", topic, plain.Line(err.Error()))
	case b == nil:
		return permanent + "."
	case b.Store == "":
		return permanent + ", because the cluster has no store for backups."
	case !b.Enabled:
		return permanent + ", because the cluster takes no backups before vtopctl upgrade finalize."
	}
	keep := Seconds(b.KeepMS)
	if day := (24 * time.Hour).Milliseconds(); b.KeepMS%day == 0 {
		keep = Counted(b.KeepMS/day, "day")
	}
	text := fmt.Sprintf("This deletes topic %s after a last backup. For %s, vtopctl topic undelete can bring it back.",
		topic, keep)
	if b.Failure != "" {
		text += " The deletion waits while backups fail: " + plain.Line(b.Failure)
	}
	return text
}
