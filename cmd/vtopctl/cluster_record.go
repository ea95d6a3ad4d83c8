package main

import (
	"cmp"
	"fmt"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/cmd/internal/profiles"
	"github.com/vtop-log/vtop/cmd/vtopctl/internal/founding"
	"github.com/vtop-log/vtop/cmd/vtopctl/internal/plan"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// idRecord is a place outside the nodes that remembers their cluster.
type idRecord struct {
	// name is for messages. id is empty before the cluster is created.
	name, id string
	save     func(id string) error
}

// idRecords are the command's profile, and the plan that its CA belongs to.
type idRecords []idRecord

func (o *options) idRecords() (all idRecords, _ error) {
	if chosen := o.target.Profile; chosen != nil {
		all = append(all, idRecord{"profile " + chosen.Name, chosen.ClusterID, func(id string) error {
			p, err := profiles.UserDir().Load(chosen.Name) // chosen lacks the settings that flags override
			if err != nil {
				return err
			}
			p.ClusterID = id
			return profiles.UserDir().Save(p)
		}})
	}
	dir := plan.RecordOf(o.tls.CA)
	id, err := dir.Cluster()
	if dir != "" {
		all = append(all, idRecord{"the plan in " + string(dir), id, dir.Set})
	}
	return all, err
}

// check refuses nodes that are not in the recorded cluster, unless that is the lost one. found is their cluster, or "".
func (all idRecords) check(nodes founding.Survey, found, lost string) error {
	for _, r := range all {
		switch {
		case r.id == "", r.id == found, r.id == lost:
		case found != "":
			other := &fleet.OtherClusterError{Addr: nodes.Member().Endpoint, Got: found, Want: r.id}
			return adminapi.Errorf(adminapi.CodeConflict, "%s", other).WithHint("%s is for the latter. If that cluster "+
				"was replaced, add --replace %s", r.name, r.id)
		default:
			return adminapi.Errorf(adminapi.CodeConflict, "no cluster was created: %s is for cluster %s, but the node at "+
				"%s is empty", r.name, r.id, nodes.Answered()[0].Endpoint).WithHint("if the nodes' disks are not mounted, "+
				"stop the nodes and mount them. If that cluster is lost for good, add --replace %s", r.id)
		}
	}
	return nil
}

// save records a cluster where it is missing. With "", it writes each record as it is, to show that this is possible.
func (all idRecords) save(id string) error {
	for _, r := range all {
		if id != "" && r.id == id {
			continue
		}
		if err := r.save(cmp.Or(id, r.id)); err != nil {
			return fmt.Errorf("%s cannot record the cluster's id: %w", r.name, err)
		}
	}
	return nil
}
