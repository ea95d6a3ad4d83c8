package access

import (
	"errors"
	"fmt"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// An operator must confirm a change of the mode that has one of these risks, or a RefusalsRisk.
const (
	RelaxingRisk = "ACLs are enforced, and this gives every Kafka client full access"
	NoACLRisk    = "no ACL exists, so every Kafka client but the super users would be refused"
)

// CheckModeForAdding refuses to add ACLs while the mode is off, because a denial would seem to protect something.
func CheckModeForAdding(mode string) error {
	if mode != acl.Off.String() {
		return nil
	}
	return errors.New("the ACL mode is off, so this ACL would do nothing, and was not added: first run vtopctl acl " +
		"dry-run to try ACLs without refusing any client, or vtopctl acl enforce to apply them")
}

// RefusalsRisk says why enforcing the ACLs could break clients; empty if no reason is known.
func RefusalsRisk(r *adminapi.Refusals) string {
	switch {
	case len(r.Refusals) > 0:
		return "the ACLs would refuse " + english.Plural(len(r.Refusals), "kind", "") + " of recent requests"
	case len(r.Unknown) > 0:
		return "the recent requests of " + english.Plural(len(r.Unknown), "node", "") + " are not all known"
	}
	return ""
}

// Unconfirmed is the warning after a change that some nodes have not confirmed.
func Unconfirmed(u *adminapi.Unconfirmed) string {
	return fmt.Sprintf("the change is stored, but %s %s not confirmed it. A node that is slow or cut off may use the old "+
		"users and ACLs for up to %s; a stopped node applies the change before it serves",
		english.WordSeries(u.Nodes, "and"), english.PluralWord(len(u.Nodes), "has", "have"),
		time.Duration(u.LeaseMS)*time.Millisecond)
}
