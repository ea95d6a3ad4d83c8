package kube

import (
	"context"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// secure gives a cluster without users its first one. If that cluster has no topics either, and so no clients to lock
// out, it first sets the ACL mode: an interrupted run then leaves no user, and the next one does both.
func (s Setup) secure(ctx context.Context, out *Outcome) error {
	if s.Admin == nil {
		return nil
	}
	users, err := query(ctx, s.Fleet, adminapi.ListUsers)
	if err != nil || len(users) > 0 {
		return err
	}
	topics, err := query(ctx, s.Fleet, adminapi.ListTopics)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(topics, func(t adminapi.Topic) bool { return t.Name != audit.Topic }) {
		mode := acl.Off
		if s.Enforce {
			mode = acl.Enforce
		}
		req := adminapi.ACLModeRequest{Mode: mode.String()}
		if _, err := fleet.Ask(ctx, s.Fleet, fleet.AskLong, adminapi.SetACLMode, req); err != nil {
			return fmt.Errorf("set the ACL mode %s: %w", mode, err)
		}
	}
	user := adminapi.CreateUserRequest{PasswordRequest: *s.Admin, Admin: true}
	if _, err := fleet.Ask(ctx, s.Fleet, fleet.AskLong, adminapi.CreateUser, user); err != nil {
		return fmt.Errorf("create the user %s: %w", user.Name, err)
	}
	out.CreatedUser = user.Name
	return nil
}

// checkAccess reports what secure has left alone, because an operator may have had a reason for it.
func (s Setup) checkAccess(ctx context.Context) (problems []string, _ error) {
	if s.Admin == nil {
		return nil, nil
	}
	users, err := query(ctx, s.Fleet, adminapi.ListUsers)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(users, func(u adminapi.User) bool { return u.Name == s.Admin.Name }) {
		problems = append(problems, fmt.Sprintf("the cluster has users, but not %s: run 'vtopctl user create %[1]s --admin' "+
			"with the password from the Secret, or change the value logins.adminUser", s.Admin.Name))
	}
	status, err := query(ctx, s.Fleet, adminapi.GetACLStatus)
	if err == nil && s.Enforce && status.Mode != acl.Enforce.String() {
		problems = append(problems, fmt.Sprintf("ACLs have the mode %s, so every client has full access: run 'vtopctl acl "+
			"enforce' once the clients log in and have their ACLs, or set the value logins.enforceACLs to false", status.Mode))
	}
	return problems, err
}
