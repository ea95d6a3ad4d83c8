package console

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strings"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cmd/internal/access"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

var aclFields = fields{{Name: "principal", Label: "Principal", Hint: "such as User:alice, or User:* for all"},
	{Name: "permission", Label: "Permission", Choices: []string{acl.Allow.String(), acl.Deny.String()}},
	{Name: "operation", Label: "Operation", Hint: "a producer needs a topic, and a consumer also a group",
		Choices: append([]string{"producer", "consumer"}, access.OperationNames()...)},
	{Name: "topic", Label: "Topic", Hint: "* for all"}, {Name: "group", Label: "Group", Hint: "* for all"},
	{Name: "transactional-id", Label: "Transactional id", Hint: "* for all"},
	{Name: "on-cluster", Label: "The cluster", Check: true},
	{Name: "resource-pattern-type", Label: "Pattern", Choices: []string{"literal", "prefixed"}},
	{Name: "host", Label: "Host", Hint: "an IP address or a subnet; empty for all"},
	{Name: "verbatim", Label: "Exact names", Hint: "with their blanks, commas and stars", Check: true},
}

// inACLForm words the flags that no field is named after.
var inACLForm = strings.NewReplacer("--cluster", "“The cluster”", "--producer", "“producer”",
	"--consumer", "“consumer”", "repeat the flag for each name", "add ACLs for one name at a time")

func selectionOf(form url.Values) access.Selection {
	one := func(name string) []string {
		if input.Clean(form.Get(name)) == "" {
			return nil
		}
		return []string{form.Get(name)}
	}
	op := form.Get("operation")
	s := access.Selection{Topics: one("topic"), Groups: one("group"), TransactionalIDs: one("transactional-id"),
		Cluster: form.Get("on-cluster") != "", Pattern: form.Get("resource-pattern-type"),
		Producer: op == "producer", Consumer: op == "consumer", Verbatim: form.Get("verbatim") != ""}
	if !s.Producer && !s.Consumer {
		s.Operations = one("operation")
	}
	if hosts := strings.Fields(input.Clean(form.Get("host"))); form.Get("permission") == acl.Deny.String() {
		s.Denied, s.DenyHosts = one("principal"), hosts
	} else {
		s.Allowed, s.AllowHosts = one("principal"), hosts
	}
	return s
}

// aclCommand returns the command for a selection that has at most one name of each kind.
func (sh shell) aclCommand(verb string, s access.Selection) string {
	for i, isSet := range []bool{s.Producer, s.Consumer, s.Cluster, s.Verbatim} {
		if isSet {
			verb += []string{" --producer", " --consumer", " --cluster", " --verbatim"}[i]
		}
	}
	list := func(values []string) string { return strings.Join(values, ",") }
	if strings.ContainsAny(list(s.Topics), `,"`) {
		return "" // --topic would read a list
	}
	return sh.command(verb, nil, "allow-principal", list(s.Allowed), "allow-host", list(s.AllowHosts),
		"deny-principal", list(s.Denied), "deny-host", list(s.DenyHosts), "operation", list(s.Operations),
		"topic", list(s.Topics), "group", list(s.Groups), "transactional-id", list(s.TransactionalIDs),
		"resource-pattern-type", strings.TrimPrefix(strings.ToLower(s.Pattern), "literal"))
}

// newACLs returns the ACLs of a selection that pass the checks of vtopctl acl add, and its warnings.
func (pl *planner) newACLs(s *access.Selection, now permissions) (entries []acl.Entry, warnings []string, err error) {
	if len(s.Allowed)+len(s.Denied) == 0 {
		return nil, nil, invalid("no principal: want one such as User:alice")
	}
	if entries, err = s.Entries(); err == nil {
		err = adminapi.CheckACLNames(entries, now.isUser)
	}
	if err == nil {
		warnings, err = s.CheckNames(entries, now.isUser, func(name string) bool {
			_, err := query(pl.source, adminapi.GetGroup, adminapi.GroupRequest{ID: name})
			return err == nil
		})
	}
	if err != nil {
		return nil, nil, errors.New(inACLForm.Replace(err.Error()))
	}
	return entries, warnings, nil
}

func (pl *planner) planAddACLs(_ context.Context, form url.Values) (*plan, error) {
	now, err := pl.source.permissions()
	if err != nil {
		return nil, err
	}
	s := selectionOf(form)
	entries, warnings, err := pl.newACLs(&s, now)
	if err != nil {
		return nil, err
	}
	if err := access.CheckModeForAdding(now.mode); err != nil {
		return nil, invalid("%v. “Change the mode” does the same", err)
	}
	before := setOf(now.entries)
	if entries = slices.DeleteFunc(entries, before.Has); len(entries) == 0 {
		return nil, invalid("nothing to change: these ACLs already exist")
	}
	p := &plan{Table: aclTable(entries), Command: pl.shell.aclCommand("acl add", s),
		Basis: basisOf(now.mode, entries), apply: pl.changingACLs(adminapi.AddACLs, entries)}
	p.say("This adds %s.", phrase.Counted(len(entries), "ACL"))
	for _, warning := range warnings {
		p.say("Warning: %s.", inACLForm.Replace(warning))
	}
	if now.sayUnlessEnforced(p); len(s.Denied) > 0 {
		p.Confirm = typable(entries[0].Principal)
		p.say("An ACL that denies overrides all that allow.")
		pl.sayLosses(p, aclChange{before, setOf(slices.Concat(now.entries, entries)), entries, now.entries}, now.enforced())
	}
	return p, nil
}

// aclLink returns the link that removes an ACL.
func aclLink(a adminapi.ACL) string {
	return link("/change/remove-acl", "principal", a.Principal, "host", a.Host, "permission", a.Permission,
		"operation", a.Operation, "type", a.ResourceType, "name", a.Name, "pattern", a.PatternType)
}

func (pl *planner) planRemoveACL(_ context.Context, form url.Values) (*plan, error) {
	entries, err := adminapi.Entries([]adminapi.ACL{{Principal: form.Get("principal"), Host: form.Get("host"),
		Permission: form.Get("permission"), Operation: form.Get("operation"), ResourceType: form.Get("type"),
		Name: form.Get("name"), PatternType: form.Get("pattern")}})
	if err != nil {
		return nil, err
	}
	now, err := pl.source.permissions()
	if err != nil {
		return nil, err
	}
	e, before, after := entries[0], setOf(now.entries), setOf(now.entries)
	if !before.Has(e) {
		return nil, adminapi.Errorf(adminapi.CodeNotFound, "nothing to change: this ACL does not exist")
	}
	after.Remove(e)
	p := &plan{Table: aclTable(entries), Confirm: "remove", Basis: now.mode,
		Command: pl.shell.aclCommand("acl remove", access.Only(e)), apply: pl.changingACLs(adminapi.RemoveACLs, entries)}
	p.say("This removes 1 ACL.")
	if now.sayUnlessEnforced(p); e.Permission == acl.Deny {
		p.say("%s may then do what this ACL has denied, if another one allows it.", e.Principal)
	} else {
		pl.sayLosses(p, aclChange{before, after, entries, now.entries}, now.enforced())
	}
	return p, nil
}

func (pl *planner) changingACLs(route adminapi.Route[adminapi.ACLsRequest, *adminapi.ACLChange],
	entries []acl.Entry) func(context.Context) (string, error) {
	return func(ctx context.Context) (string, error) {
		done, err := once(ctx, pl.source, route, adminapi.ACLsRequest{ACLs: adminapi.ACLsOf(entries)})
		if err != nil {
			return "", err
		}
		return "/access", caveatOf(done.Unconfirmed)
	}
}

func (pl *planner) planACLMode(_ context.Context, form url.Values) (*plan, error) {
	to, err := acl.ParseMode(form.Get("mode"))
	if err != nil {
		return nil, err
	}
	now, err := pl.source.permissions()
	if err != nil {
		return nil, err
	} else if now.mode == to.String() {
		return nil, invalid("nothing to change: the mode is already %s", to)
	}
	verb := map[acl.Mode]string{acl.Off: "acl disable", acl.DryRun: "acl dry-run", acl.Enforce: "acl enforce"}[to]
	p := &plan{Basis: now.mode, Command: pl.shell.command(verb, nil)}
	p.apply = func(ctx context.Context) (string, error) {
		done, err := once(ctx, pl.source, adminapi.SetACLMode, adminapi.ACLModeRequest{Mode: to.String(), From: now.mode})
		if err != nil {
			return "", err
		}
		return "/access", caveatOf(done.Unconfirmed)
	}
	p.say("The mode changes from %s to %s: %s.", now.mode, to, display.ModeMeanings[to.String()])
	if now.enforced() {
		p.Confirm = to.String()
		p.say("Warning: %s.", access.RelaxingRisk)
	} else if to == acl.Enforce {
		err = pl.sayEnforcing(p, now)
	}
	return p, err
}

// sayEnforcing lists what enforcing the ACLs would break, and asks for the name of the mode if that may be anything.
func (pl *planner) sayEnforcing(p *plan, now permissions) error {
	r, err := query(pl.source, adminapi.ListRefusals, adminapi.None{})
	if err != nil {
		return err
	}
	risk := access.RefusalsRisk(r)
	if len(now.entries) == 0 {
		risk = access.NoACLRisk
	}
	if risk != "" {
		p.say("Warning: %s.", risk)
	}
	if now.mode == acl.Off.String() {
		p.say("The nodes record what the ACLs would refuse only in the mode dry-run, so try that first.")
	}
	if pl.sayLosses(p, aclChange{after: setOf(now.entries)}, true) || risk != "" {
		p.Confirm = acl.Enforce.String()
	}
	p.Table = [][]string{{"Would be refused", "Operation", "Resource"}}
	for _, f := range r.Refusals {
		p.Table = append(p.Table, []string{f.Principal + " on " + f.Address, f.Operation, f.ResourceType + ":" + f.Name})
	}
	return nil
}

// caveatOf returns nil if all nodes have confirmed a change of users or ACLs.
func caveatOf(u *adminapi.Unconfirmed) error {
	if u == nil {
		return nil
	}
	return caveat(access.Unconfirmed(u))
}
