package console

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strconv"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/cmd/internal/access"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/adminapi"
)

func (pl *planner) planCreateUser(_ context.Context, form url.Values) (*plan, error) {
	name, admin, verb := input.Clean(form.Get("name")), form.Get("admin") != "", "user create"
	_, err := input.Name(name)
	if err := cmp.Or(access.CheckUser(name), err); err != nil {
		return nil, err
	}
	now, err := pl.source.permissions()
	if err != nil {
		return nil, err
	} else if now.isUser(name) {
		return nil, invalid("user %q already exists", name)
	}
	p := &plan{Table: aclTable(now.naming(name)), Basis: basisOf(now.naming(name))}
	p.say("User %s is created. Its principal is %s.", name, acl.UserPrefix+name)
	if admin {
		verb, p.Confirm = verb+" --admin", typable(name)
		p.say("It gets ACLs that allow everything on the cluster and on all topics, groups and transactional ids.")
	}
	if n := len(now.naming(name)); n > 0 {
		p.say("It inherits %s with its name.", phrase.Counted(n, "ACL"))
	} else if !admin && now.enforced() {
		p.say("No ACL names it yet, so it may do only what ACLs allow to all users.")
	}
	now.sayUnlessEnforced(p)
	p.Command = pl.shell.command(verb, []string{name})
	p.askForPassword(name, func(ctx context.Context, req adminapi.PasswordRequest) (*adminapi.UserDetail, error) {
		return once(ctx, pl.source, adminapi.CreateUser, adminapi.CreateUserRequest{PasswordRequest: req, Admin: admin})
	})
	return p, nil
}

func (pl *planner) planPassword(_ context.Context, form url.Values) (*plan, error) {
	name := form.Get("user")
	if _, err := pl.source.permissionsWith(name); err != nil {
		return nil, err
	}
	p := &plan{Confirm: typable(name), Command: pl.shell.command("user password", []string{name})}
	p.say("The password of user %s changes. Connections that have logged in with the old one are closed, and their "+
		"clients are locked out until they have the new one.", name)
	pl.sayClientsOf(p, name)
	p.askForPassword(name, func(ctx context.Context, req adminapi.PasswordRequest) (*adminapi.UserDetail, error) {
		return once(ctx, pl.source, adminapi.SetPassword, req)
	})
	return p, nil
}

func (pl *planner) planDeleteUser(_ context.Context, form url.Values) (*plan, error) {
	name := form.Get("user")
	now, err := pl.source.permissionsWith(name)
	if err != nil {
		return nil, err
	}
	p := &plan{Confirm: typable(name), Command: pl.shell.command("user delete", []string{name})}
	p.apply = func(ctx context.Context) (string, error) {
		return afterUserChange(once(ctx, pl.source, adminapi.DeleteUser, adminapi.UserRequest{Name: name}))
	}
	p.say("This deletes user %s. Connections that have logged in with its password are closed, and their clients are "+
		"locked out.", name)
	if n := len(now.naming(name)); n > 0 {
		p.say("It leaves %s behind, which a new user with this name would inherit.", phrase.Counted(n, "ACL"))
	}
	pl.sayClientsOf(p, name)
	return p, nil
}

// askForPassword makes the confirmation take a password. The dry run has none, because its page repeats its values.
func (p *plan) askForPassword(user string,
	call func(context.Context, adminapi.PasswordRequest) (*adminapi.UserDetail, error)) {
	var req adminapi.PasswordRequest
	p.takePassword = func(password string) (err error) {
		if err = access.CheckPassword(password); err == nil {
			req, err = access.Credentials(user, password)
		}
		return err
	}
	p.apply = func(ctx context.Context) (string, error) { return afterUserChange(call(ctx, req)) }
}

func afterUserChange(u *adminapi.UserDetail, err error) (string, error) {
	if err != nil {
		return "", err
	}
	return "/users", caveatOf(u.Unconfirmed)
}

// sayClientsOf lists the clients of a user.
func (pl *planner) sayClientsOf(p *plan, user string) {
	clients, complete := pl.recentClients(p)
	clients = slices.DeleteFunc(clients, func(c adminapi.KafkaClient) bool { return c.Principal != acl.UserPrefix+user })
	if len(clients) > 0 {
		p.say("The nodes know %s of this user from the last hour.", phrase.Counted(len(clients), "client"))
	} else if complete {
		p.say("The nodes know no client of this user from the last hour.")
	}
	p.Table = [][]string{{"Client", "Host", "Open connections"}}
	for _, c := range clients {
		p.Table = append(p.Table, []string{c.ClientID, c.Host, strconv.Itoa(c.Connections)})
	}
}
