package console

import (
	"cmp"
	"net/url"
	"strings"
	"sync"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// A tab can outlive its console, and the next console on that port may be for another cluster. A console can outlive
// its cluster too: a tunnel at its endpoint may be opened to another one. This file keeps a form with its cluster.

// identity is safe for concurrent use.
type identity struct {
	// console is random. It also distinguishes a cluster from a copy of its disks, which has the same id.
	console string
	// label and endpoint are those of the Config.
	label, endpoint string

	mu sync.Mutex
	// first and last are the ids that the nodes have reported. They are empty until a node has.
	first, last string
}

func (i *identity) see(id string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.first, i.last = cmp.Or(i.first, id), cmp.Or(id, i.last)
}

// clusterName is what each page says about its cluster.
type clusterName struct {
	// Name is the label, or else the endpoint.
	Name, ID, Console string
	// Former is set if the console was started for another cluster.
	Former string
}

func (i *identity) clusterName() clusterName {
	i.mu.Lock()
	defer i.mu.Unlock()
	endpoint, _, _ := strings.Cut(i.endpoint, ",")
	n := clusterName{Name: cmp.Or(i.label, endpoint), ID: i.last, Console: i.console}
	if n.ID != i.first {
		n.Name, n.Former = "another cluster", strings.TrimSpace(i.label+" "+i.first)
	}
	return n
}

// origin is the value of a form's field "cluster".
func (n clusterName) origin() string { return n.Console + " " + n.ID }

// askID finds out which cluster responds. Only the status and the backups have its id, and the latter cost less.
func (s *source) askID() error {
	b, err := query(s, adminapi.GetBackups, adminapi.None{})
	if err == nil {
		s.identity.see(b.ClusterID)
	} else if fleet.HasCode(err, adminapi.CodeNotFound) { // a release without backups
		_, err = s.status()
	}
	return err
}

// checkOrigin refuses a form of another console or cluster. Only a dry run may be without one, or come from a time when
// the id was not known.
func (i *identity) checkOrigin(form url.Values, confirmed bool) error {
	now, origin := i.clusterName(), form.Get("cluster")
	switch {
	case now.Former != "":
		return adminapi.Errorf(adminapi.CodeNotAllowed, "this console was started for cluster %s, but now reaches "+
			"cluster %s: nothing was changed", now.Former, now.ID).WithHint("check its --endpoint, and start it again")
	case origin == now.origin(), !confirmed && (origin == "" || origin == clusterName{Console: now.Console}.origin()):
		form.Set("cluster", now.origin())
		return nil
	}
	return adminapi.Errorf(adminapi.CodeNotAllowed, "this form comes from an earlier console, which may have been for "+
		"another cluster: nothing was changed").
		WithHint("this console is for %s; if you mean that cluster, begin the change again", now.Name)
}

// checkDownload refuses a link from a page of another cluster, because a file does not name its own.
func (s *source) checkDownload(params url.Values) error {
	want := params.Get("cluster")
	if want == "" {
		return nil
	}
	_ = s.askID() // without an answer, the Kafka ports are compared with the last id
	if now := s.identity.clusterName(); want != now.ID {
		return adminapi.Errorf(adminapi.CodeNotAllowed, "this link is for cluster %s, but the console shows %s (%s)", want,
			now.Name, now.ID).WithHint("load the page of the link again")
	}
	return nil
}
