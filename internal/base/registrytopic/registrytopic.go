// Package registrytopic has the warnings about the topic in which a schema registry keeps its state. Without that
// topic, no record with a schema can be read.
package registrytopic

import (
	"fmt"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/topicconfig"
)

// Name is the default of Confluent's registry and of Karapace.
const Name = "_schemas"

// The notes for a restore and an import of the topic. Both can make one id stand for two schemas.
const (
	AfterRestore = Name + " lacks any schema from after the point, and its registry gives out such ids again, so newer " +
		"records would be misread: restore it with the topics that use it, and restart the registry and its clients. " +
		"Karapace then waits for a record after the gap: vtopctl topic produce " + Name +
		` --key '{"keytype":"NOOP","magic":0}' --tombstone`
	DuringImport = Name + " belongs to a schema registry, and two that take writes give out the same ids: stop the old " +
		"one, finish the import, and only then start the new one"
)

// safeReplicas is the number of replicas that survives the loss of a disk without an outage.
const safeReplicas = 3

// Topic is what Warnings judges.
type Topic struct {
	// Settings include the cluster's defaults.
	Settings map[string]string
	// CanProtect says that the cluster's feature level has the deletion protection.
	CanProtect      bool
	Replicas, Nodes int
}

// Warnings names each way in which the topic can lose schemas, with its remedy.
func Warnings(t Topic) (out []string) {
	warn := func(danger, flag string) {
		out = append(out, fmt.Sprintf("The schema registry's topic %s %s: run vtopctl topic alter %[1]s %[3]s",
			Name, danger, flag))
	}
	if cfg := topicconfig.Parse(t.Settings); cfg.Delete || !cfg.Compact {
		warn("is not only compacted, so retention can delete schemas that records need",
			"--config "+topicconfig.CleanupPolicy+"=compact")
	}
	if t.Replicas == 1 && t.Nodes > 1 {
		warn("has one replica, so it is lost with one disk", fmt.Sprintf("--replicas %d", min(safeReplicas, t.Nodes)))
	}
	if on, _ := input.Bool(t.Settings[vtop.DeletionProtection]); !on && t.CanProtect {
		warn("can be deleted by mistake", "--config "+vtop.DeletionProtection+"=true")
	}
	return out
}
