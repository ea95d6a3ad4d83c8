package main

import (
	"cmp"
	"io"

	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cmd/internal/access"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// checkNames refuses new ACLs with impossible names, and returns warnings about doubtful ones.
func (a *aclFlags) checkNames(o *options, cmd *cobra.Command, entries []acl.Entry) ([]string, error) {
	users, err := call(o, cmd, adminapi.ListUsers, adminapi.None{})
	isUser := access.Among(users)
	if err := cmp.Or(adminapi.CheckACLNames(entries, isUser), err); err != nil {
		return nil, err
	}
	warnings, err := a.CheckNames(entries, isUser, func(name string) bool { return o.groupNames(cmd)(name) })
	if err != nil {
		return nil, usagef("%w", err)
	}
	return warnings, nil
}

// accessChange is the response to a change of users, ACLs or the ACL mode.
type accessChange interface {
	*adminapi.UserDetail | *adminapi.ACLChange | *adminapi.ACLStatus
}

// changeAccess is show with a warning about the nodes that have not confirmed the change. The command still succeeds,
// because the change is committed.
func changeAccess[Req any, Resp accessChange](o *options, cmd *cobra.Command, route adminapi.Route[Req, Resp], req Req,
	draw func(io.Writer, Resp)) error {
	return showAndCheck(o, cmd, route, req, draw, func(resp Resp) error {
		var u *adminapi.Unconfirmed
		switch v := any(resp).(type) {
		case *adminapi.UserDetail:
			u = v.Unconfirmed
		case *adminapi.ACLChange:
			u = v.Unconfirmed
		case *adminapi.ACLStatus:
			u = v.Unconfirmed
		}
		if u != nil {
			warnf(cmd, "%s. See vtopctl status", access.Unconfirmed(u))
		}
		return nil
	})
}
