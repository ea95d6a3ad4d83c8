// Package access has the rules by which vtopctl and the console change users and ACLs. It makes no calls.
//
// Its messages name the flags of vtopctl. The console replaces them with the labels of its fields.
package access

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/internal/base/input"
)

// Selection describes ACLs: every combination of a client, a resource and an operation.
type Selection struct {
	// Allowed, Denied and Either are principals.
	Allowed, Denied, Either          []string
	AllowHosts, DenyHosts            []string
	Operations                       []string
	Topics, Groups, TransactionalIDs []string
	Cluster                          bool
	// Pattern applies to a selection without a resource only if PatternIsChosen.
	Pattern         string
	PatternIsChosen bool
	// Producer and Consumer choose the operations of such a client.
	Producer, Consumer bool
	// Verbatim takes names exactly as they are given.
	Verbatim bool
}

// OperationNames lists the operations that an ACL can have.
func OperationNames() (names []string) {
	for op := acl.All; op <= acl.TwoPhaseCommit; op++ {
		names = append(names, op.String())
	}
	return names
}

// principalOf adds the prefix to a user's name.
func principalOf(name string) string {
	if strings.Contains(name, ":") {
		return name
	}
	return acl.UserPrefix + name
}

// orAny returns pointers to the values, or one nil if there are no values.
func orAny(values []string) (out []*string) {
	for _, v := range values {
		out = append(out, &v)
	}
	if out == nil {
		return []*string{nil}
	}
	return out
}

// clients returns filters with only a principal, a host and a permission.
func (s *Selection) clients() (out []acl.Filter) {
	add := func(permission acl.Permission, principals, hosts []string) {
		if len(principals)+len(hosts) == 0 {
			return
		}
		for _, principal := range orAny(principals) {
			for _, host := range orAny(hosts) {
				out = append(out, acl.Filter{Permission: permission, Principal: principal, Host: host})
			}
		}
	}
	add(acl.Allow, s.Allowed, s.AllowHosts)
	add(acl.Deny, s.Denied, s.DenyHosts)
	add(acl.AnyPermission, s.Either, nil)
	if out == nil {
		return []acl.Filter{{Permission: acl.AnyPermission}}
	}
	return out
}

// resources returns filters with only a type and a name.
func (s *Selection) resources() (out []acl.Filter) {
	add := func(t acl.ResourceType, names ...string) {
		for _, name := range names {
			out = append(out, acl.Filter{Type: t, Name: &name})
		}
	}
	add(acl.Topic, s.Topics...)
	add(acl.Group, s.Groups...)
	add(acl.TransactionalID, s.TransactionalIDs...)
	if s.Cluster {
		add(acl.Cluster, acl.ClusterName)
	}
	if out == nil {
		return []acl.Filter{{Type: acl.AnyResource}}
	}
	return out
}

// The operations of --producer and --consumer, as in kafka-acls.
var (
	producerOperations = map[acl.ResourceType][]acl.Operation{
		acl.Topic: {acl.Write, acl.Describe, acl.Create}, acl.TransactionalID: {acl.Write, acl.Describe}}
	consumerOperations = map[acl.ResourceType][]acl.Operation{acl.Topic: {acl.Read, acl.Describe}, acl.Group: {acl.Read}}
)

func (s *Selection) operationsOn(t acl.ResourceType) (ops []acl.Operation, _ error) {
	for _, name := range s.Operations {
		op, err := acl.ParseOperation(name)
		if err != nil {
			return nil, fmt.Errorf("--operation: %w", err)
		}
		ops = append(ops, op)
	}
	if s.Producer {
		ops = append(ops, producerOperations[t]...)
	}
	if s.Consumer {
		ops = append(ops, consumerOperations[t]...)
	}
	switch {
	case len(ops) > 0:
		return slices.Compact(slices.Sorted(slices.Values(ops))), nil
	case s.Producer || s.Consumer:
		return nil, fmt.Errorf("--producer applies to --topic and --transactional-id, and --consumer to --topic and "+
			"--group: use --operation for a resource of type %s", t)
	}
	return []acl.Operation{acl.AnyOperation}, nil
}

// check refuses flags that contradict each other.
func (s *Selection) check() error {
	switch role := s.Producer || s.Consumer; {
	case role && len(s.Operations) > 0:
		return errors.New("--producer and --consumer choose the operations: omit --operation")
	case role && len(s.Topics) == 0:
		return errors.New("--producer and --consumer need --topic")
	case s.Consumer && len(s.Groups) == 0:
		return errors.New("--consumer needs --group")
	}
	return nil
}

// IsNarrow reports whether a valid selection names its principals and its resources, so that it can match no others.
func (s *Selection) IsNarrow() bool {
	filters, _ := s.Filters()
	return !slices.ContainsFunc(filters, func(f acl.Filter) bool {
		return f.Principal == nil || f.Name == nil || f.Pattern != acl.Literal && f.Pattern != acl.Prefixed
	})
}

// Filters returns all combinations that are selected. A field that is not set matches everything.
func (s *Selection) Filters() (out []acl.Filter, _ error) {
	if err := s.check(); err != nil {
		return nil, err
	}
	pattern, err := acl.ParsePattern(cmp.Or(input.Clean(s.Pattern), acl.Literal.String()))
	if err != nil {
		return nil, fmt.Errorf("--resource-pattern-type: %w", err)
	}
	for _, resource := range s.resources() {
		ops, err := s.operationsOn(resource.Type)
		if err != nil {
			return nil, err
		}
		for _, f := range s.clients() {
			f.Type, f.Name, f.Pattern = resource.Type, resource.Name, pattern
			if f.Name == nil && !s.PatternIsChosen {
				f.Pattern = acl.AnyPattern
			}
			for _, f.Operation = range ops {
				out = append(out, f)
			}
		}
	}
	return out, nil
}

// Entries returns the ACLs that the selection describes completely.
func (s *Selection) Entries() (out []acl.Entry, _ error) {
	s.cleanNames(nil)
	filters, err := s.Filters()
	if err != nil {
		return nil, err
	}
	for _, f := range filters {
		if err := whyNotAnEntry(f); err != nil {
			return nil, err
		}
		e := acl.Entry{Type: f.Type, Pattern: f.Pattern, Name: *f.Name, Principal: *f.Principal,
			Host: *cmp.Or(f.Host, new(acl.Wildcard)), Operation: f.Operation, Permission: f.Permission}
		if e.Type == acl.Cluster {
			e.Pattern = acl.Literal
		}
		if err := e.Check(); err != nil {
			return nil, err
		}
		out = append(out, e)
	}
	return out, nil
}

// whyNotAnEntry refuses a filter that is incomplete, or whose ACL would never apply to a request.
func whyNotAnEntry(f acl.Filter) error {
	switch {
	case f.Principal == nil:
		return errors.New("no principal: add --allow-principal, which --allow-host needs, or --deny-principal, which " +
			"--deny-host needs")
	case f.Name == nil:
		return errors.New("no resource: add --topic, --group, --transactional-id or --cluster")
	case f.Operation == acl.AnyOperation:
		return errors.New("no operation: add --operation, --producer or --consumer")
	case f.Operation != acl.All && !slices.Contains(f.Type.Operations(), f.Operation):
		return fmt.Errorf("a resource of type %s has no operation %s: want All or one of %v", f.Type, f.Operation,
			f.Type.Operations())
	case f.Pattern == acl.Prefixed && strings.HasSuffix(*f.Name, acl.Wildcard):
		return fmt.Errorf("a prefix is compared literally, so %q would match only names with a star: omit the star", *f.Name)
	case f.Type == acl.Topic && *f.Name != acl.Wildcard && strings.Contains(*f.Name, acl.Wildcard):
		return fmt.Errorf("topic %q would match no topic: use '*' alone, or a prefix with --resource-pattern-type prefixed",
			*f.Name)
	}
	return nil
}

// Matching returns the stored ACLs that are selected.
func (s *Selection) Matching(stored []acl.Entry) ([]acl.Entry, error) {
	s.cleanNames(stored)
	filters, err := s.Filters()
	return slices.DeleteFunc(slices.Clone(stored), func(e acl.Entry) bool {
		return !slices.ContainsFunc(filters, func(f acl.Filter) bool { return f.Matches(e) })
	}), err
}

// Only returns the selection that matches one ACL and no other.
func Only(e acl.Entry) Selection {
	s := Selection{Operations: []string{e.Operation.String()}, Pattern: e.Pattern.String(), Cluster: e.Type == acl.Cluster}
	if e.Permission == acl.Deny {
		s.Denied, s.DenyHosts = []string{e.Principal}, []string{e.Host}
	} else {
		s.Allowed, s.AllowHosts = []string{e.Principal}, []string{e.Host}
	}
	switch e.Type {
	case acl.Topic:
		s.Topics = []string{e.Name}
	case acl.Group:
		s.Groups = []string{e.Name}
	case acl.TransactionalID:
		s.TransactionalIDs = []string{e.Name}
	}
	return s
}
