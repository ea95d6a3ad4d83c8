package fsm

import (
	"reflect"
	"slices"

	"github.com/vtop-log/vtop/credential"
)

// AlterUsers sets and deletes the credentials of users.
//
//	op            36, since level 1
//	proposed by   any node for a client or an operator
//	precondition  per item: MustBeNew, MustExist
//	effect        per item: a user exists as long as it has a credential. Its ACLs and quotas are not changed
//	refused       per item: CodeLimit (MaxUsers), CodeConflict (precondition)
//	a repeat      changes nothing. It is refused with CodeConflict if the first one broke a precondition, for example by
//	              deleting a user that must exist
type AlterUsers struct {
	Items []UserChange `cbor:"1,keyasint,omitempty"`
}

// UserChange is one item of AlterUsers. Delete is applied before Set.
type UserChange struct {
	Name   string                  `cbor:"1,keyasint,omitempty"`
	Delete []credential.Mechanism  `cbor:"2,keyasint,omitempty"`
	Set    []credential.Credential `cbor:"3,keyasint,omitempty"`
	// MustBeNew refuses the change if the user exists with other credentials than Set. MustExist refuses it if the user
	// does not exist, so that a new password cannot bring back a deleted user.
	MustBeNew bool `cbor:"4,keyasint,omitempty"`
	MustExist bool `cbor:"5,keyasint,omitempty"`
}

func (c *AlterUsers) check(s *shape) {
	s.items(len(c.Items))
	for _, e := range c.Items {
		s.userName(e.Name)
		s.atMost("credentials of one user", max(len(e.Set), len(e.Delete)), len(credential.Mechanisms))
		if s.bad != nil {
			return
		}
		s.credentials(e.Set)
		for _, m := range e.Delete {
			s.must(slices.Contains(credential.Mechanisms, m), "unknown %s", m)
		}
	}
}

func (c *AlterUsers) repeatable() bool {
	if len(c.Items) == 1 && len(c.Items[0].Set) > 0 {
		return true // the user then exists with these credentials, which meets either precondition
	}
	return !slices.ContainsFunc(c.Items, func(e UserChange) bool { return e.MustBeNew || e.MustExist })
}

func (c *AlterUsers) apply(d *draft) Outcome {
	a := d.changeAccess()
	return eachItem(c.Items, func(e UserChange) Item { return Item{Refusal: e.apply(a)} })
}

func (e UserChange) apply(a *Access) *Refusal {
	old, had := a.User(e.Name)
	u, given := &User{Name: e.Name}, &User{Credentials: e.Set}
	for _, m := range credential.Mechanisms {
		c, ok := given.Credential(m)
		if !ok && had && !slices.Contains(e.Delete, m) {
			c, ok = old.Credential(m)
		}
		if ok {
			u.Credentials = append(u.Credentials, c)
		}
	}
	switch {
	case e.MustBeNew && had && !reflect.DeepEqual(old.Credentials, u.Credentials):
		return refusef(CodeConflict, "user %q already exists", e.Name)
	case e.MustExist && !had:
		return refusef(CodeConflict, "user %q does not exist", e.Name)
	case len(u.Credentials) == 0:
		a.users.Delete(u)
	case !had && a.users.Len() >= MaxUsers:
		return refusef(CodeLimit, "%d users exist, at most %d: delete some", a.users.Len(), MaxUsers)
	default:
		a.users.Set(u)
	}
	return nil
}
