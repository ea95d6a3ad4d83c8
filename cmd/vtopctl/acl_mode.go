package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cmd/internal/access"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func drawACLStatus(w io.Writer, s *adminapi.ACLStatus) {
	fmt.Fprintf(w, "mode   %s: %s\nACLs   %d\nusers  %d\n", s.Mode, display.ModeMeanings[s.Mode], s.ACLs, s.Users)
}

// accessText is the line of vtopctl status.
func accessText(s *adminapi.ACLStatus) string {
	if s == nil {
		return ""
	}
	return fmt.Sprintf("acls    %d, mode %s: %s\n", s.ACLs, s.Mode, display.ModeMeanings[s.Mode])
}

func notEnforcedText(mode string) string {
	if mode == acl.Enforce.String() {
		return ""
	}
	return fmt.Sprintf("\nACLs are not enforced (mode %s): every Kafka client has full access. See vtopctl acl --help.\n",
		mode)
}

// confirmMode asks for the name of the new mode. Without a terminal it fails.
func confirmMode(cmd *cobra.Command, to acl.Mode, risk string) error {
	if !terminal(cmd.InOrStdin()) {
		return usagef("%s; nothing was changed: add --yes to set the mode %s anyway", risk, to)
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "Warning: %s.\n", risk)
	return confirmByName(cmd, to.String())
}

// aclRelaxCommand sets a mode that gives every client full access.
func aclRelaxCommand(o *options, name string, to acl.Mode, short string) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   name,
		Short: short,
		Long:  short + ".\nIf ACLs are enforced, you must confirm on a terminal, or pass --yes.",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			req := adminapi.ACLModeRequest{Mode: to.String()}
			if !yes {
				s, err := call(o, cmd, adminapi.GetACLStatus, adminapi.None{})
				if err == nil && s.Mode == acl.Enforce.String() {
					err = confirmMode(cmd, to, access.RelaxingRisk)
				}
				if err != nil {
					return err
				}
				req.From = s.Mode
			}
			return changeAccess(o, cmd, adminapi.SetACLMode, req, func(w io.Writer, s *adminapi.ACLStatus) {
				drawACLStatus(w, s)
				if to == acl.DryRun {
					fmt.Fprintln(w, "\nLet your clients work. Then vtopctl acl status lists the requests that would be refused.")
				}
			})
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "don't ask for confirmation")
	return cmd
}

func aclStatusCommand(o *options) *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "Show the ACL mode, and the recent requests that the ACLs do not allow",
		Long: `Shows the ACL mode. It also lists the recent requests, from all nodes, that the present ACLs do not allow, and the
commands that would allow them. A node records such requests in a dry run and while ACLs are enforced. It remembers
them for 24 hours, or until it restarts.

In a dry run, the exit code is 1 if such requests remain or a node did not answer.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return showAndCheck(o, cmd, adminapi.ListRefusals, adminapi.None{}, func(w io.Writer, r *adminapi.Refusals) {
				drawACLStatus(w, &r.ACLStatus)
				if r.Mode != acl.Off.String() {
					fmt.Fprintln(w)
					drawRefusals(w, r)
				}
			}, func(r *adminapi.Refusals) error {
				if risk := access.RefusalsRisk(r); risk != "" && r.Mode == acl.DryRun.String() {
					return exitf(exitFailed, "%s", risk)
				}
				return nil
			})
		},
	}
}

func aclEnforceCommand(o *options) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "enforce",
		Short: "Refuse the requests that no ACL allows",
		Long: `Enforces the ACLs on all nodes, also for open connections. You must confirm on a terminal, or pass --yes, if no ACL
exists, if the ACLs would refuse requests that the dry run has recorded, or if a node did not answer.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !yes {
				if err := confirmEnforce(o, cmd); err != nil {
					return err
				}
			}
			return changeAccess(o, cmd, adminapi.SetACLMode, adminapi.ACLModeRequest{Mode: acl.Enforce.String()},
				drawACLStatus)
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "don't ask for confirmation")
	return cmd
}

func confirmEnforce(o *options, cmd *cobra.Command) error {
	r, err := call(o, cmd, adminapi.ListRefusals, adminapi.None{})
	if err != nil || r.Mode == acl.Enforce.String() {
		return err
	}
	if r.ACLs == 0 {
		return confirmMode(cmd, acl.Enforce, access.NoACLRisk)
	}
	if access.RefusalsRisk(r) == "" {
		return nil
	}
	drawRefusals(cmd.ErrOrStderr(), r)
	return confirmMode(cmd, acl.Enforce, access.RefusalsRisk(r))
}

func drawRefusals(w io.Writer, r *adminapi.Refusals) {
	if len(r.Refusals) == 0 {
		fmt.Fprintln(w, "The ACLs allow all recorded requests.")
	} else {
		fmt.Fprintln(w, "The ACLs do not allow these recent requests:")
		table(w, "PRINCIPAL ADDRESS OPERATION RESOURCE COUNT LAST", r.Refusals, func(r adminapi.Refusal) row {
			return row{r.Principal, r.Address, r.Operation, r.ResourceType + ":" + r.Name, r.Count, r.Last}
		})
		fmt.Fprintln(w, "\nAny client can add to this list. Allow only the requests that you expect:")
		var remedies []string
		for _, refusal := range r.Refusals {
			remedies = append(remedies, remedy(refusal))
		}
		fmt.Fprintf(w, "  %s\n", strings.Join(slices.Compact(remedies), "\n  "))
	}
	drawReasons(w, "\nThe list may be incomplete:", r.Unknown)
}

var resourceFlags = map[string]string{
	acl.Topic.String(): "--topic", acl.Group.String(): "--group", acl.TransactionalID.String(): "--transactional-id",
}

// remedy returns the command that allows a refused request, or a shell comment. The client has chosen the names, so it
// must not be able to make the command do anything else.
func remedy(r adminapi.Refusal) string {
	request := plain.Text(fmt.Sprintf("%s %s %s:%s", r.Principal, r.Operation, r.ResourceType, r.Name))
	resource, named := resourceFlags[r.ResourceType]
	if named {
		resource += " " + display.ShellWord(r.Name)
	}
	resource = cmp.Or(resource, "--cluster")
	switch {
	case r.Denied:
		return "# " + request + ": an ACL denies it; see vtopctl acl list"
	case !isPlain(r.Principal) || input.Principal(r.Principal) != r.Principal,
		!isPlain(r.Name) || r.ResourceType == acl.Topic.String() && display.ShellWord(r.Name) != r.Name:
		return "# " + request + ": no command is suggested for this name"
	}
	command := fmt.Sprintf("vtopctl acl add --allow-principal %s --operation %s %s", display.ShellWord(r.Principal),
		r.Operation,
		resource)
	if r.Operation == acl.IdempotentWrite.String() {
		command += "  # or allow Write on any topic"
	}
	return command
}

// isPlain is false for a text that could be a wildcard, that the audit trail has shortened, or that is not safe to
// paste into a terminal. Some shells treat a backslash in single quotes as an escape.
func isPlain(text string) bool {
	return text != "" && plain.Safe(text) && input.Clean(text) == text && !strings.ContainsAny(text, acl.Wildcard+`\`) &&
		!strings.HasSuffix(text, "...")
}
