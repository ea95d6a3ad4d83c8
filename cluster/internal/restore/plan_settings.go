package restore

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/vtop-log/vtop/fsm"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// addSettings decides about the users, and counts what a complete restore adds to the topics.
func (p *planner) addSettings(cmd *fsm.BeginRestore) error {
	if !cmd.Cluster {
		if now, then := p.st.Defaults(), p.point.Defaults; !maps.Equal(now, then) {
			p.notef("the cluster defaults are %s, but were %s", defaultsText(now), defaultsText(then))
		}
		return nil
	}
	pt := p.point
	p.out.Cluster = &adminapi.RestoredCluster{ACLs: len(pt.ACLs), ACLMode: pt.ACLMode.String(), Quotas: len(pt.Quotas),
		Defaults: len(pt.Defaults), MissingUsers: []string{}}
	if cmd.Users = len(pt.Credentials) > 0 && !p.req.WithoutPasswords; cmd.Users {
		users, err := p.users(pt)
		p.out.Cluster.Users = len(users)
		return err
	}
	if len(pt.Users) > 0 {
		p.out.Cluster.MissingUsers = pt.Users
		p.notef("users are not restored without their passwords. Their ACLs and quotas are, so create them again: %s",
			strings.Join(pt.Users, ", "))
	}
	return nil
}

func defaultsText(settings map[string]string) string {
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		pairs = append(pairs, key+"="+settings[key])
	}
	return cmp.Or(strings.Join(pairs, ","), "none")
}

// users decrypts the users of a point.
func (s *Service) users(p *archive.Point) ([]fsm.User, error) {
	const remedy = "start every vtopd with the key of that backup, or restore with --without-passwords"
	if s.Key == nil {
		return nil, refusef("the passwords in the point are encrypted, but node %s has no --backup-key-file: %s", s.Self,
			remedy)
	}
	users, err := p.OpenUsers(s.Key)
	if err != nil {
		return nil, refusef("%w on node %s: %s", err, s.Self, remedy)
	}
	return users, nil
}
