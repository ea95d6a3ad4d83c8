package kafka

import (
	"context"
	"fmt"
	"math"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
)

// AlterClientQuotas: v0-1
//
//   - Sets producer_byte_rate and consumer_byte_rate for a user, a client id, or a user's client id. A null name
//     sets the default. Rates are positive integers, in bytes per second. Each node enforces them independently once
//     it has applied the change.
//   - IP addresses and other quota keys get INVALID_REQUEST. Removing another key succeeds, because it is not set.
//   - Each entry is applied atomically.

func runAlterClientQuotas(c *call, req *kmsg.AlterClientQuotasRequest, resp *kmsg.AlterClientQuotasResponse) {
	ctx, cancel := c.within(0)
	defer cancel()
	for i := range req.Entries {
		q := &req.Entries[i]
		entry := kmsg.NewAlterClientQuotasResponseEntry()
		for _, e := range q.Entity {
			entity := kmsg.NewAlterClientQuotasResponseEntryEntity()
			entity.Type, entity.Name = e.Type, e.Name
			entry.Entity = append(entry.Entity, entity)
		}
		entry.ErrorCode, entry.ErrorMessage = c.adminAnswer(c.frame.change(acl.Cluster, acl.ClusterName,
			describeQuotaChange(q), req.ValidateOnly, func() error { return alterQuota(ctx, c.node, q, req.ValidateOnly) }))
		resp.Entries = append(resp.Entries, entry)
	}
}

// userQuotaKeys is the number of Kafka's keys for users and client ids. Strimzi lists all of them in each entry.
const userQuotaKeys = 4

// describeQuotaChange describes an entry for the audit trail. It ignores the parts beyond those of a valid entry.
func describeQuotaChange(q *kmsg.AlterClientQuotasRequestEntry) string {
	var entity, ops []string
	for _, e := range q.Entity[:min(len(q.Entity), 2)] {
		if e.Name == nil {
			entity = append(entity, fmt.Sprintf("default %.40s", e.Type))
		} else {
			entity = append(entity, fmt.Sprintf("%.40s %.*q", e.Type, acl.MaxText, *e.Name))
		}
	}
	for _, op := range q.Ops[:min(len(q.Ops), userQuotaKeys)] {
		if op.Remove {
			ops = append(ops, fmt.Sprintf("delete %.60s", op.Key))
		} else {
			ops = append(ops, fmt.Sprintf("set %.60s=%.16g", op.Key, op.Value))
		}
	}
	return "quota of " + strings.Join(entity, " and ") + ": " + strings.Join(ops, ", ")
}

func alterQuota(ctx context.Context, node Node, q *kmsg.AlterClientQuotasRequestEntry, validateOnly bool) error {
	change, err := quotaChange(q)
	if err != nil || validateOnly || !change.SetProduce && !change.SetFetch {
		return err
	}
	items, err := node.AlterClientQuotas(ctx, []fsm.QuotaChange{change})
	if err != nil {
		return err
	}
	return items[0].Err()
}

// quotaEntity parses the entity of an entry.
func quotaEntity(parts []kmsg.AlterClientQuotasRequestEntryEntity) (out fsm.QuotaEntity, err error) {
	if len(parts) == 0 {
		return out, refusef(kerr.InvalidRequest, "the entity is empty: name a %s, a %s or both", entityUser, entityClient)
	}
	for _, e := range parts {
		part, limit := &out.User, acl.MaxText
		if e.Type == entityClient {
			part, limit = &out.Client, maxClientID
		}
		switch name := quotaName(e.Name); {
		case e.Type != entityUser && e.Type != entityClient:
			return out, refusef(kerr.InvalidRequest, "entity type %.40q: only %s and %s have quotas", e.Type, entityUser,
				entityClient)
		case part.Match != fsm.QuotaAbsent:
			return out, refusef(kerr.InvalidRequest, "entity type %s is listed more than once", e.Type)
		case len(name.Name) > limit:
			return out, refusef(kerr.InvalidRequest, "the %s has %d bytes; the limit is %d", e.Type, len(name.Name), limit)
		case e.Type == entityUser && e.Name != nil && *e.Name == "":
			return out, refuse(kerr.InvalidRequest, "the user name is empty: use null for the default")
		default:
			*part = name
		}
	}
	return out, nil
}

// quotaChange parses one entry of the request.
func quotaChange(q *kmsg.AlterClientQuotasRequestEntry) (out fsm.QuotaChange, err error) {
	if out.Entity, err = quotaEntity(q.Entity); err != nil {
		return out, err
	}
	for i := range q.Ops {
		op := &q.Ops[i]
		field, set := &out.Produce, &out.SetProduce
		switch op.Key {
		case quotaProducer:
		case quotaConsumer:
			field, set = &out.Fetch, &out.SetFetch
		default:
			if op.Remove {
				continue
			}
			return out, refuse(kerr.InvalidRequest,
				fmt.Sprintf("quota %.60q is not supported: use %s or %s", op.Key, quotaProducer, quotaConsumer))
		}
		if *set {
			return out, refuse(kerr.InvalidRequest, fmt.Sprintf("%s is listed more than once", op.Key))
		}
		*set = true
		if op.Remove {
			continue
		}

		if !(op.Value >= 1 && op.Value <= fsm.MaxQuota) || op.Value != math.Trunc(op.Value) {
			return out, refuse(kerr.InvalidRequest,
				fmt.Sprintf("%s=%g: must be an integer from 1 to %d (bytes per second)", op.Key, op.Value, int64(fsm.MaxQuota)))
		}
		*field = int64(op.Value)
	}
	return out, nil
}
