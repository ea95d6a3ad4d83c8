package founding

import (
	"cmp"
	"slices"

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
	if !s.TakesPasswords() {
		return nil
	}
	const hint = "give all nodes the same --backup-key-file, or else --backup-without-passwords"
	var key string
	for _, n := range s.Answered() {
		switch p := n.Local.Passwords; {
		case p == nil:
		case p.NeedsKey:
			return adminapi.Errorf(adminapi.CodeConflict, "no cluster was created: node %s has a store, but no backup key, "+
				"so a restore would have no users", n.Local.Node).WithHint(hint)
		case key != "" && p.KeyID != "" && p.KeyID != key:
			return adminapi.Errorf(adminapi.CodeConflict, "no cluster was created: node %s has another backup key than "+
				"the nodes before it", n.Local.Node).WithHint(hint)
		default:
			key = cmp.Or(key, p.KeyID)
		}
	}
	return nil
}
