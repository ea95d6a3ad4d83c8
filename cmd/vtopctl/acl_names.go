package main

import (
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// An ACL with a mistyped name matches nothing, and if it denies, nobody notices. So names are cleaned, impossible ones
// are refused, and doubtful ones are compared with what the cluster has.

// cleanNames removes the blanks around all names. A name that one of the stored ACLs has stays as it is, so that every
// ACL can be listed and removed.
func (a *aclFlags) cleanNames(stored []acl.Entry) {
	exact := map[string]bool{}
	for _, e := range stored {
		exact[e.Name], exact[e.Principal] = true, true
	}
	clean := func(names []string, typed, cleaned func(string) string) {
		for i, name := range names {
			if names[i] = typed(name); !a.verbatim && !exact[names[i]] {
				names[i] = cleaned(name)
			}
		}
	}
	for _, principals := range [][]string{a.allowed, a.denied, a.either} {
		clean(principals, principalOf, input.Principal)
	}
	for _, resources := range [][]string{a.topics, a.groups, a.ids} {
		clean(resources, strings.Clone, input.Clean)
	}
}

var (
	// subject matches the start of a certificate's subject, in which commas and stars are normal.
	subject = regexp.MustCompile(`^/?[A-Za-z0-9.]+ ?=`)
	// oddSubject matches the forms in which OpenSSL and keytool print a subject. A principal has neither.
	oddSubject = regexp.MustCompile(`^/|^\w+ = |[^\\], +\w+ ?=`)
)

// whyDoubtful returns why a name is probably not meant literally, although a client could have it.
func whyDoubtful(name string, principal bool) string {
	switch {
	case principal && subject.MatchString(name):
		if oddSubject.MatchString(name) {
			return "is not a subject in the form CN=alice,O=Example, which has no slashes and no blanks between its parts"
		}
	case strings.ContainsAny(name, ",;"):
		return "is one name, not a list: repeat the flag for each name"
	case name != acl.Wildcard && strings.Contains(name, acl.Wildcard):
		return "is compared literally, because a star is a wildcard only on its own"
	}
	return ""
}

// checkNames looks at the names of new ACLs. It refuses a doubtful name in an ACL that denies, and returns warnings
// for the others and for names that the cluster does not have.
func (a *aclFlags) checkNames(o *options, cmd *cobra.Command, entries []acl.Entry) (warnings []string, _ error) {
	users, err := call(o, cmd, adminapi.ListUsers, adminapi.None{})
	isUser := func(name string) bool {
		return slices.ContainsFunc(users, func(u adminapi.User) bool { return u.Name == name })
	}
	if impossible := adminapi.CheckACLNames(entries, isUser); impossible != nil {
		return nil, impossible
	} else if err != nil {
		return nil, err
	}
	hasGroup := map[string]bool{}
	for _, e := range entries {
		var doubt string
		user := strings.TrimPrefix(e.Principal, acl.UserPrefix)
		if why := whyDoubtful(user, true); why != "" && !isUser(user) {
			doubt = fmt.Sprintf("principal %q %s", e.Principal, why)
		} else if !isUser(user) && !subject.MatchString(user) && e.Principal != acl.Everyone && e.Principal != acl.Anonymous {
			warnings = append(warnings, fmt.Sprintf("user %q not found: its ACLs apply once it is created, or to a "+
				"certificate or token with this name", user))
		}
		if why := whyDoubtful(e.Name, false); why != "" {
			if _, asked := hasGroup[e.Name]; !asked && e.Type == acl.Group {
				hasGroup[e.Name] = o.groupNames(cmd)(e.Name)
			}
			if e.Type != acl.Group || !hasGroup[e.Name] {
				doubt = fmt.Sprintf("%s %q %s", e.Type, e.Name, why)
			}
		}
		switch {
		case doubt == "" || a.verbatim:
		case e.Permission == acl.Deny:
			return nil, usagef("%s; if this is the exact name, add --verbatim", doubt)
		default:
			warnings = append(warnings, doubt)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(warnings))), nil
}

// accessChange is the response to a change of users, ACLs or the ACL mode.
type accessChange interface {
	*adminapi.UserDetail | *adminapi.ACLChange | *adminapi.ACLStatus
}

// changeAccess is show with a warning about the nodes that have not confirmed the change. The command still succeeds,
// because the change is committed.
func changeAccess[Req any, Resp accessChange](o *options, cmd *cobra.Command, route adminapi.Route[Req, Resp], req Req,
	draw func(io.Writer, Resp)) error {
	return showAndCheck(o, cmd, route, req, draw, func(resp Resp) error {
		var u *adminapi.Unconfirmed
		switch v := any(resp).(type) {
		case *adminapi.UserDetail:
			u = v.Unconfirmed
		case *adminapi.ACLChange:
			u = v.Unconfirmed
		case *adminapi.ACLStatus:
			u = v.Unconfirmed
		}
		if u != nil {
			warnf(cmd, "the change is stored, but %s %s not confirmed it. A node that is slow or cut off may use the old "+
				"users and ACLs for up to %s; a stopped node applies the change before it serves. See vtopctl status",
				english.WordSeries(u.Nodes, "and"), english.PluralWord(len(u.Nodes), "has", "have"), milliseconds(u.LeaseMS))
		}
		return nil
	})
}
