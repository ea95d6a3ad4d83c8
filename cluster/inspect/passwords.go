package inspect

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/vtop-log/vtop/cluster"
	"github.com/vtop-log/vtop/cluster/inspect/internal/lookup"
	"github.com/vtop-log/vtop/cluster/inspect/internal/survey"
	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/base/kind"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// passwords combines what the nodes do with the passwords of users. A node that has not answered, or that runs an older
// release, is never the reason for a refusal or a problem.
type passwords struct {
	users int
	// mayLogIn is false if every node is known to take no passwords.
	mayLogIn bool
	// omitting has the nodes with a store but no key. needKey has those of them that have not given up the passwords.
	omitting, needKey []string
	// keys has a node for each backup key.
	keys map[string]string
}

func passwordsOf(sv *survey.Survey) passwords {
	p := passwords{users: lookup.Count(sv.State.Access().Users()), keys: map[string]string{}}
	for _, name := range lookup.Members(sv.State) {
		local := sv.Locals[name]
		if local == nil || local.Passwords == nil {
			p.mayLogIn = true
			continue
		}
		own := local.Passwords
		p.mayLogIn = p.mayLogIn || own.Accepted
		if own.Omitted {
			p.omitting = append(p.omitting, string(name))
		}
		if own.NeedsKey {
			p.needKey = append(p.needKey, string(name))
		}
		if own.KeyID != "" {
			p.keys[own.KeyID] = string(name)
		}
	}
	return p
}

// risk says why a restore may not bring the users back, or returns "" if it will, or if all nodes have accepted that.
func (p passwords) risk() string {
	switch keyed := slices.Sorted(maps.Values(p.keys)); {
	case len(keyed) > 1:
		return fmt.Sprintf("%s have different backup keys, so no key opens the passwords in all backups",
			phrase.SomeOf(keyed))
	case len(keyed) == 1 && len(p.omitting) > 0:
		return fmt.Sprintf("the backup key of %s is missing on %s, so some backups lack the passwords", keyed[0],
			phrase.SomeOf(p.omitting))
	case len(p.needKey) > 0:
		return fmt.Sprintf("the backup key is missing on %s, so backups lack the passwords", phrase.SomeOf(p.needKey))
	}
	return ""
}

// refuseUser returns why a new user would be of no use, or would be lost in a restore. If the cluster has users
// already, the status reports the latter, and one more user does not make it worse.
func (p passwords) refuseUser(name string) error {
	if !p.mayLogIn {
		return adminapi.Errorf(adminapi.CodeConflict, "user %q could not log in: no Kafka port of any node takes passwords",
			name).WithHint("restart the nodes with --kafka-sasl-mechanisms SCRAM-SHA-512. Add --kafka-allow-anonymous " +
			"to keep serving the clients that have no login yet")
	}
	if risk := p.risk(); risk != "" && p.users == 0 {
		return adminapi.Errorf(adminapi.CodeConflict, "a restore might not bring user %q back: %s", name, risk).
			WithHint("%s", archive.KeyRemedy)
	}
	return nil
}

// pointState returns the state of a point that has all records, or "" if that is plainly complete. It follows from
// the present users and settings, because the metadata does not say which key a point has.
func (p passwords) pointState() string {
	switch {
	case p.users == 0:
	case len(p.keys) == 0 && len(p.omitting) > 0:
		return archive.StateNoPasswords
	case p.risk() != "":
		return archive.StateKeysDiffer
	}
	return ""
}

// addStatus qualifies the line about backups, and adds a problem unless the passwords were given up.
func (p passwords) addStatus(s *adminapi.Status, hasBackup, lastLacksThem bool) {
	if hasBackup && (lastLacksThem || p.pointState() != "") {
		s.Backup += ", but a restore may lack the users"
	}
	if risk := p.risk(); risk != "" && p.users > 0 {
		s.Problems = append(s.Problems, adminapi.Problem{Kind: kind.BackupPasswords, Subject: "backups",
			Message: fmt.Sprintf("a restore may not bring back %s: %s", phrase.Counted(p.users, "user"), risk),
			Hint:    archive.KeyRemedy + "; the records are still backed up"})
	}
}

// keyless reports whether the metadata counts the point with this index as one without passwords.
func keyless(b fsm.Backups, index uint64) bool {
	return b.KeylessTo != 0 && b.KeylessFrom <= index && index <= b.KeylessTo
}

// markPoints replaces the state of the complete points if they may lack the passwords.
func (a *Admin) markPoints(ctx context.Context, n *cluster.Node, b *adminapi.Backups) {
	var state string
	if b.Off == "" && lookup.Count(n.State().Access().Users()) > 0 {
		p := passwordsOf(a.survey(ctx, n, adminapi.LocalRequest{}))
		if state = p.pointState(); state != "" {
			b.UsersWithoutPassword = p.users
		}
	}
	points := []*adminapi.Point{b.Last, b.LastComplete}
	for _, list := range [][]adminapi.Point{b.Points, b.BeforeLosses} {
		for i := range list {
			points = append(points, &list[i])
		}
	}
	recorded := n.State().Backups()
	for _, point := range points {
		switch {
		case point == nil || point.StaleRanges > 0:
		case keyless(recorded, point.Index):
			point.State = archive.StateNoPasswords
		case state != "":
			point.State = state
		}
	}
}
