package display

import (
	"fmt"
	"net/netip"

	"github.com/vtop-log/vtop/acl"
)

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
