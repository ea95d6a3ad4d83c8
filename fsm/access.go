package fsm

import (
	"fmt"
	"iter"
	"slices"
	"sync"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/credential"
)

// Limits of users and ACLs (I13).
const (
	MaxUsers = 10_000
	MaxACLs  = 100_000
)

// Access has the users and ACLs of a State. It is immutable, and states share it until a command changes it. So a
// decision that is based on an Access stays valid as long as State.Access returns the same pointer.
type Access struct {
	mode  acl.Mode
	users tree[*User]
	acls  *acl.Set
	// cloneMu has the same purpose as State.forkMu.
	cloneMu sync.Mutex
}

// User is a name with which Kafka clients can log in by password. Its principal is acl.UserPrefix plus the name.
type User struct {
	Name string `cbor:"1,keyasint,omitempty"`
	// Credentials is sorted by mechanism. It has at least one entry, and at most one for each mechanism.
	Credentials []credential.Credential `cbor:"2,keyasint,omitempty"`
}

// Credential finds the user's credential for a mechanism.
func (u *User) Credential(m credential.Mechanism) (credential.Credential, bool) {
	i := slices.IndexFunc(u.Credentials, func(c credential.Credential) bool { return c.Mechanism == m })
	if i < 0 {
		return credential.Credential{}, false
	}
	return u.Credentials[i], true
}

const recordUser, recordACL = 15, 16

var accessDomain = domain{
	create: func(s *State) { s.access = newAccess() },
	fork:   func(from, to *State) { to.access = from.access }, // changeAccess copies it
	check:  func(s *State) error { return s.access.check() },
	records: []recordKind{
		treeRecords(recordUser, func(s *State) tree[*User] { return s.access.users },
			func(u *User) string { return fmt.Sprintf("user %q", u.Name) }),
		newRecordKind(recordACL, func(s *State) iter.Seq[*acl.Entry] { return pointers(s.access.acls.All()) },
			func(s *State, e *acl.Entry) error { return s.access.loadACL(e) }),
	},
}

func newAccess() *Access {
	return &Access{users: newTree(func(a, b *User) bool { return a.Name < b.Name }), acls: acl.NewSet()}
}

// Access returns the users and ACLs.
func (s *State) Access() *Access { return s.access }

// Mode says whether the ACLs are enforced.
func (a *Access) Mode() acl.Mode { return a.mode }

// ACLs returns the ACLs. The caller must not change or clone them.
func (a *Access) ACLs() *acl.Set { return a.acls }

// User finds a user.
func (a *Access) User(name string) (*User, bool) { return a.users.Get(&User{Name: name}) }

// Users iterates over the users by name.
func (a *Access) Users() iter.Seq[*User] { return all(a.users) }

// changeAccess replaces the state's Access with a copy, and returns that copy.
func (d *draft) changeAccess() *Access {
	a := d.s.access
	a.cloneMu.Lock()
	defer a.cloneMu.Unlock()
	d.s.access = &Access{mode: a.mode, users: a.users.Copy(), acls: a.acls.Clone()}
	return d.s.access
}

func (a *Access) loadACL(e *acl.Entry) error {
	if !a.acls.Add(*e) {
		return fmt.Errorf("duplicate ACL: %s", e)
	}
	return nil
}

func (a *Access) check() error {
	var form shape
	form.aclMode(a.mode)
	form.atMost("users", a.users.Len(), MaxUsers)
	form.atMost("ACLs", a.acls.Len(), MaxACLs)
	for u := range a.Users() {
		form.userName(u.Name)
		form.credentials(u.Credentials)
		form.must(len(u.Credentials) > 0, "user %q has no credential", u.Name)
	}
	for e := range a.acls.All() {
		form.valid(e.Check())
	}
	return form.err()
}

func (s *shape) valid(err error) {
	if err != nil {
		s.must(false, "%v", err)
	}
}

func (s *shape) aclMode(m acl.Mode) {
	s.must(m >= acl.Off && m <= acl.Enforce, "ACL mode %s: want %s, %s or %s", m, acl.Off, acl.DryRun, acl.Enforce)
}

func (s *shape) userName(name string) {
	s.name("user name", name)
	principal := acl.UserPrefix + name
	s.must(principal != acl.Everyone && principal != acl.Anonymous, "user name %q is reserved: choose another", name)
}

func (s *shape) credentials(list []credential.Credential) {
	for i, c := range list {
		s.valid(c.Check())
		s.must(!slices.ContainsFunc(list[:i], func(o credential.Credential) bool { return o.Mechanism == c.Mechanism }),
			"%s is listed twice", c.Mechanism)
	}
}
