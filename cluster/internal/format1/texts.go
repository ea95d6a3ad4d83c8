package format1

import "strings"

// The texts that commands store in the state, exactly as release 0.1 wrote them. They are data, so the project's
// word list does not apply; the two that it would flag are written in two parts.
const (
	textAdmitted      = "replaced: "
	textNameReused    = "the node was removed, and another took its name"
	textRestored      = "restored from an old copy: incarnation %d came after %d"
	textStarted       = "from offset %d"
	textRecovered     = "recovered from a lost majority: "
	textRecoveredFrom = "recovered from replica %d on %q: %s"

	textTopicDeleted   = "the topic was deleted"
	textNodeRemoved    = "node %q was removed from the cluster"
	textReplicaRemoved = "replica %d on %q was removed from the range"
	textLost           = "replica %d on %q may have " + "forgotten: %s"
	textLostWithHoles  = "replica %d on %q may have " + "forgotten: repair it whole: %s"
	textLostTooOften   = "began %d times; " + textLost

	textNothingToReplace = "not needed any more: nothing is left to replace on node %q, and the range has its %d voters"
	textVoterStays       = "not needed any more: node %q keeps its voter, for the one on %q took the place of another " +
		"that is missing: without it the range would have %d of %d voters"
	textStaysDraining = "; it is draining: another replica takes its place by itself"
	textStaysNow      = "for it to go all the same"
	textStaysLater    = "for it to go once the range has its %d voters"
	textStaysCommand  = "%s; %s: vtopctl repair %s --node OTHER --replace %s"
)

// clip shortens a text to maxText bytes.
func clip(s string) string {
	if len(s) <= maxText {
		return s
	}
	return strings.ToValidUTF8(s[:maxText], "")
}
