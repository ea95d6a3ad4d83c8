package acl

import (
	"iter"
	"net/netip"
	"strings"

	"github.com/tidwall/btree"
)

// Set is a set of entries. Any number of goroutines may read it as long as none changes it. To change a shared Set,
// change a Clone.
type Set struct {
	tree *btree.BTreeG[Entry]
}

// NewSet returns an empty set.
func NewSet() *Set {
	less := func(a, b Entry) bool { return a.compare(b) < 0 }
	return &Set{btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})}
}

// Clone returns a copy in constant time. It may run concurrently with readers, but not with another Clone.
func (s *Set) Clone() *Set { return &Set{s.tree.Copy()} }

// Add adds an entry that has passed Check, and reports whether it is new.
func (s *Set) Add(e Entry) bool {
	_, existed := s.tree.Set(e)
	return !existed
}

// Remove removes an entry if it exists.
func (s *Set) Remove(e Entry) { s.tree.Delete(e) }

// Has reports whether the entry exists.
func (s *Set) Has(e Entry) bool {
	_, ok := s.tree.Get(e)
	return ok
}

// Len is the number of entries.
func (s *Set) Len() int { return s.tree.Len() }

// All iterates over the entries by principal, then by resource.
func (s *Set) All() iter.Seq[Entry] { return s.tree.Scan }

// Matching returns the entries that the filter selects, in the order of All.
func (s *Set) Matching(f Filter) (out []Entry) {
	for e := range s.All() {
		if f.Matches(e) {
			out = append(out, e)
		}
	}
	return out
}

// Client is the sender of a request.
type Client struct {
	Principal string
	Host      netip.Addr
}

// Allows reports whether an entry allows the operation on a resource, and no entry denies it. Its cost grows with the
// logarithm of the size of the set.
func (s *Set) Allows(c Client, op Operation, t ResourceType, name string) bool {
	allowed, denied := s.Decide(c, op, t, name)
	return allowed && !denied
}

// Decide reports whether an entry allows the operation on a resource, and whether an entry denies it.
func (s *Set) Decide(c Client, op Operation, t ResourceType, name string) (allowed, denied bool) {
	visit := func(e Entry) {
		if e.coversOperation(op) && e.coversHost(c.Host) {
			allowed, denied = allowed || e.Permission == Allow, denied || e.Permission == Deny
		}
	}
	for _, principal := range [...]string{c.Principal, Everyone} {
		s.each(Entry{Principal: principal, Type: t, Pattern: Literal, Name: name}, visit)
		s.each(Entry{Principal: principal, Type: t, Pattern: Literal, Name: Wildcard}, visit)
		s.eachPrefix(Entry{Principal: principal, Type: t, Pattern: Prefixed, Name: name}, visit)
	}
	return allowed, denied
}

// AllowsSome reports whether the operation is allowed on at least one resource of a type, which need not exist.
func (s *Set) AllowsSome(c Client, op Operation, t ResourceType) (found bool) {
	for _, principal := range [...]string{c.Principal, Everyone} {
		s.tree.Ascend(Entry{Principal: principal, Type: t}, func(e Entry) bool {
			if found || e.Principal != principal || e.Type != t {
				return false
			}
			name := e.Name
			if e.Pattern == Prefixed {
				name += "\xff" // a name with this prefix that no literal entry denies, because entries are UTF-8
			}
			found = e.Permission == Allow && s.Allows(c, op, t, name)
			return true
		})
	}
	return found
}

// each visits the entries that have the principal and the resource of key.
func (s *Set) each(key Entry, visit func(Entry)) {
	s.tree.Ascend(key, func(e Entry) bool {
		if e.compareResource(key) != 0 {
			return false
		}
		visit(e)
		return true
	})
}

// eachPrefix is like each, for all names that are a prefix of key.Name. It walks backwards from key.Name. When it meets
// a name that is not a prefix, it skips ahead: every remaining prefix also begins the part that this name shares with
// key.Name, so the walk continues from that part.
func (s *Set) eachPrefix(key Entry, visit func(Entry)) {
	key.Host = "\xff" // above every entry with this name
	for key.Name != "" {
		var next string
		s.tree.Descend(key, func(e Entry) bool {
			if e.Principal != key.Principal || e.Type != key.Type || e.Pattern != Prefixed {
				return false
			}
			if strings.HasPrefix(key.Name, e.Name) {
				visit(e)
				return true
			}
			next = commonPrefix(key.Name, e.Name)
			return false
		})
		key.Name = next
	}
}

func commonPrefix(a, b string) string {
	n := 0
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	return a[:n]
}

// Operations lists the operations that exist for a resource type. Responses report which of them a client may use.
func (t ResourceType) Operations() []Operation {
	switch t {
	case Topic:
		return []Operation{Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs}
	case Group:
		return []Operation{Read, Delete, Describe, DescribeConfigs, AlterConfigs}
	case Cluster:
		return []Operation{Create, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite}
	case TransactionalID:
		return []Operation{Write, Describe, TwoPhaseCommit}
	}
	return nil
}
