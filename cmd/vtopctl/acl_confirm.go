package main

import (
	"io"

	"github.com/dustin/go-humanize/english"
	"github.com/spf13/cobra"

	"github.com/vtop-log/vtop/transport/adminapi"
)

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
			warnf(cmd, "the change is stored, but %s %s not confirmed it. A node that is slow or cut off may use the old "+
				"users and ACLs for up to %s; a stopped node applies the change before it serves. See vtopctl status",
				english.WordSeries(u.Nodes, "and"), english.PluralWord(len(u.Nodes), "has", "have"), milliseconds(u.LeaseMS))
		}
		return nil
	})
}
