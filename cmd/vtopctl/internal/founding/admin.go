package founding

import (
	"context"
	"slices"

	"github.com/vtop-log/vtop/audit"
	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// TakesPasswords reports whether a Kafka port of one of the nodes does.
func (s Survey) TakesPasswords() bool {
	return slices.ContainsFunc(s.Answered(), func(n Node) bool {
		return n.Local.Passwords != nil && n.Local.Passwords.Accepted
	})
}

// CheckBackupKeys refuses nodes whose backups would lose the first user's password.
func (s Survey) CheckBackupKeys() error {
	for _, n := range s.Answered() {
		if p := n.Local.Passwords; p != nil && p.NeedsKey && s.TakesPasswords() {
			return adminapi.Errorf(adminapi.CodeConflict, "no cluster was created: node %s has logins and a store, but no "+
				"backup key, so a restore would have no users", n.Local.Node).
				WithHint("give all nodes the same --backup-key-file, or else --backup-without-passwords")
		}
	}
	return nil
}

// HasTopics reports whether the cluster has other topics than vtop's own.
func HasTopics(ctx context.Context, f *fleet.Fleet) (bool, error) {
	topics, err := fleet.Ask(ctx, f, fleet.AskTime, adminapi.ListTopics, adminapi.None{})
	return slices.ContainsFunc(topics, func(t adminapi.Topic) bool { return t.Name != audit.Topic }), err
}

// Untouched reports whether nobody has begun to use the cluster. Only then may a first administrator appear in it.
func Untouched(ctx context.Context, f *fleet.Fleet, access *adminapi.ACLStatus) (bool, error) {
	if access.Users+access.ACLs > 0 {
		return false, nil
	}
	restore, err := fleet.Ask(ctx, f, fleet.AskTime, adminapi.GetRestore, adminapi.None{})
	if err != nil || restore.State != adminapi.RestoreNone {
		return false, err
	}
	used, err := HasTopics(ctx, f)
	return !used && err == nil, err
}
