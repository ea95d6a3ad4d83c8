package display

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cmd/internal/deletion"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// Deletion says in a few lines what a change of settings deletes.
func Deletion(p *deletion.Preview) (lines []string) {
	line := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	part := func(a deletion.Amount, upperLimit bool, how string) {
		records := UpTo(a.Records, upperLimit) + Counted(a.Records, "record")
		if a.Records > 0 {
			line("this change permanently deletes %s (%s) of %s%s", records, Size(a.Bytes), p.Topic, how)
		}
	}
	bound := p.Compacted || p.Gaps
	for _, cause := range p.Causes {
		line("%s", cause)
	}
	part(p.Expired, bound, "")
	part(p.Oversize, bound, " in segments larger than the limit, once newer records fill it")
	part(p.Compactable, true, " by compaction, depending on their keys")
	for _, id := range slices.Sorted(maps.Keys(p.Unread)) {
		line("%s", Unread(id, p.Unread[id], bound || p.Compactable.Records > 0))
	}
	if len(p.BacklogOf) > 0 && p.Expired.Records > 0 {
		line("that may take a while: %s. vtopctl topic trim does not wait", Backlog(p.BacklogOf))
	}
	if p.UnreadUnknown != "" {
		line("can't find all groups that have not read them: %s", p.UnreadUnknown)
	}
	if p.LossUnknown != "" {
		line("this change may delete an unknown number of records of %s: %s", p.Topic, p.LossUnknown)
	}
	if !p.Deletes() {
		line("this change deletes no records now")
	}
	return append(lines, freedSpace(p.Topic, p.FullDisks)...)
}

// Backlog describes adminapi.Topic.BacklogOf.
func Backlog(groups []string) string {
	return "since the topic's import, retention spares what these groups have not read: " + phrase.SomeOf(groups)
}

// freedSpace says what a change does for full disks, and what helps if that is too little.
func freedSpace(topic string, s *deletion.Space) []string {
	if s == nil {
		return nil
	}
	freed := "none"
	if s.Freed > 0 {
		freed = Size(s.Freed)
	}
	result := fmt.Sprintf("full disks have stopped %s of %s with %s, and this change frees %s of that soon",
		Counted(int64(s.Ranges), "range"), topic, Size(s.Bytes), freed)
	if s.DeletionWaits {
		result += ". Records whose segment the full followers cannot complete are deleted only once those have space"
	}
	if s.OpenTransactions > 0 {
		result += fmt.Sprintf(". Nothing goes from the first record of an open transaction on: see vtopctl txn list --topic %s", topic)
	}
	if !s.TooLittle {
		return []string{result}
	}
	var advice string
	switch r := s.Remedy; {
	case r != nil:
		effect := "by deleting records permanently"
		if strings.HasPrefix(r.Setting, "local.") {
			effect = "by moving records to the store with the next backup"
		}
		if r.Seal {
			effect += "; run vtopctl seal on each range too"
		}
		advice = fmt.Sprintf("only entire segments go: %s=%d for %s frees %s, %s", r.Setting, r.Limit, topic,
			Size(r.Freed), effect)
	case s.Trimmable:
		advice = "no limit by size frees more: add space, or delete all its records with vtopctl topic trim " + topic +
			" --before end"
	default:
		advice = "no limit by size frees more: add space, or delete a topic"
	}
	return []string{result, advice}
}

// UndoProspect says whether a deletion can be undone. A node of a release without backups doesn't know the question.
func UndoProspect(ctx context.Context, nodes *fleet.Fleet, topic string) (undoable bool, text string) {
	b, err := fleet.Ask(ctx, nodes, fleet.AskTime, adminapi.GetBackups, adminapi.None{})
	switch {
	case err != nil:
		return false, "assume that this cannot be undone: the node did not say whether it takes backups"
	case b.Store == "":
		return false, "this cannot be undone, because the nodes have no --store"
	case slices.Contains(b.DeletedTopics, topic):
		return false, "this cannot be undone, because the topic has had no last backup"
	case !b.Undelete:
		return false, "this cannot be undone until the upgrade is finalized"
	case b.Failure != "":
		return true,
			fmt.Sprintf("vtopctl topic undelete %s can undo this, but backups fail: unless one succeeds, the topic "+
				"is lost after a day, or when a disk is full", topic)
	}
	keep := time.Duration(b.KeepMS) * time.Millisecond
	return true, fmt.Sprintf("vtopctl topic undelete %s can undo this until %s", topic, Moment(time.Now().Add(keep)))
}

// Decision is one line of acl check.
type Decision struct {
	Operation    string `json:"operation"`
	ResourceType string `json:"resource_type"`
	Name         string `json:"name"`
	Allowed      bool   `json:"allowed"`
	Reason       string `json:"reason"`
}

// DecideAll returns a decision for each request, and an error unless all are allowed.
func DecideAll(entries, requests []acl.Entry, host netip.Addr) (out []Decision, verdict error) {
	set := acl.NewSet()
	for _, e := range entries {
		set.Add(e)
	}
	for _, r := range requests {
		ops := []acl.Operation{r.Operation}
		if r.Operation == acl.All {
			ops = r.Type.Operations()
		}
		for _, op := range ops {
			allowed, denied := set.Decide(acl.Client{Principal: r.Principal, Host: host}, op, r.Type, r.Name)
			d := Decision{op.String(), r.Type.String(), r.Name, allowed && !denied, "an ACL allows it"}
			if denied {
				d.Reason = "an ACL denies it"
			} else if !allowed {
				d.Reason = "no ACL allows it"
			}
			if out = append(out, d); !d.Allowed {
				verdict = fmt.Errorf("the ACLs do not allow %s all of these operations", r.Principal)
			}
		}
	}
	return out, verdict
}
