//go:build cluster

package compat

import (
	"slices"
	"strings"
	"testing"
)

// permitCommand was a container of the chart, with which empty pods formed a cluster by themselves. The changelog has
// the step: upgrade the chart with the image.
const permitCommand = "vtopctl kube permit"

// exceptions lists everything else that a release offered and this build does not. A difference matches if it starts
// with one of the prefixes. Only release 0.1 may have exceptions.
var exceptions = []struct {
	comparison string
	prefixes   []string
	reason     string
}{
	{"go", []string{
		"./transport/adminapi.CreateTopic: changed from type to var", "./drill.Admin.CreateTopic: changed",
		"./transport/adminapi.ResetOffsets: changed from type to var",
	}, "release 0.2 uses these names for routes; the types are CreateTopicRequest and ResetRequest"},
	{"fields", []string{"transport/adminapi.CreateTopic ", "transport/adminapi.ResetOffsets "},
		"the same fields are in CreateTopicRequest and ResetRequest"},
	{"go", []string{"./transport/adminapi.NewServer: changed", "./transport/adminapi.Listen: changed"},
		"release 0.2 has other parameters; NewHandlerServer takes those of the former NewServer"},
	{"go", []string{
		"./transport/adminapi.HealStatus.Paused: removed", "./transport/adminapi.HealStatus.Since: removed",
		"./transport/adminapi.HealStatus.Why: removed",
	}, "release 0.2 embeds them in Pause: selectors and JSON work, and only composite literals must change"},
	{"go", []string{
		"./transport/adminapi.Local.Stuck: changed", "./transport/adminapi.LocalHealing.Stuck: changed",
		"./transport/adminapi.LocalStuck: removed",
	}, "release 0.2 gives these fields another type"},
	{"fields", []string{"transport/adminapi.LocalStuck "}, "release 0.2 groups these ranges by their reason"},
	{"responses", []string{
		"GET /v1/local .stuck list", "GET /v1/local .healing.stuck list", "GET /v1/local .problems list",
	}, "release 0.2 writes null if they are empty; this call is between nodes, and was never promised to scripts"},
	{"go", []string{
		"./transport/adminapi.OutcomeWhole: value changed", "./storage/manifest.StatusWhole: value changed",
	}, `release 0.2 reports "healthy", and the constants must match what is reported`},
	{"go", []string{"./drill.Progress.Event: added", "./drill.Progress.Tell: removed"},
		"release 0.2 renamed the method, and an interface may not gain one"},
	{"go", []string{
		"./drill.Ack: changed", "./drill.Read: changed", "./drill.Breach: changed", "./drill.Span: changed",
		"./drill.Leases: changed", "./drill.NewLeases: changed", "./drill.Report.Leases: changed",
		"./drill.CheckLedger: changed", "./drill.CheckPlainLedger: changed", "./drill.(*Ledger).Since: changed",
		"./drill.(*Observer).Check: changed",
	}, "apidiff reports an alias of a type in another package as a change; testdata/program shows that they work"},
	{"go", []string{"./storage/vfs.FS.SyncFS: removed", "./storage/vfs.File.DropCached: added"},
		"release 0.2 changed these interfaces; package manifest works with vfs.OS() as before"},
	{"go", []string{
		"./storage/vfs.(*CrashFS).SyncFS: removed", "./storage/vfs.OpSyncFS: removed", "./storage/vfs.Syncer: removed",
		"./storage/vfs.Budget: removed", "./storage/vfs.NewBudget: removed", "./storage/vfs.StartWriteBack: removed",
		"./storage/vfs.FaultFS: removed", "./storage/vfs.NewFaultFS: removed",
	}, "parts of the store and of its tests, which no signature of package manifest needs"},
}

const releaseWithExceptions = "991e954"

// checkExceptions fails for each difference without an exception, and for each exception without a difference.
func checkExceptions(t *testing.T, commit, comparison string, missing []string) {
	t.Helper()
	missing = slices.DeleteFunc(missing, func(item string) bool { return strings.HasPrefix(item, permitCommand) })
	for _, e := range exceptions {
		if commit != releaseWithExceptions || e.comparison != comparison {
			continue
		}
		for _, prefix := range e.prefixes {
			before := len(missing)
			missing = slices.DeleteFunc(missing, func(item string) bool { return strings.HasPrefix(item, prefix) })
			if len(missing) == before {
				t.Errorf("the exception %q (%s) matches nothing: remove it", prefix, e.reason)
			}
		}
	}
	if len(missing) > 0 {
		t.Errorf("release %s offers these, and this build does not; restore them, as deprecated forms if necessary:\n%s",
			commit, strings.Join(missing, "\n"))
	}
}
