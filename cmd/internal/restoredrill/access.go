package restoredrill

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/archive"
	"github.com/vtop-log/vtop/internal/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// access is what a cluster allows its clients.
type access struct {
	mode   string
	users  []string
	acls   []adminapi.ACL
	quotas []adminapi.Quota
}

// accessOf returns what a restore of the point must produce. It restores users only with the key of their credentials.
func accessOf(p *archive.Point, hasKey bool) access {
	a := access{mode: p.ACLMode.String(), acls: adminapi.ACLsOf(p.ACLs)}
	if hasKey && len(p.Credentials) > 0 {
		a.users = p.Users
	}
	part := func(n fsm.QuotaName) (*string, bool) {
		if n.Match == fsm.QuotaExact {
			return &n.Name, false
		}
		return nil, n.Match == fsm.QuotaDefault
	}
	for _, q := range p.Quotas {
		out := adminapi.Quota{Produce: &q.Produce, Consume: &q.Fetch}
		out.User, out.DefaultUser = part(q.Entity.User)
		out.ClientID, out.DefaultClientID = part(q.Entity.Client)
		a.quotas = append(a.quotas, out)
	}
	return a
}

func askAccess(ctx context.Context, admin *adminapi.Client) (a access, _ error) {
	status, noStatus := call(ctx, admin, adminapi.GetACLStatus, adminapi.None{})
	users, noUsers := call(ctx, admin, adminapi.ListUsers, adminapi.None{})
	acls, noACLs := call(ctx, admin, adminapi.ListACLs, adminapi.None{})
	quotas, noQuotas := call(ctx, admin, adminapi.ListQuotas, adminapi.None{})
	if err := errors.Join(noStatus, noUsers, noACLs, noQuotas); err != nil {
		return a, err
	}
	a = access{mode: status.Mode, acls: acls, quotas: quotas}
	for _, u := range users {
		a.users = append(a.users, u.Name)
	}
	return a, nil
}

// entries describes each entry completely. The result is sorted.
func (a access) entries() []string {
	name := func(exact *string, isDefault bool) string {
		if exact != nil {
			return fmt.Sprintf("%q", plain.Valid(*exact))
		}
		return map[bool]string{true: "default", false: "any"}[isDefault]
	}
	rate := func(r *int64) int64 {
		if r == nil {
			return 0
		}
		return *r
	}
	out := []string{"the ACL mode " + a.mode}
	for _, user := range a.users {
		out = append(out, "the user "+name(&user, false))
	}
	for _, e := range a.acls {
		out = append(out, plain.Valid(fmt.Sprintf("the ACL %+v", e)))
	}
	for _, q := range a.quotas {
		out = append(out, fmt.Sprintf("the quota of user %s and client id %s (produce %d, consume %d)",
			name(q.User, q.DefaultUser), name(q.ClientID, q.DefaultClientID), rate(q.Produce), rate(q.Consume)))
	}
	slices.Sort(out)
	return out
}

func (c *comparison) compareAccess(point, restored access) {
	want, got := point.entries(), restored.entries()
	for _, entry := range want {
		_, found := slices.BinarySearch(got, entry)
		note(&c.access, found, "%s is missing", entry)
	}
	for _, entry := range got {
		if _, found := slices.BinarySearch(want, entry); !found {
			note(&c.access, false, "%s is not in the point", entry)
		}
	}
}

// usersNote says why a restore of the point has no users, if the cluster had any.
func usersNote(p *archive.Point, hasKey bool) string {
	switch {
	case len(p.Users) == 0:
	case len(p.Credentials) == 0:
		return "the backup lacks the users, because the cluster has no --backup-key-file"
	case !hasKey:
		return "the users were not restored: give --backup-key-file to test them and the key"
	}
	return ""
}
