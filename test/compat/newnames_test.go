//go:build cluster

package compat

import (
	"slices"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/test/internal/release"
)

// newNames lists the names that the next release will make permanent. A name matches if it starts with the package and
// one of the prefixes. A new package or type stands for all that it contains.
var newNames = []struct {
	pkg      string
	prefixes []string
	reason   string
}{
	{"./", []string{
		"cluster.nodeInside.NewAsker:", "cluster/replica.engineInside.Verifier:", "storage.logInside.CheckSealedFiles:",
		"storage.logInside.ReadBack:", "storage/writejournal.journalInside.Erase:",
		"storage/writejournal.journalInside.RemoveReleased:",
	}, "methods of types that only an inside.Key leads to"},
	{"./transport/peerpb.", []string{"LogEndsItem.", "(*LogEndsItem).", "LogEndsResult.", "(*LogEndsResult)."},
		"generated fields of public messages"},
	{"./fsm.", []string{
		"Range.Gaps:", "(*Range).AllGaps:", "RangeCutOver.OrGaps:", "RestoreTopic.Gap:", "RestoredRange.Gaps:",
		"UndeleteTopic.Gap:", "CopyUpdate.Gaps:", "RecoverRange.Complete:",
	}, "gaps are fields of public commands and stored types"},
	{"./transport/adminapi.", []string{
		"Lease.Gaps:", "OffsetReset.InGaps:", "TrimmedRange.InGaps:", "RecoverPlan.Gap:", "RestoredTopic.Gap:",
		"RestoreRequest.Without", "ImportedRange.Gaps:", "LeaseDetail.Gaps:",
	}, "JSON fields about gaps, and about the groups of a restore"},
	{"./fsm.", []string{"(*shareTable).Awaited:", "ShareProgress.GivenUp:", "ShareUpdate.GivenUp:"},
		"what a share group remembers is in public commands and stored types"},
	{"./transport/adminapi.", []string{
		"Group.GivenUp:", "GroupDetail.GivenUp", "GroupDetail.AwaitedTopics:", "GivenUpSpan:", "CauseRejected:",
		"CauseDeliveryLimit:", "CauseMixed:",
	}, "JSON fields about the records that a share group has given up, and about its deleted topics"},
	{"./transport/adminapi.", []string{"Local.Passwords:", "LocalPasswords:"},
		"nodes tell each other and vtopctl whether they take passwords, and back them up"},
	{"./fsm.", []string{"BootstrapCluster.ACLMode:", "EndPoint.Keyless:", "Backups.Keyless"},
		"the first ACL mode, and the points without passwords, are in public commands and stored types"},
	{"./cluster", []string{
		".Config.InitialACLMode:", ".configInside.InitialACLMode:", "/meta.Config.InitialACLMode:", "/meta.metaInside.Init:",
		"/inspect.adminInside.ReportPasswords:", ".nodeInside.JoinAddresses:",
	}, "the first ACL mode is a setting of a node; the methods need an inside.Key"},
	{"./transport/adminapi.", []string{"InitCluster:", "InitRequest:", "InitResult:", "Local.Join:"},
		"the call that creates a cluster"},
	{"./transport/peerpb.", []string{"IdentifyResponse.InitialAclMode:", "(*IdentifyResponse).GetInitialAclMode:"},
		"a generated field of a public message"},
	{"./internal/base/share.", []string{"Progress."}, "methods of a stored type to which package fsm leads"},
}

// TestCompat_NewNamesHaveAReason makes each new exported name a decision, because a release makes it permanent.
func TestCompat_NewNamesHaveAReason(t *testing.T) {
	latest := release.Latest()
	old, current := &build{owner: t, commit: latest.Commit, source: latest.Source(t)}, &build{owner: t, source: root(t)}
	var added []string
	for line := range strings.Lines(mustRun(t, root(t), nil, apidiff(t), "-m", old.goAPI(t), current.goAPI(t))) {
		change := strings.TrimPrefix(strings.TrimSpace(line), "- ")
		if strings.HasSuffix(change, ": added") && !current.tookKey(t, change) {
			added = append(added, change)
		}
	}
	for _, row := range newNames {
		for _, prefix := range row.prefixes {
			before := len(added)
			added = slices.DeleteFunc(added, func(name string) bool { return strings.HasPrefix(name, row.pkg+prefix) })
			if len(added) == before {
				t.Errorf("%q matches no name that is new since release %s: remove it from newNames", row.pkg+prefix, latest)
			}
		}
	}
	if len(added) > 0 {
		t.Errorf("these names are exported since release %s. Unexport them, move them to an internal package, or use an "+
			"inside.Key. If outside programs need them, add them to newNames:\n%s", latest, strings.Join(added, "\n"))
	}
}
