package console

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cmd/internal/access"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// permissions is what the dry runs of users and ACLs start from.
type permissions struct {
	mode    string
	entries []acl.Entry
	isUser  func(name string) bool
}

func (s *source) permissions() (now permissions, _ error) {
	status, err := query(s, adminapi.GetACLStatus, adminapi.None{})
	if err != nil {
		return now, err
	}
	users, err := query(s, adminapi.ListUsers, adminapi.None{})
	if err != nil {
		return now, err
	}
	acls, err := query(s, adminapi.ListACLs, adminapi.None{})
	if err != nil {
		return now, err
	}
	entries, err := adminapi.Entries(acls)
	return permissions{status.Mode, entries, access.Among(users)}, err
}

// permissionsWith fails unless a user exists.
func (s *source) permissionsWith(user string) (permissions, error) {
	now, err := s.permissions()
	if err == nil && !now.isUser(user) {
		err = adminapi.Errorf(adminapi.CodeNotFound, "user %q not found", user)
	}
	return now, err
}

func (now permissions) enforced() bool { return now.mode == acl.Enforce.String() }

func (now permissions) sayUnlessEnforced(p *plan) {
	if !now.enforced() {
		p.say("ACLs are not enforced (mode %s): every Kafka client has full access.", now.mode)
	}
}

// naming returns the ACLs that name a user.
func (now permissions) naming(user string) []acl.Entry {
	principal := acl.UserPrefix + user
	return slices.DeleteFunc(slices.Clone(now.entries), func(e acl.Entry) bool { return e.Principal != principal })
}

func setOf(entries []acl.Entry) *acl.Set {
	set := acl.NewSet()
	for _, e := range entries {
		set.Add(e)
	}
	return set
}

func aclTable(entries []acl.Entry) [][]string {
	table := [][]string{{"Principal", "Permission", "Resource"}}
	for _, e := range entries {
		from, resource := "", e.Type.String()+":"+e.Name
		if e.Host != acl.Wildcard {
			from = " from " + e.Host
		}
		if e.Pattern == acl.Prefixed {
			resource += " (prefix)"
		}
		table = append(table, []string{e.Principal + from, e.Permission.String() + " " + e.Operation.String(), resource})
	}
	return table
}

// recentClients returns the clients of the last hour. If some may be missing, it says so in the plan.
func (pl *planner) recentClients(p *plan) (_ []adminapi.KafkaClient, complete bool) {
	got, err := query(pl.source, adminapi.ListClients, adminapi.ClientsRequest{Recent: true})
	if err != nil {
		p.say("The clients are not known: %v.", err)
		return nil, false
	} else if len(got.Silent) > 0 {
		p.say("The clients are not all known: no response from %s.", strings.Join(got.Silent, ", "))
	}
	return slices.Clone(got.Clients), len(got.Silent) == 0
}

// aclChange replaces one set of ACLs with another. Without before, everything was allowed.
type aclChange struct {
	before, after *acl.Set
	// changed are the ACLs that are added or removed, and stored those that exist before.
	changed, stored []acl.Entry
}

// losses names what a client may no longer do. The nodes know which topics a client uses, but not its groups or
// transactional ids. So of those, it names every permission that the changed ACLs take from the client.
func (ch aclChange) losses(c adminapi.KafkaClient) (out []string) {
	host, _ := netip.ParseAddr(c.Host) // without one, only the ACLs for all hosts apply
	client := acl.Client{Principal: c.Principal, Host: host}
	check := func(op acl.Operation, t acl.ResourceType, name, doubt string) {
		if (ch.before == nil || ch.before.Allows(client, op, t, name)) && !ch.after.Allows(client, op, t, name) {
			out = append(out, op.String()+" on "+t.String()+":"+name+doubt)
		}
	}
	for _, t := range c.Topics {
		if t.Writes {
			check(acl.Write, acl.Topic, t.Topic, "")
		}
		if t.Reads {
			check(acl.Read, acl.Topic, t.Topic, "")
		}
		check(acl.Describe, acl.Topic, t.Topic, "")
	}
	for _, e := range ch.changed {
		if e.Type == acl.Topic {
			continue
		}
		for _, name := range ch.namesUnder(e, c.Principal) {
			for _, op := range e.Type.Operations() {
				check(op, e.Type, name, " (if it needs that)")
			}
		}
	}
	return slices.Compact(out)
}

// namesUnder returns the name of a changed ACL. If that denies a prefix or all names, it adds the names that the stored
// ACLs of a principal have.
func (ch aclChange) namesUnder(changed acl.Entry, principal string) []string {
	names := []string{changed.Name}
	if changed.Permission != acl.Deny || changed.Pattern != acl.Prefixed && changed.Name != acl.Wildcard {
		return names
	}
	for _, e := range ch.stored {
		if e.Type == changed.Type && (e.Principal == principal || e.Principal == acl.Everyone) {
			names = append(names, e.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// sayLosses names the recent clients that a change refuses, and reports whether it has found one.
func (pl *planner) sayLosses(p *plan, ch aclChange, enforced bool) bool {
	const shown = 10
	clients, complete := pl.recentClients(p)
	var lines []string
	for _, c := range clients {
		if losses := ch.losses(c); len(losses) > 0 {
			lines = append(lines, "Client "+c.ClientID+" ("+c.Principal+" on "+c.Host+") loses "+phrase.SomeOf(losses))
		}
	}
	switch who := phrase.Counted(len(lines), "client"); {
	case len(lines) > 0 && enforced:
		p.say("The nodes will refuse requests of %s of the last hour. Super users are exempt.", who)
	case len(lines) > 0:
		p.say("Once ACLs are enforced, this affects %s of the last hour. Super users are exempt.", who)
	case complete:
		p.say("No client of the last hour loses access to a topic that it has written or read.")
	}
	if p.quote(lines[:min(len(lines), shown)]...); len(lines) > shown {
		p.say("The list leaves out %s.", phrase.Counted(len(lines)-shown, "client"))
	}
	return len(lines) > 0
}
