package console

import (
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/transport/adminapi"
)

type accessPage struct {
	list[adminapi.ACL]
	Status  *adminapi.Refusals
	Refused list[adminapi.Refusal]
}

func showAccess(s *source, r *http.Request) (p accessPage, err error) {
	if p.Status, err = query(s, adminapi.ListRefusals, adminapi.None{}); err != nil {
		return p, err
	}
	acls, err := query(s, adminapi.ListACLs, adminapi.None{})
	p.list = searched(r, acls, pageSize, func(a adminapi.ACL) string {
		return strings.Join([]string{a.Principal, a.Permission, a.Operation, a.ResourceType + ":" + a.Name, a.Host}, " ")
	})
	p.Refused = searchedAt(r, "refused", p.Status.Refusals, 20, func(f adminapi.Refusal) string {
		return strings.Join([]string{f.Principal, f.Address, f.Operation, f.ResourceType + ":" + f.Name}, " ")
	})
	return p, err
}

func showUsers(s *source, r *http.Request) (list[adminapi.User], error) {
	users, err := query(s, adminapi.ListUsers, adminapi.None{})
	return searched(r, users, pageSize, func(u adminapi.User) string { return u.Name }), err
}

type checkPage struct {
	Form      url.Values
	Types     []acl.ResourceType
	Mode      string
	Problem   *adminapi.Error
	Decisions []decision
}

// decision has the ACLs that allow or deny the operation.
type decision struct {
	display.Decision
	Rules []acl.Entry
}

// check decides all operations of a user on a resource, as vtopctl acl check does.
func showCheck(s *source, r *http.Request) (checkPage, error) {
	p := checkPage{Form: r.URL.Query(), Types: []acl.ResourceType{acl.Topic, acl.Group, acl.TransactionalID, acl.Cluster}}
	if !p.Form.Has("type") {
		return p, nil
	}
	request, host, err := parseCheck(p.Form)
	if p.Problem = problemOf(err); err != nil {
		return p, nil
	}
	mode, err := query(s, adminapi.GetACLStatus, adminapi.None{})
	if err != nil {
		return p, err
	}
	acls, err := query(s, adminapi.ListACLs, adminapi.None{})
	if err != nil {
		return p, err
	}
	entries, err := adminapi.Entries(acls)
	p.Mode, p.Decisions = mode.Mode, decide(entries, request, host)
	return p, err
}

func parseCheck(form url.Values) (request acl.Entry, host netip.Addr, err error) {
	request = acl.Entry{Principal: input.Principal(form.Get("user")), Name: input.Clean(form.Get("name")),
		Host: acl.Wildcard, Operation: acl.All, Permission: acl.Allow, Pattern: acl.Literal}
	if request.Type, err = acl.ParseResourceType(form.Get("type")); err != nil {
		return request, host, err
	}
	if request.Type == acl.Cluster {
		request.Name = acl.ClusterName
	}
	if host.UnmarshalText([]byte(input.Clean(form.Get("host")))) != nil {
		return request, host, invalid("host %q: want an IP address, such as 10.0.0.7", form.Get("host"))
	}
	return request, host, request.Check()
}

// decide finds the rules by asking each ACL alone, so that only package acl knows when one applies.
func decide(entries []acl.Entry, request acl.Entry, host netip.Addr) (out []decision) {
	all, _ := display.DecideAll(entries, []acl.Entry{request}, host) // the error repeats the decisions
	for _, d := range all {
		out = append(out, decision{Decision: d})
	}
	client := acl.Client{Principal: request.Principal, Host: host}
	for _, e := range entries {
		alone := acl.NewSet()
		alone.Add(e)
		for i, op := range request.Type.Operations() {
			if allows, denies := alone.Decide(client, op, request.Type, request.Name); denies || allows && out[i].Allowed {
				out[i].Rules = append(out[i].Rules, e)
			}
		}
	}
	return out
}

type auditPage struct {
	searchPage
	Exists bool
}

func (rp recordPages) audit(s *source, r *http.Request) (p auditPage, _ error) {
	topics, err := query(s, adminapi.ListTopics, adminapi.None{})
	p.Exists = slices.ContainsFunc(topics, func(t adminapi.Topic) bool { return t.Name == audit.Topic })
	params := r.URL.Query()
	params.Set("topic", audit.Topic)
	params.Set("view", "audit")
	p.searchPage = rp.newSearchPage(s, params)
	return p, err
}
