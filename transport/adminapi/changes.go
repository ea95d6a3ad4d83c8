package adminapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/vtop-log/vtop/acl"
)

// changer is the request of a call that changes something.
type changer interface {
	// changes describes a request that has passed its check, with at least one item. It names each field that it
	// includes, so that a new field with a secret cannot reach the audit trail by accident.
	changes() []change
}

// change is the resource and the detail of an audit event.
type change struct {
	resource, detail string
	// detailIfOK, if set, replaces detail after a success.
	detailIfOK string
}

const clusterResource = "Cluster:" + acl.ClusterName

type fields map[string]any

// changeOf returns one change whose detail is a JSON object.
func changeOf(resource string, f fields) []change {
	if len(f) == 0 {
		return []change{{resource: resource}}
	}
	detail, _ := json.Marshal(f) // the values came from JSON
	return []change{{resource: resource, detail: string(detail)}}
}

// changeOfSettings is changeOf with the topic settings in one more field. Their values are included only if vtop has
// accepted them, because a refused one may be a password.
func changeOfSettings(resource string, f fields, field string, settings map[string]string) []change {
	f[field] = slices.Sorted(maps.Keys(settings))
	out := changeOf(resource, f)
	f[field] = settings
	out[0].detailIfOK = changeOf("", f)[0].detail
	return out
}

// topicResource names one range, or the topic if index is AllRanges, or the cluster if topic is empty.
func topicResource(topic string, index int32) string {
	switch {
	case topic == "":
		return clusterResource
	case index == AllRanges:
		return "Topic:" + topic
	}
	return fmt.Sprintf("Range:%s/%d", topic, index)
}

func (None) changes() []change { return changeOf(clusterResource, nil) }

func (r InitRequest) changes() []change {
	f := fields{"nodes": r.Nodes}
	if r.Admin != nil {
		f["admin"] = r.Admin.Name
	}
	return changeOf(clusterResource, f)
}

func (r PauseRequest) changes() []change { return changeOf(clusterResource, fields{"why": r.Why}) }

func (r GossipKey) changes() []change { return changeOf(clusterResource, fields{"step": r.Step}) }

func (r TopicRequest) changes() []change { return changeOf("Topic:"+r.Topic, nil) }

func (r CreateTopicRequest) changes() []change {
	return changeOfSettings("Topic:"+r.Name, fields{"ranges": r.Ranges, "replicas": r.Replicas}, "config", r.Config)
}

func (r AlterTopicRequest) changes() []change {
	return changeOf("Topic:"+r.Topic, fields{"replication_factor": r.ReplicationFactor})
}

func (r ConfigureTopicRequest) changes() []change {
	return changeOfSettings("Topic:"+r.Topic, fields{"delete": r.Delete}, "set", r.Set)
}

// changes omits the store, because a refused URL may have a secret.
func (r RestoreRequest) changes() []change {
	return changeOfSettings(clusterResource, fields{"at": r.At, "point": r.Point, "topics": r.Topics, "as": r.As,
		"groups": r.Groups, "dry_run": r.DryRun}, "config", r.Config)
}

func (r UndeleteRequest) changes() []change {
	return changeOf("Topic:"+r.Topic, fields{"id": r.ID, "as": r.As, "dry_run": r.DryRun})
}

func (r ConfigureGroupRequest) changes() []change {
	return changeOfSettings("Group:"+r.Group, fields{"delete": r.Delete}, "set", r.Set)
}

func (r DeleteOffsetsRequest) changes() []change {
	return changeOf("Group:"+r.Group, fields{"topic": r.Topic, "range": r.Range})
}

func (r TransferRequest) changes() []change {
	return changeOf(topicResource(r.Topic, r.Range), fields{"to": r.To})
}

func (r SealRequest) changes() []change {
	return changeOf(topicResource(r.Topic, r.Range), fields{"epoch": r.Epoch})
}

func (r RecoverRequest) changes() []change {
	return changeOf(topicResource(r.Topic, r.Range), fields{"from": r.From, "empty": r.Empty, "dry_run": r.DryRun})
}

func (r RepairRequest) changes() []change {
	return changeOf(topicResource(r.Topic, r.Range), fields{"destination": r.Destination, "all": r.All,
		"replaces": r.Replaces, "add": r.Add, "seal_tail": r.SealTail, "sources": r.Sources, "dry_run": r.DryRun})
}

func (r RepairID) changes() []change { return changeOf("Repair:"+strconv.FormatUint(r.ID, 10), nil) }

func (r ScrubRequest) changes() []change {
	return changeOf(topicResource(r.Topic, r.Range), fields{"max_rate": r.MaxRate})
}

func (r SetAsideRequest) changes() []change { return changeOf(clusterResource, fields{"node": r.Node}) }

func (r NodeRequest) changes() []change { return changeOf("Node:"+r.Node, nil) }

func (r DrainRequest) changes() []change {
	return changeOf("Node:"+r.Node, fields{"cancel": r.Cancel, "dry_run": r.DryRun})
}

func (r ReplaceRequest) changes() []change {
	return changeOf("Node:"+r.Node, fields{"with": r.With, "accept_data_loss": r.AcceptDataLoss, "dry_run": r.DryRun})
}

func (r DrillRequest) changes() []change {
	f := fields{"fault": r.Fault, "pause_ms": r.PauseMS, "topic": r.Topic, "range": r.Range}
	if r.Fault == DrillSlowDisk {
		f["sync_delay_ms"] = r.SyncDelayMS
	}
	return changeOf("Node:"+r.Node, f)
}

func (r GroupRequest) changes() []change { return changeOf("Group:"+r.ID, nil) }

// changes has an item for each group, or one for a dry run.
func (r DeleteGroupsRequest) changes() (out []change) {
	if r.DryRun {
		return changeOf(clusterResource, fields{"groups": len(r.Groups), "idle_ms": r.IdleMS, "dry_run": true})
	}
	detail := changeOf("", fields{"idle_ms": r.IdleMS, "force": r.Force})[0].detail
	for _, id := range r.Groups {
		out = append(out, change{resource: "Group:" + string(id), detail: detail})
	}
	return out
}

func (r ResetRequest) changes() []change {
	return changeOf("Group:"+r.Group, fields{"topic": r.Topic, "range": r.Range, "to": r.To, "offset": r.Offset,
		"time": r.Time, "dry_run": r.DryRun})
}

func (r TransactionRequest) changes() []change {
	return changeOf(acl.TransactionalID.String()+":"+r.ID, fields{"number": r.Number})
}

func (r UserRequest) changes() []change { return changeOf("User:"+r.Name, nil) }

func (r PasswordRequest) changes() []change { return changeOf("User:"+r.Name, nil) }

func (r CreateUserRequest) changes() []change {
	return changeOf("User:"+r.Name, fields{"admin": r.Admin})
}

func (r ACLModeRequest) changes() []change { return changeOf(clusterResource, fields{"mode": r.Mode}) }

// changes has an item for each ACL, because the audit trail shortens a long detail.
func (r ACLsRequest) changes() (out []change) {
	entries, _ := Entries(r.ACLs)
	for _, e := range entries {
		out = append(out, change{resource: e.Type.String() + ":" + e.Name, detail: e.String()})
	}
	return out
}

// A response with the method incomplete can report a failure although the call returned no error.

// itemErrors has the result of each item of changer.changes.
type itemErrors []error

func (itemErrors) Error() string { return "the items have separate results" }

// resultOf returns the result of one of n items, given that of their call.
func resultOf(call error, item, n int) error {
	each, ok := errors.AsType[itemErrors](call)
	switch {
	case !ok:
		return call
	case len(each) != n: // a dry run
		return nil
	}
	return each[item]
}

func (r GroupDeletions) incomplete() error {
	each := make(itemErrors, len(r))
	for i := range r {
		if r[i].Error != nil {
			each[i] = r[i].Error
		}
	}
	return each
}

func (r *RemoveResult) incomplete() error {
	if r.Removed {
		return nil
	}
	return errors.New("the node still has leases or replicas")
}

func (r *SetAsideList) incomplete() error {
	if len(r.Unanswered) == 0 {
		return nil
	}
	return errors.New("not all nodes have answered")
}

func (r *GossipRotation) incomplete() error {
	if r.Done {
		return nil
	}
	return errors.New("not all nodes have taken all steps")
}
