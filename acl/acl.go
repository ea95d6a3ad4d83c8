// Package acl has Kafka's access control lists as values and pure functions: an Entry allows or denies one operation, a
// Filter selects entries, and a Set decides requests.
//
// The rules are those of Kafka's StandardAuthorizer. A request is allowed if an entry allows it and no entry denies it.
// The numbers of all constants are those of the Kafka protocol.
package acl

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// ResourceType is the kind of thing that an entry protects.
type ResourceType int8

// The resource types. AnyResource is valid only in a Filter. vtop stores entries for delegation tokens and users, so
// that ACLs can be imported from Kafka, but no request needs them.
const (
	AnyResource ResourceType = iota + 1
	Topic
	Group
	Cluster
	TransactionalID
	DelegationToken
	User
)

// Pattern says how an entry's name is compared with a resource's name.
type Pattern int8

// The patterns. AnyPattern and Match are valid only in a Filter, where Match selects all entries that apply to a name.
const (
	AnyPattern Pattern = iota + 1
	Match
	Literal
	Prefixed
)

// Operation is what a client does with a resource.
type Operation int8

// The operations. AnyOperation is valid only in a Filter. An entry with All applies to every operation.
const (
	AnyOperation Operation = iota + 1
	All
	Read
	Write
	Create
	Delete
	Alter
	Describe
	ClusterAction
	DescribeConfigs
	AlterConfigs
	IdempotentWrite
	CreateTokens
	DescribeTokens
	TwoPhaseCommit
)

// Administers reports whether the operation creates, changes or deletes a resource.
func (o Operation) Administers() bool {
	return o == Create || o == Delete || o == Alter || o == AlterConfigs
}

// Permission says whether an entry allows or denies.
type Permission int8

// The permissions. AnyPermission is valid only in a Filter.
const (
	AnyPermission Permission = iota + 1
	Deny
	Allow
)

const (
	// Wildcard is the literal name of all resources, and the host of all clients.
	Wildcard = "*"
	// ClusterName is the name of the only resource of type Cluster.
	ClusterName = "kafka-cluster"
	// UserPrefix begins the principal of every client.
	UserPrefix = "User:"
	// Everyone is the principal that matches all clients, including anonymous ones.
	Everyone = UserPrefix + Wildcard
	// Anonymous is the principal of a client that has not authenticated.
	Anonymous = UserPrefix + "ANONYMOUS"
	// MaxText is the maximum length of a name or a principal in bytes.
	MaxText = 1024
)

// Entry is one ACL: it allows or denies a principal on a host one operation on the resources that match a name.
type Entry struct {
	Type       ResourceType `cbor:"1,keyasint,omitempty"`
	Pattern    Pattern      `cbor:"2,keyasint,omitempty"`
	Name       string       `cbor:"3,keyasint,omitempty"`
	Principal  string       `cbor:"4,keyasint,omitempty"`
	Host       string       `cbor:"5,keyasint,omitempty"`
	Operation  Operation    `cbor:"6,keyasint,omitempty"`
	Permission Permission   `cbor:"7,keyasint,omitempty"`
}

// ErrInvalid means that an entry or a filter is malformed.
var ErrInvalid = errors.New("invalid ACL")

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrInvalid, fmt.Sprintf(format, args...))
}

// Check returns ErrInvalid unless the entry may be stored. Unlike Kafka, it refuses a host name, and a principal that
// is not a user. No client has either, so an entry that denies one would silently deny nothing.
func (e Entry) Check() error {
	name, isUser := strings.CutPrefix(e.Principal, UserPrefix)
	switch {
	case e.Type < Topic || e.Type > User:
		return invalid("resource type %s: want %s", e.Type, list(resourceNames[Topic:]))
	case e.Pattern != Literal && e.Pattern != Prefixed:
		return invalid("pattern type %s: want %s or %s", e.Pattern, Literal, Prefixed)
	case e.Operation < All || e.Operation > TwoPhaseCommit:
		return invalid("operation %s: want %s", e.Operation, list(operationNames[All:]))
	case e.Permission != Allow && e.Permission != Deny:
		return invalid("permission %s: want %s or %s", e.Permission, Allow, Deny)
	case !isText(e.Name):
		return invalid("resource name %.60q: want 1 to %d bytes of UTF-8", e.Name, MaxText)
	case e.Type == Cluster && e.Name != ClusterName:
		return invalid("cluster name %.60q: want %s", e.Name, ClusterName)
	case !isUser || name == "" || !isText(e.Principal):
		return invalid("principal %.60q: want %sNAME, in at most %d bytes of UTF-8", e.Principal, UserPrefix, MaxText)
	}
	if !e.hasValidHost() {
		return invalid("host %.60q: want an IP address, a subnet such as 10.0.0.0/8, or %s", e.Host, Wildcard)
	}
	return nil
}

func isText(s string) bool { return s != "" && len(s) <= MaxText && utf8.ValidString(s) }

// String describes the entry, for example "Allow User:alice from * to Read Topic:orders (Literal)".
func (e Entry) String() string {
	return fmt.Sprintf("%s %s from %s to %s %s:%s (%s)", e.Permission, e.Principal, e.Host, e.Operation, e.Type, e.Name,
		e.Pattern)
}

// compare orders the entries so that those of one principal and resource are adjacent.
func (e Entry) compare(o Entry) int {
	if c := e.compareResource(o); c != 0 {
		return c
	}
	return cmp.Or(strings.Compare(e.Host, o.Host), cmp.Compare(e.Operation, o.Operation),
		cmp.Compare(e.Permission, o.Permission))
}

func (e Entry) compareResource(o Entry) int {
	if c := strings.Compare(e.Principal, o.Principal); c != 0 {
		return c
	}
	return cmp.Or(cmp.Compare(e.Type, o.Type), cmp.Compare(e.Pattern, o.Pattern), strings.Compare(e.Name, o.Name))
}

// coversName reports whether the entry applies to the resource with that name.
func (e Entry) coversName(name string) bool {
	if e.Pattern == Prefixed {
		return strings.HasPrefix(name, e.Name)
	}
	return e.Name == name || e.Name == Wildcard
}

// coversOperation reports whether the entry applies to op. Allowing a client to use or change something also allows it
// to describe it. Denying implies nothing.
func (e Entry) coversOperation(op Operation) bool {
	switch {
	case e.Operation == op, e.Operation == All:
		return true
	case e.Permission == Allow && op == Describe:
		return slices.Contains([]Operation{Read, Write, Delete, Alter}, e.Operation)
	case e.Permission == Allow && op == DescribeConfigs:
		return e.Operation == AlterConfigs
	}
	return false
}

// Filter selects entries. A nil text and the constants that begin with "Any" match everything.
type Filter struct {
	Type                  ResourceType
	Pattern               Pattern
	Name, Principal, Host *string
	Operation             Operation
	Permission            Permission
}

// Check returns ErrInvalid if the filter has an unknown constant.
func (f Filter) Check() error {
	switch {
	case f.Type < AnyResource || f.Type > User:
		return invalid("resource type %s: want %s", f.Type, list(resourceNames[AnyResource:]))
	case f.Pattern < AnyPattern || f.Pattern > Prefixed:
		return invalid("pattern type %s: want %s", f.Pattern, list(patternNames[AnyPattern:]))
	case f.Operation < AnyOperation || f.Operation > TwoPhaseCommit:
		return invalid("operation %s: want %s", f.Operation, list(operationNames[AnyOperation:]))
	case f.Permission < AnyPermission || f.Permission > Allow:
		return invalid("permission %s: want %s", f.Permission, list(permissionNames[AnyPermission:]))
	}
	return nil
}

// Matches reports whether the filter selects the entry.
func (f Filter) Matches(e Entry) bool {
	is := func(want *string, got string) bool { return want == nil || *want == got }
	name := is(f.Name, e.Name) && (f.Pattern == AnyPattern || f.Pattern == e.Pattern)
	if f.Pattern == Match {
		name = f.Name == nil || e.coversName(*f.Name)
	}
	return name && is(f.Principal, e.Principal) && is(f.Host, e.Host) &&
		(f.Type == AnyResource || f.Type == e.Type) &&
		(f.Operation == AnyOperation || f.Operation == e.Operation) &&
		(f.Permission == AnyPermission || f.Permission == e.Permission)
}

// Mode says what a cluster does with its ACLs.
type Mode int8

// With Off, every client has full access. DryRun also allows everything, but reports the requests that Enforce would
// refuse.
const (
	Off Mode = iota
	DryRun
	Enforce
)
