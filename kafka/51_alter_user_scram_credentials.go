package kafka

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/credential"
	"github.com/vtop-log/vtop/fsm"
)

// AlterUserScramCredentials: v0
//
//   - Sets or deletes credentials. The response has one result for each user, whose changes apply together or not at
//     all. A user exists as long as it has a credential.
//   - The request has the salted password, which is enough to log in. Only the keys derived from it are stored.
//   - UNACCEPTABLE_CREDENTIAL: an invalid name, salt or number of iterations. UNSUPPORTED_SASL_MECHANISM: an unknown
//     mechanism. RESOURCE_NOT_FOUND: the credential to delete does not exist. DUPLICATE_RESOURCE: one credential is
//     changed twice, or one user has both a deletion and a new credential (KIP-554).

// userChange is what one request asks for one user.
type userChange struct {
	fsm.UserChange
	err error
}

func runAlterUserScramCredentials(c *call, req *kmsg.AlterUserSCRAMCredentialsRequest,
	resp *kmsg.AlterUserSCRAMCredentialsResponse) {
	refused := c.frame.authorizeCluster()
	changes := userChanges(req, c.node.State().Access())
	if refused == nil {
		// An invalid item attempts no change, so it is not audited.
		valid := slices.DeleteFunc(slices.Clone(changes), func(u *userChange) bool { return u.err != nil })
		c.alterUsers(valid)
		for _, u := range valid {
			c.frame.changed(acl.User, fmt.Sprintf("%.255s", u.Name), u.describe(), u.err)
		}
	}
	for _, u := range changes {
		r := kmsg.NewAlterUserSCRAMCredentialsResponseResult()
		r.User = u.Name
		r.ErrorCode, r.ErrorMessage = c.adminAnswer(cmp.Or(refused, u.err))
		resp.Results = append(resp.Results, r)
	}
}

// userChanges groups the request by user, and validates it. It erases the salted passwords.
func userChanges(req *kmsg.AlterUserSCRAMCredentialsRequest, access *fsm.Access) (changes []*userChange) {
	byName := map[string]*userChange{}
	of := func(name string) *userChange {
		if byName[name] == nil {
			byName[name] = &userChange{UserChange: fsm.UserChange{Name: name}}
			changes = append(changes, byName[name])
		}
		return byName[name]
	}
	for _, d := range req.Deletions {
		if u := of(d.Name); u.err == nil {
			u.err = u.delete(credential.Mechanism(d.Mechanism), access)
		}
	}
	for i := range req.Upsertions {
		set := &req.Upsertions[i]
		if u := of(set.Name); u.err == nil {
			u.err = u.set(set)
		}
		clear(set.SaltedPassword)
	}
	return changes
}

func (u *userChange) delete(m credential.Mechanism, access *fsm.Access) error {
	if err := u.check(m, slices.Contains(u.Delete, m)); err != nil {
		return err
	}
	u.Delete = append(u.Delete, m)
	if user, found := access.User(u.Name); found {
		if _, found = user.Credential(m); found {
			return nil
		}
	}
	return refusef(kerr.ResourceNotFound, "user %.60q has no %s credential", u.Name, m)
}

func (u *userChange) set(q *kmsg.AlterUserSCRAMCredentialsRequestUpsertion) error {
	m := credential.Mechanism(q.Mechanism)
	_, twice := (&fsm.User{Credentials: u.Set}).Credential(m)
	if err := u.check(m, twice || len(u.Delete) > 0); err != nil {
		return err
	}
	c, err := credential.FromSaltedPassword(m, q.SaltedPassword, q.Salt, q.Iterations)
	if err != nil {
		return refuse(kerr.UnacceptableCredential, err.Error())
	}
	u.Set = append(u.Set, c)
	return nil
}

func (u *userChange) check(m credential.Mechanism, twice bool) error {
	switch err := fsm.Check(&fsm.AlterUsers{Items: []fsm.UserChange{{Name: u.Name}}}); {
	case err != nil:
		return refuse(kerr.UnacceptableCredential, err.Error())
	case m.Hash() == nil:
		return refusef(kerr.UnsupportedSaslMechanism, "unknown %s: want %s or %s", m, credential.SHA256,
			credential.SHA512)
	case twice:
		return refusef(kerr.DuplicateResource, "the request changes user %.60q twice: send separate requests", u.Name)
	}
	return nil
}

// describe returns the change for the audit trail, without secrets.
func (u *userChange) describe() string {
	var parts []string
	for _, m := range u.Delete {
		parts = append(parts, "delete "+m.String())
	}
	for _, c := range u.Set {
		parts = append(parts, "set "+c.String())
	}
	return strings.Join(parts, ", ")
}

// usersPerCommand keeps a command far below the size limit of a Raft entry.
const usersPerCommand = 256

// alterUsers makes valid changes, and stores their results in them.
func (c *call) alterUsers(changes []*userChange) {
	ctx, cancel := c.within(0)
	defer cancel()
	done := c.frame.conn.session.spare(c.node.State, c.frame.conn.opened)
	defer done()
	for chunk := range slices.Chunk(changes, usersPerCommand) {
		cmd := &fsm.AlterUsers{}
		for _, u := range chunk {
			cmd.Items = append(cmd.Items, u.UserChange)
		}
		out, err := c.node.ChangeAccess(ctx, cmd)
		for i, u := range chunk {
			if u.err = err; err == nil {
				u.err = out.Items[i].Err()
			}
		}
	}
}
