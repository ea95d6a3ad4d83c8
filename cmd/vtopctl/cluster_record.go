package main

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/vtop-log/vtop/cmd/internal/fleet"
	"github.com/vtop-log/vtop/cmd/internal/profiles"
	"github.com/vtop-log/vtop/cmd/vtopctl/internal/founding"
	"github.com/vtop-log/vtop/cmd/vtopctl/internal/plan"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// idRecord is a place outside the nodes that remembers their cluster.
type idRecord struct {
	name string
	// Origin is what the record had when the command began.
	plan.Origin
	save func(plan.Origin) error
}

// idRecords are the command's profile, and the plan that its CA belongs to.
type idRecords []idRecord

func (o *options) idRecords() (all idRecords, _ error) {
	if chosen := o.target.Profile; chosen != nil {
		origin := plan.Origin{Cluster: chosen.ClusterID, FirstDisk: chosen.FirstDisk}
		all = append(all, idRecord{"profile " + chosen.Name, origin, func(to plan.Origin) error {
			p, err := profiles.UserDir().Load(chosen.Name) // chosen lacks the settings that flags override
			if err != nil {
				return err
			}
			p.ClusterID, p.FirstDisk = to.Cluster, to.FirstDisk
			return profiles.UserDir().Save(p)
		}})
	}
	dir := plan.RecordOf(o.tls.CA)
	origin, err := dir.Get()
	if dir != "" {
		all = append(all, idRecord{"the plan in " + string(dir), origin, dir.Set})
	}
	return all, err
}

// check refuses nodes that are not those of a record, unless it has the id lost. found is their cluster, or "".
func (all idRecords) check(nodes founding.Survey, found, lost string) error {
	for _, r := range all {
		hasFirstDisk := slices.ContainsFunc(nodes.Answered(), func(n founding.Node) bool {
			return n.Local.StorageID == r.FirstDisk
		})
		id := cmp.Or(r.Cluster, r.FirstDisk)
		hint := "if the nodes' disks are not mounted, stop the nodes and mount them. If they are lost for good, add " +
			"--replace " + id
		switch {
		case id == "", id == found, id == lost, r.Cluster == "" && (found != "" || hasFirstDisk):
		case found != "":
			other := &fleet.OtherClusterError{Addr: nodes.Member().Endpoint, Got: found, Want: id}
			return adminapi.Errorf(adminapi.CodeConflict, "%s", other).WithHint("%s is for the latter. If that cluster "+
				"was replaced, add --replace %s", r.name, id)
		case r.Cluster != "":
			return adminapi.Errorf(adminapi.CodeConflict, "no cluster was created: %s is for cluster %s, but the node at "+
				"%s is empty", r.name, id, nodes.Answered()[0].Endpoint).WithHint("%s", hint)
		case nodes.Silence() != nil:
			return nodes.Silence()
		default:
			return adminapi.Errorf(adminapi.CodeConflict, "no cluster was created: %s shows an interrupted run, which may "+
				"have created one on the disk %s, but no node has that disk", r.name, id).WithHint("%s", hint)
		}
	}
	return nil
}

// create records the first node's disk before it asks for the cluster, so that no cluster exists without a record.
func (all idRecords) create(nodes founding.Survey, ask func() (*adminapi.InitResult, error)) (*adminapi.InitResult,
	error) {
	for i, r := range all {
		if err := r.save(plan.Origin{FirstDisk: nodes[0].Local.StorageID}); err != nil {
			return nil, errors.Join(fmt.Errorf("no cluster was created, because %s cannot record it: %w", r.name, err),
				all[:i].undo())
		}
	}
	result, err := ask()
	if fleet.HasCode(err, adminapi.CodeNotReady, adminapi.CodeConflict) { // the node has not created one
		err = cmp.Or(all.undo(), err)
	}
	return result, err
}

func (all idRecords) undo() (err error) {
	for _, r := range all {
		err = errors.Join(err, r.save(r.Origin))
	}
	return err
}

// confirm records the cluster where it is missing.
func (all idRecords) confirm(cluster string) error {
	for _, r := range all {
		if r.Cluster == cluster {
			continue
		}
		if err := r.save(plan.Origin{Cluster: cluster}); err != nil {
			return fmt.Errorf("%s cannot record its id: %w", r.name, err)
		}
	}
	return nil
}
