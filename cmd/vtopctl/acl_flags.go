package main

import (
	"cmp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// aclFlags are the flags that describe ACLs. They select every combination of a client, a resource and an operation.
type aclFlags struct {
	allowed, denied, either []string
	allowHosts, denyHosts   []string
	operations              []string
	topics, groups, ids     []string
	cluster                 bool
	pattern                 string
	producer, consumer      bool
	verbatim                bool
}

// bindRequests adds the flags for resources and operations. Values that may contain a comma are not split.
func (a *aclFlags) bindRequests(cmd *cobra.Command) {
	f := cmd.Flags()
	f.Var(input.WordsFlag(&a.operations), "operation", "operations: "+strings.Join(operationNames(), ", "))
	f.StringSliceVar(&a.topics, "topic", nil, "topics; '*' is the name for all topics")
	f.StringArrayVar(&a.groups, "group", nil, "consumer group, or '*'; may be repeated")
	f.StringArrayVar(&a.ids, "transactional-id", nil, "transactional id, or '*'; may be repeated")
	f.BoolVar(&a.cluster, "cluster", false, "the cluster")
	f.BoolVar(&a.producer, "producer", false,
		"a producer's operations: Write, Describe and Create on --topic; Write and Describe on --transactional-id")
	f.BoolVar(&a.consumer, "consumer", false, "a consumer's operations: Read and Describe on --topic; Read on --group")
	f.BoolVar(&a.verbatim, "verbatim", false, "take names exactly as given, including blanks, commas and stars")
	f.Lookup("topic").Annotations = map[string][]string{asTyped: {}}
	completeFlag(cmd, "operation", cobra.FixedCompletions(operationNames(), cobra.ShellCompDirectiveNoFileComp))
}

// bind adds all flags. patterns are the valid pattern types, and the first one is the default.
func (a *aclFlags) bind(cmd *cobra.Command, patterns ...string) {
	a.bindRequests(cmd)
	f := cmd.Flags()
	f.StringArrayVar(&a.allowed, "allow-principal", nil,
		"allowed principal, such as User:alice or 'User:*'; may be repeated")
	f.StringArrayVar(&a.denied, "deny-principal", nil, "denied principal; may be repeated")
	f.Var(input.WordsFlag(&a.allowHosts), "allow-host", "IP addresses or subnets from which --allow-principal is allowed")
	f.Var(input.WordsFlag(&a.denyHosts), "deny-host", "IP addresses or subnets from which --deny-principal is denied")
	f.StringVar(&a.pattern, "resource-pattern-type", patterns[0], "how names are compared: "+strings.Join(patterns, ", "))
	completeFlag(cmd, "resource-pattern-type", cobra.FixedCompletions(patterns, cobra.ShellCompDirectiveNoFileComp))
}

// bindFilter is bind for commands that select existing ACLs.
func (a *aclFlags) bindFilter(cmd *cobra.Command, patterns ...string) {
	a.bind(cmd, patterns...)
	cmd.Flags().StringArrayVar(&a.either, "principal", nil, "principal that is allowed or denied; may be repeated")
}

func operationNames() (names []string) {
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
func (a *aclFlags) clients() (out []acl.Filter) {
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
	add(acl.Allow, a.allowed, a.allowHosts)
	add(acl.Deny, a.denied, a.denyHosts)
	add(acl.AnyPermission, a.either, nil)
	if out == nil {
		return []acl.Filter{{Permission: acl.AnyPermission}}
	}
	return out
}

// resources returns filters with only a type and a name.
func (a *aclFlags) resources() (out []acl.Filter) {
	add := func(t acl.ResourceType, names ...string) {
		for _, name := range names {
			out = append(out, acl.Filter{Type: t, Name: &name})
		}
	}
	add(acl.Topic, a.topics...)
	add(acl.Group, a.groups...)
	add(acl.TransactionalID, a.ids...)
	if a.cluster {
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

func (a *aclFlags) operationsOn(t acl.ResourceType) (ops []acl.Operation, _ error) {
	for _, name := range a.operations {
		op, err := acl.ParseOperation(name)
		if err != nil {
			return nil, usagef("--operation: %w", err)
		}
		ops = append(ops, op)
	}
	if a.producer {
		ops = append(ops, producerOperations[t]...)
	}
	if a.consumer {
		ops = append(ops, consumerOperations[t]...)
	}
	switch {
	case len(ops) > 0:
		return slices.Compact(slices.Sorted(slices.Values(ops))), nil
	case a.producer || a.consumer:
		return nil, usagef("--producer applies to --topic and --transactional-id, and --consumer to --topic and --group: "+
			"use --operation for a resource of type %s", t)
	}
	return []acl.Operation{acl.AnyOperation}, nil
}

// check refuses flags that contradict each other. It also refuses an empty list, such as --topic "$UNSET", which would
// otherwise select more than the operator meant.
func (a *aclFlags) check(cmd *cobra.Command) error {
	for flag, values := range map[string][]string{
		"topic": a.topics, "operation": a.operations, "allow-host": a.allowHosts, "deny-host": a.denyHosts,
	} {
		if cmd.Flags().Changed(flag) && len(values) == 0 {
			return usagef("--%s is empty: give a value, or omit the flag", flag)
		}
	}
	switch role := a.producer || a.consumer; {
	case role && len(a.operations) > 0:
		return usagef("--producer and --consumer choose the operations: omit --operation")
	case role && len(a.topics) == 0:
		return usagef("--producer and --consumer need --topic")
	case a.consumer && len(a.groups) == 0:
		return usagef("--consumer needs --group")
	}
	return nil
}

// filters returns all combinations that the flags select. A flag that is not set matches everything.
func (a *aclFlags) filters(cmd *cobra.Command) (out []acl.Filter, _ error) {
	if err := a.check(cmd); err != nil {
		return nil, err
	}
	pattern, err := acl.ParsePattern(cmp.Or(input.Clean(a.pattern), acl.Literal.String()))
	if err != nil {
		return nil, usagef("--resource-pattern-type: %w", err)
	}
	for _, resource := range a.resources() {
		ops, err := a.operationsOn(resource.Type)
		if err != nil {
			return nil, err
		}
		for _, f := range a.clients() {
			f.Type, f.Name, f.Pattern = resource.Type, resource.Name, pattern
			if f.Name == nil && !cmd.Flags().Changed("resource-pattern-type") {
				f.Pattern = acl.AnyPattern
			}
			for _, f.Operation = range ops {
				out = append(out, f)
			}
		}
	}
	return out, nil
}

// entries returns the ACLs that the flags describe completely.
func (a *aclFlags) entries(cmd *cobra.Command) (out []acl.Entry, _ error) {
	a.cleanNames(nil)
	filters, err := a.filters(cmd)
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
			return nil, usagef("%w", err)
		}
		out = append(out, e)
	}
	return out, nil
}

// whyNotAnEntry refuses a filter that is incomplete, or whose ACL would never apply to a request.
func whyNotAnEntry(f acl.Filter) error {
	switch {
	case f.Principal == nil:
		return usagef("no principal: add --allow-principal, which --allow-host needs, or --deny-principal, which " +
			"--deny-host needs")
	case f.Name == nil:
		return usagef("no resource: add --topic, --group, --transactional-id or --cluster")
	case f.Operation == acl.AnyOperation:
		return usagef("no operation: add --operation, --producer or --consumer")
	case f.Operation != acl.All && !slices.Contains(f.Type.Operations(), f.Operation):
		return usagef("a resource of type %s has no operation %s: want All or one of %v", f.Type, f.Operation,
			f.Type.Operations())
	case f.Pattern == acl.Prefixed && strings.HasSuffix(*f.Name, acl.Wildcard):
		return usagef("a prefix is compared literally, so %q would match only names with a star: omit the star", *f.Name)
	case f.Type == acl.Topic && *f.Name != acl.Wildcard && strings.Contains(*f.Name, acl.Wildcard):
		return usagef("topic %q would match no topic: use '*' alone, or a prefix with --resource-pattern-type prefixed",
			*f.Name)
	}
	return nil
}

// matching returns the cluster's ACLs that the flags select.
func (a *aclFlags) matching(o *options, cmd *cobra.Command) ([]adminapi.ACL, error) {
	if _, err := a.filters(cmd); err != nil { // a usage error needs no cluster
		return nil, err
	}
	entries, err := allACLs(o, cmd)
	if err != nil {
		return nil, err
	}
	a.cleanNames(entries)
	filters, err := a.filters(cmd)
	return adminapi.ACLsOf(slices.DeleteFunc(entries, func(e acl.Entry) bool {
		return !slices.ContainsFunc(filters, func(f acl.Filter) bool { return f.Matches(e) })
	})), err
}

func allACLs(o *options, cmd *cobra.Command) ([]acl.Entry, error) {
	acls, err := call(o, cmd, adminapi.ListACLs, adminapi.None{})
	if err != nil {
		return nil, err
	}
	return adminapi.Entries(acls)
}
