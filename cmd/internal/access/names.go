package access

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/internal/base/input"
)

// An ACL with a mistyped name matches nothing, and if it denies, nobody notices. So names are cleaned, impossible ones
// are refused, and doubtful ones are compared with what the cluster has.

// cleanNames removes the blanks around all names. A name that one of the stored ACLs has stays as it is, so that every
// ACL can be listed and removed.
func (s *Selection) cleanNames(stored []acl.Entry) {
	exact := map[string]bool{}
	for _, e := range stored {
		exact[e.Name], exact[e.Principal] = true, true
	}
	clean := func(names []string, typed, cleaned func(string) string) {
		for i, name := range names {
			if names[i] = typed(name); !s.Verbatim && !exact[names[i]] {
				names[i] = cleaned(name)
			}
		}
	}
	for _, principals := range [][]string{s.Allowed, s.Denied, s.Either} {
		clean(principals, principalOf, input.Principal)
	}
	for _, resources := range [][]string{s.Topics, s.Groups, s.TransactionalIDs} {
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

// CheckNames looks at the names of new ACLs. It refuses a doubtful name in an ACL that denies, and returns warnings
// for the others and for names that the cluster does not have. It calls isGroup only for a doubtful name.
func (s *Selection) CheckNames(entries []acl.Entry, isUser, isGroup func(string) bool) (warnings []string, _ error) {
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
				hasGroup[e.Name] = isGroup(e.Name)
			}
			if e.Type != acl.Group || !hasGroup[e.Name] {
				doubt = fmt.Sprintf("%s %q %s", e.Type, e.Name, why)
			}
		}
		switch {
		case doubt == "" || s.Verbatim:
		case e.Permission == acl.Deny:
			return nil, fmt.Errorf("%s; if this is the exact name, add --verbatim", doubt)
		default:
			warnings = append(warnings, doubt)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(warnings))), nil
}
