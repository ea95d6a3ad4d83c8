package main

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cmd/internal/access"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// aclFlags are the flags that describe ACLs. They select every combination of a client, a resource and an operation.
type aclFlags struct{ access.Selection }

// bindRequests adds the flags for resources and operations. Values that may contain a comma are not split.
func (a *aclFlags) bindRequests(cmd *cobra.Command) {
	f := cmd.Flags()
	f.Var(input.WordsFlag(&a.Operations), "operation", "operations: "+strings.Join(access.OperationNames(), ", "))
	f.StringSliceVar(&a.Topics, "topic", nil, "topics; '*' is the name for all topics")
	f.StringArrayVar(&a.Groups, "group", nil, "consumer group, or '*'; may be repeated")
	f.StringArrayVar(&a.TransactionalIDs, "transactional-id", nil, "transactional id, or '*'; may be repeated")
	f.BoolVar(&a.Cluster, "cluster", false, "the cluster")
	f.BoolVar(&a.Producer, "producer", false,
		"a producer's operations: Write, Describe and Create on --topic; Write and Describe on --transactional-id")
	f.BoolVar(&a.Consumer, "consumer", false, "a consumer's operations: Read and Describe on --topic; Read on --group")
	f.BoolVar(&a.Verbatim, "verbatim", false, "take names exactly as given, including blanks, commas and stars")
	f.Lookup("topic").Annotations = map[string][]string{asTyped: {}}
	completeFlag(cmd, "operation", cobra.FixedCompletions(access.OperationNames(), cobra.ShellCompDirectiveNoFileComp))
}

// bind adds all flags. patterns are the valid pattern types, and the first one is the default.
func (a *aclFlags) bind(cmd *cobra.Command, patterns ...string) {
	a.bindRequests(cmd)
	f := cmd.Flags()
	f.StringArrayVar(&a.Allowed, "allow-principal", nil,
		"allowed principal, such as User:alice or 'User:*'; may be repeated")
	f.StringArrayVar(&a.Denied, "deny-principal", nil, "denied principal; may be repeated")
	f.Var(input.WordsFlag(&a.AllowHosts), "allow-host", "IP addresses or subnets from which --allow-principal is allowed")
	f.Var(input.WordsFlag(&a.DenyHosts), "deny-host", "IP addresses or subnets from which --deny-principal is denied")
	f.StringVar(&a.Pattern, "resource-pattern-type", patterns[0], "how names are compared: "+strings.Join(patterns, ", "))
	completeFlag(cmd, "resource-pattern-type", cobra.FixedCompletions(patterns, cobra.ShellCompDirectiveNoFileComp))
}

// bindFilter is bind for commands that select existing ACLs.
func (a *aclFlags) bindFilter(cmd *cobra.Command, patterns ...string) {
	a.bind(cmd, patterns...)
	cmd.Flags().StringArrayVar(&a.Either, "principal", nil, "principal that is allowed or denied; may be repeated")
}

// check refuses wrong flags without a cluster. That includes an empty list, such as --topic "$UNSET", which would
// otherwise select more than the operator meant.
func (a *aclFlags) check(cmd *cobra.Command) error {
	for flag, values := range map[string][]string{
		"topic": a.Topics, "operation": a.Operations, "allow-host": a.AllowHosts, "deny-host": a.DenyHosts,
	} {
		if cmd.Flags().Changed(flag) && len(values) == 0 {
			return usagef("--%s is empty: give a value, or omit the flag", flag)
		}
	}
	a.PatternIsChosen = cmd.Flags().Changed("resource-pattern-type")
	if _, err := a.Filters(); err != nil {
		return usagef("%w", err)
	}
	return nil
}

// entries returns the ACLs that the flags describe completely.
func (a *aclFlags) entries(cmd *cobra.Command) ([]acl.Entry, error) {
	if err := a.check(cmd); err != nil {
		return nil, err
	}
	entries, err := a.Entries()
	if err != nil {
		return nil, usagef("%w", err)
	}
	return entries, nil
}

// matching returns the cluster's ACLs that the flags select.
func (a *aclFlags) matching(o *options, cmd *cobra.Command) ([]adminapi.ACL, error) {
	if err := a.check(cmd); err != nil {
		return nil, err
	}
	entries, err := allACLs(o, cmd)
	if err == nil {
		entries, err = a.Matching(entries)
	}
	return adminapi.ACLsOf(entries), err
}

func allACLs(o *options, cmd *cobra.Command) ([]acl.Entry, error) {
	acls, err := call(o, cmd, adminapi.ListACLs, adminapi.None{})
	if err != nil {
		return nil, err
	}
	return adminapi.Entries(acls)
}
