package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cmd/internal/display"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/plain"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func userCommand(o *options) *cobra.Command {
	cmd := parentCommand("user", "Create, list and delete the users of the Kafka port, and change their passwords",
		userCreateCommand(o), showCommand(o, "list", "List the users", adminapi.ListUsers, drawUsers),
		userDeleteCommand(o), userPasswordCommand(o))
	cmd.Long = `Manages the users that Kafka clients log in as with SCRAM or PLAIN. The principal of alice is User:alice.
Nodes accept these logins if vtopd runs with --kafka-sasl-mechanisms. vtopd dev accepts them by default.
A user is refused if no node accepts them. In a cluster with a store, the first user needs the same --backup-key-file on
all nodes, or --backup-without-passwords.

vtopctl asks for a password on the terminal, or reads it with --password-stdin or --password-file. It sends only the
SCRAM credentials that it derives from the password, never the password itself.

Exit codes: 0 success, 1 the user already exists or was not found, 2 usage error or no response, 3 refused.`
	return cmd
}

func drawUsers(w io.Writer, users []adminapi.User) {
	table(w, "NAME MECHANISMS", users, func(u adminapi.User) row { return row{u.Name, u.Mechanisms} })
}

func userCreateCommand(o *options) *cobra.Command {
	var req adminapi.CreateUserRequest
	var source passwordSource
	cmd := &cobra.Command{
		Use:     "create NAME",
		Short:   "Create a user",
		Example: "  vtopctl user create alice\n  vtopctl user create root --admin --password-file root.txt",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if _, err := input.Name(args[0]); err != nil {
				return usagef("%w", err)
			}
			if req.PasswordRequest, err = source.request(cmd, args[0]); err != nil {
				return err
			}
			return changeAccess(o, cmd, adminapi.CreateUser, req, func(w io.Writer, u *adminapi.UserDetail) {
				fmt.Fprintf(w, "user %s created\n", plain.Text(u.Name))
				if len(u.ACLs) > 0 {
					fmt.Fprintln(w, "\nThese ACLs apply to it:")
					drawACLs(w, u.ACLs)
				}
				fmt.Fprint(w, notEnforcedText(u.Mode))
			})
		},
	}
	source.bind(cmd)
	cmd.Flags().BoolVar(&req.Admin, "admin", false,
		"add ACLs that allow everything on the cluster and on all topics, groups and transactional ids")
	return cmd
}

func userPasswordCommand(o *options) *cobra.Command {
	var source passwordSource
	cmd := &cobra.Command{
		Use:   "password USER",
		Short: "Change the password of a user",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			req, err := source.request(cmd, args[0])
			if err != nil {
				return err
			}
			return changeAccess(o, cmd, adminapi.SetPassword, req, func(w io.Writer, u *adminapi.UserDetail) {
				fmt.Fprintf(w, "password of user %s changed\n", plain.Text(u.Name))
			})
		},
	}
	source.bind(cmd)
	return cmd
}

func userDeleteCommand(o *options) *cobra.Command {
	return &cobra.Command{
		Use:   "delete USER",
		Short: "Delete a user, but not its ACLs",
		Args:  cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return changeAccess(o, cmd, adminapi.DeleteUser, adminapi.UserRequest{Name: args[0]}, drawDeletedUser)
		},
	}
}

func drawDeletedUser(w io.Writer, u *adminapi.UserDetail) {
	fmt.Fprintf(w, "user %s deleted\n", plain.Text(u.Name))
	if len(u.ACLs) > 0 {
		fmt.Fprintln(w, "\nThese ACLs remain, and a new user with this name would inherit them:")
		drawACLs(w, u.ACLs)
		if plain.Safe(u.Name) {
			fmt.Fprintf(w, "\nTo remove them: vtopctl acl remove --principal %s\n", display.ShellWord(acl.UserPrefix+u.Name))
		}
	}
}
