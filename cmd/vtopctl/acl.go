package main

import (
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cmd/internal/access"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func aclCommand(o *options) *cobra.Command {
	cmd := parentCommand("acl", "Manage the permissions of Kafka clients",
		aclAddCommand(o), aclRemoveCommand(o), aclListCommand(o), aclCheckCommand(o),
		aclStatusCommand(o), aclEnforceCommand(o),
		aclRelaxCommand(o, "dry-run", acl.DryRun, "Allow everything, but record the requests that the ACLs would refuse"),
		aclRelaxCommand(o, "disable", acl.Off, "Allow everything, but keep the ACLs"))
	cmd.Long = `Manages the ACLs of the Kafka port. A request needs an ACL that allows it, and no ACL that denies it.
A new cluster with logins enforces ACLs. To turn them on in another cluster without an outage:

  vtopctl acl dry-run    allow everything, but record what would be refused
  vtopctl acl status     later: list those requests, and the commands that allow them
  vtopctl acl add ...    allow the requests that you expect
  vtopctl acl enforce    refuse everything else

Exit codes: 0 success, 1 failed or the result of a check is negative, 2 usage error, not confirmed or no response,
3 refused.`
	return cmd
}

func drawACLs(w io.Writer, acls []adminapi.ACL) {
	table(w, "PRINCIPAL HOST PERMISSION OPERATION RESOURCE PATTERN", acls, func(a adminapi.ACL) row {
		return row{a.Principal, a.Host, a.Permission, a.Operation, a.ResourceType + ":" + a.Name, a.PatternType}
	})
}

func aclAddCommand(o *options) *cobra.Command {
	var flags aclFlags
	cmd := &cobra.Command{
		Use:   "add",
		Short: "Add ACLs",
		Long: `Adds an ACL for every combination of the principals, hosts, resources and operations. Without a host, an ACL
applies to all hosts. Adding an ACL that exists changes nothing. While the mode is off, ACLs do nothing, so the command
refuses: run vtopctl acl dry-run or vtopctl acl enforce first.

Blanks around a name are ignored, and a name that nothing can have is refused. Only --topic takes a list with commas:
repeat the other flags for each name.`,
		Example: `  vtopctl acl add --allow-principal User:alice --producer --topic orders
  vtopctl acl add --allow-principal User:bob --consumer --topic orders --group billing
  vtopctl acl add --deny-principal User:eve --operation all --topic pay- --resource-pattern-type prefixed`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			entries, err := flags.entries(cmd)
			if err != nil {
				return err
			}
			warnings, err := flags.checkNames(o, cmd, entries)
			if err != nil {
				return err
			}
			status, err := call(o, cmd, adminapi.GetACLStatus, adminapi.None{})
			if err != nil {
				return err
			}
			if err := access.CheckModeForAdding(status.Mode); err != nil {
				return &exitError{exitRefused, err}
			}
			for _, warning := range warnings {
				warnf(cmd, "%s", warning)
			}
			req := adminapi.ACLsRequest{ACLs: adminapi.ACLsOf(entries)}
			return changeAccess(o, cmd, adminapi.AddACLs, req, func(w io.Writer, c *adminapi.ACLChange) {
				drawACLChange(w, c, "added", "these ACLs already exist")
				fmt.Fprint(w, notEnforcedText(c.Mode))
			})
		},
	}
	flags.bind(cmd, "literal", "prefixed")
	return cmd
}

func drawACLChange(w io.Writer, c *adminapi.ACLChange, verb, whyNone string) {
	if len(c.Changed) == 0 {
		fmt.Fprintf(w, "nothing was %s: %s\n", verb, whyNone)
		return
	}
	fmt.Fprintf(w, "%s %s:\n", english.Plural(len(c.Changed), "ACL", "ACLs"), verb)
	drawACLs(w, c.Changed)
}

func aclListCommand(o *options) *cobra.Command {
	var flags aclFlags
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List all ACLs, or those that match the flags",
		Example: `  vtopctl acl list --principal User:alice
  vtopctl acl list --topic orders --resource-pattern-type match  # also the prefixes and '*' that apply to orders`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			acls, err := flags.matching(o, cmd)
			if err != nil {
				return err
			}
			return o.print(cmd, acls, func(w io.Writer) { drawACLs(w, acls) })
		},
	}
	flags.bindFilter(cmd, "any", "match", "literal", "prefixed")
	return cmd
}

func aclRemoveCommand(o *options) *cobra.Command {
	var flags aclFlags
	var yes bool
	cmd := &cobra.Command{
		Use:   "remove",
		Short: "Remove the ACLs that match the flags",
		Long: `Removes the ACLs that match the flags. A flag that you omit matches everything, but a principal or a resource is
required. On a terminal, the command shows the ACLs and asks for confirmation, unless you pass --yes. Elsewhere it needs
--yes, unless you name both a principal and a resource, and the pattern type is literal or prefixed.
A resource's name is literal, unless you set --resource-pattern-type. The exit code is 1 if no ACL matches.`,
		Example: "  vtopctl acl remove --allow-principal User:alice --topic orders\n" +
			"  vtopctl acl remove --principal User:bob",
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !flags.Cluster && len(slices.Concat(flags.Allowed, flags.Denied, flags.Either, flags.Topics, flags.Groups,
				flags.TransactionalIDs)) == 0 {
				return usagef("no principal and no resource: add --principal, --topic or a similar flag")
			}
			acls, err := flags.matching(o, cmd)
			if err != nil {
				return err
			}
			if len(acls) == 0 {
				return exitf(exitFailed, "no ACL matches, so nothing was removed: vtopctl acl list shows the ACLs; for a "+
					"prefix, add --resource-pattern-type prefixed")
			}
			if !yes && (terminal(cmd.InOrStdin()) || !flags.IsNarrow()) {
				fmt.Fprintf(cmd.ErrOrStderr(), "This removes %s:\n", english.Plural(len(acls), "ACL", "ACLs"))
				drawACLs(cmd.ErrOrStderr(), acls)
				if err := requireConsent(cmd, "remove"); err != nil {
					return err
				}
			}
			return changeAccess(o, cmd, adminapi.RemoveACLs, adminapi.ACLsRequest{ACLs: acls},
				func(w io.Writer, c *adminapi.ACLChange) {
					drawACLChange(w, c, "removed", "these ACLs are already gone")
				})
		},
	}
	flags.bindFilter(cmd, "literal", "prefixed", "any", "match")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "don't ask for confirmation")
	return cmd
}

func aclCheckCommand(o *options) *cobra.Command {
	var flags aclFlags
	var host netip.Addr
	cmd := &cobra.Command{
		Use:   "check PRINCIPAL",
		Short: "Check whether the ACLs allow a principal some operations",
		Long: `Checks operations against the ACLs alone, in any mode. It does not know the --super-users of the nodes, which need
no ACL. The exit code is 0 if all operations are allowed, and 1 otherwise.`,
		Example: "  vtopctl acl check User:bob --consumer --topic orders --group billing",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			flags.Allowed = args
			requests, err := flags.entries(cmd)
			if err != nil {
				return err
			}
			entries, err := allACLs(o, cmd)
			if err != nil {
				return err
			}
			decisions, verdict := display.DecideAll(entries, requests, host)
			if verdict != nil {
				verdict = &exitError{exitFailed, verdict}
			}
			return errors.Join(verdict, o.print(cmd, decisions, func(w io.Writer) {
				table(w, "OPERATION RESOURCE ALLOWED REASON", decisions, func(d display.Decision) row {
					return row{d.Operation, d.ResourceType + ":" + d.Name, d.Allowed, d.Reason}
				})
			}))
		},
	}
	flags.bindRequests(cmd)
	cmd.Flags().Func("host", "the client's IP `address`; without it, only ACLs for all hosts apply",
		func(text string) error {
			if host.UnmarshalText([]byte(input.Clean(text))) != nil {
				return errors.New("want an IP address, such as 10.0.0.7")
			}
			return nil
		})
	return cmd
}
