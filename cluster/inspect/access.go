package inspect

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/diagnosis"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/credential"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/transport/adminapi"
	"github.com/vtop-log/vtop/wait"
)

// currentAccess returns the users and ACLs with all changes that were committed before the call. It waits for a
// Raft election until ctx ends.
func currentAccess(ctx context.Context, n *cluster.Node) (*fsm.Access, error) {
	for {
		err := n.CatchUp(ctx)
		if err == nil {
			return n.State().Access(), nil
		}
		if wait.Sleep(ctx, 50*time.Millisecond) != nil {
			return nil, adminapi.Errorf(adminapi.CodeUnavailable, "can't read the current users and ACLs: %v", err).
				WithHint("nothing was changed. Is there a Raft leader? see vtopctl status")
		}
	}
}

// changeAccess returns the nodes that have not confirmed the change, or nil if all have.
func changeAccess(ctx context.Context, n *cluster.Node, cmd fsm.Command) (*adminapi.Unconfirmed, error) {
	out, nodes, err := n.ConfirmAccess(ctx, cmd)
	for _, item := range out.Items {
		err = cmp.Or(err, item.Err())
	}
	if err != nil || len(nodes) == 0 {
		return nil, lookup.Refusal(err)
	}
	return &adminapi.Unconfirmed{Nodes: lookup.NodeNames(nodes), LeaseMS: n.LeaseTime().Milliseconds()}, nil
}

func listUsers(_ context.Context, n *cluster.Node, _ adminapi.None) ([]adminapi.User, error) {
	return lookup.Convert(slices.Collect(n.State().Access().Users()), describeUser), nil
}

func describeUser(u *fsm.User) adminapi.User {
	return adminapi.User{Name: u.Name,
		Mechanisms: lookup.Convert(u.Credentials, func(c credential.Credential) string { return c.Mechanism.String() })}
}

// userDetail adds the ACLs that name a user, who need not exist.
func userDetail(access *fsm.Access, u *fsm.User, unconfirmed *adminapi.Unconfirmed) *adminapi.UserDetail {
	own := access.ACLs().Matching(acl.Filter{Type: acl.AnyResource, Pattern: acl.AnyPattern, Operation: acl.AnyOperation,
		Permission: acl.AnyPermission, Principal: new(acl.UserPrefix + u.Name)})
	return &adminapi.UserDetail{User: describeUser(u), ACLs: adminapi.ACLsOf(own), Mode: access.Mode().String(),
		Unconfirmed: unconfirmed}
}

func (a *Admin) createUser(ctx context.Context, n *cluster.Node,
	req adminapi.CreateUserRequest) (*adminapi.UserDetail, error) {
	access, err := currentAccess(ctx, n)
	if err != nil {
		return nil, err
	}
	if _, exists := access.User(req.Name); exists {
		return nil, adminapi.Errorf(adminapi.CodeExists, "user %q already exists", req.Name).
			WithHint("vtopctl user password changes its password")
	}
	if err := passwordsOf(a.survey(ctx, n, adminapi.LocalRequest{})).refuseUser(req.Name); err != nil {
		return nil, err
	}
	user := &fsm.User{Name: req.Name, Credentials: req.Credentials}
	unconfirmed, err := replaceCredentials(ctx, n, user, true)
	if err != nil {
		return nil, err
	}
	// The ACLs come second, so that a refused user leaves no permissions behind.
	if req.Admin {
		unconfirmed, err = changeAccess(ctx, n, &fsm.AlterACLs{Add: allowEverything(acl.UserPrefix + req.Name)})
		if err != nil {
			return nil, adminapi.Errorf(adminapi.CodeUnavailable, "user %q was created, but adding its ACLs failed: %v",
				req.Name, err).WithHint("delete the user and create it again")
		}
	}
	return userDetail(n.State().Access(), user, unconfirmed), nil
}

func allowEverything(principal string) []acl.Entry {
	return lookup.Convert([]acl.ResourceType{acl.Topic, acl.Group, acl.Cluster, acl.TransactionalID},
		func(t acl.ResourceType) acl.Entry {
			e := acl.Entry{Type: t, Pattern: acl.Literal, Name: acl.Wildcard, Principal: principal, Host: acl.Wildcard,
				Operation: acl.All, Permission: acl.Allow}
			if t == acl.Cluster {
				e.Name = acl.ClusterName
			}
			return e
		})
}

// replaceCredentials deletes all other credentials of the user, so that no mechanism keeps an old password.
func replaceCredentials(ctx context.Context, n *cluster.Node, u *fsm.User, isNew bool) (*adminapi.Unconfirmed, error) {
	change := fsm.UserChange{Name: u.Name, Delete: credential.Mechanisms, Set: u.Credentials,
		MustBeNew: isNew, MustExist: !isNew && len(u.Credentials) > 0}
	return changeAccess(ctx, n, &fsm.AlterUsers{Items: []fsm.UserChange{change}})
}

func setPassword(ctx context.Context, n *cluster.Node, req adminapi.PasswordRequest) (*adminapi.UserDetail, error) {
	return alterUser(ctx, n, &fsm.User{Name: req.Name, Credentials: req.Credentials})
}

func deleteUser(ctx context.Context, n *cluster.Node, req adminapi.UserRequest) (*adminapi.UserDetail, error) {
	return alterUser(ctx, n, &fsm.User{Name: req.Name})
}

// alterUser replaces a user that exists. Without credentials, it deletes the user.
func alterUser(ctx context.Context, n *cluster.Node, u *fsm.User) (*adminapi.UserDetail, error) {
	access, err := currentAccess(ctx, n)
	if err != nil {
		return nil, err
	}
	if _, exists := access.User(u.Name); !exists {
		return nil, adminapi.Errorf(adminapi.CodeNotFound, "user %q not found", u.Name).
			WithHint("vtopctl user list shows the users")
	}
	unconfirmed, err := replaceCredentials(ctx, n, u, false)
	if err != nil {
		return nil, err
	}
	return userDetail(n.State().Access(), u, unconfirmed), nil
}

func listACLs(_ context.Context, n *cluster.Node, _ adminapi.None) ([]adminapi.ACL, error) {
	return adminapi.ACLsOf(slices.Collect(n.State().Access().ACLs().All())), nil
}

func addACLs(ctx context.Context, n *cluster.Node, req adminapi.ACLsRequest) (*adminapi.ACLChange, error) {
	return alterACLs(ctx, n, req, true)
}

func removeACLs(ctx context.Context, n *cluster.Node, req adminapi.ACLsRequest) (*adminapi.ACLChange, error) {
	return alterACLs(ctx, n, req, false)
}

// alterACLs proposes even a change that has no effect. So repeating a call after a timeout also waits for all nodes.
func alterACLs(ctx context.Context, n *cluster.Node, req adminapi.ACLsRequest,
	add bool) (*adminapi.ACLChange, error) {
	entries, err := adminapi.Entries(req.ACLs)
	if err != nil {
		return nil, err
	}
	before, err := currentAccess(ctx, n)
	if err != nil {
		return nil, err
	}
	cmd := &fsm.AlterACLs{Remove: entries}
	if add {
		cmd = &fsm.AlterACLs{Add: entries}
		isUser := func(name string) bool { _, exists := before.User(name); return exists }
		if err := adminapi.CheckACLNames(entries, isUser); err != nil {
			return nil, err
		}
	}
	unconfirmed, err := changeAccess(ctx, n, cmd)
	if err != nil {
		return nil, err
	}
	changed := acl.NewSet()
	for _, e := range entries {
		if before.ACLs().Has(e) != add {
			changed.Add(e)
		}
	}
	return &adminapi.ACLChange{Changed: adminapi.ACLsOf(slices.Collect(changed.All())), Mode: before.Mode().String(),
		Unconfirmed: unconfirmed}, nil
}

func getACLStatus(_ context.Context, n *cluster.Node, _ adminapi.None) (*adminapi.ACLStatus, error) {
	return diagnosis.AclStatus(n.State().Access()), nil
}

func setACLMode(ctx context.Context, n *cluster.Node, req adminapi.ACLModeRequest) (*adminapi.ACLStatus, error) {
	mode, err := acl.ParseMode(req.Mode)
	if err != nil {
		return nil, adminapi.Errorf(adminapi.CodeInvalid, "%v", err)
	}
	access, err := currentAccess(ctx, n)
	if err != nil {
		return nil, err
	}
	if req.From != "" && req.From != access.Mode().String() {
		return nil, adminapi.Errorf(adminapi.CodeConflict, "the ACL mode is %s, not %s", access.Mode(), req.From).
			WithHint("it changed in the meantime: check vtopctl acl status before you retry")
	}
	unconfirmed, err := changeAccess(ctx, n, &fsm.SetACLMode{Mode: mode})
	if err != nil {
		return nil, err
	}
	out := diagnosis.AclStatus(n.State().Access())
	out.Unconfirmed = unconfirmed
	return out, nil
}
