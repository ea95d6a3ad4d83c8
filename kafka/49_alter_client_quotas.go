package kafka

import (
	"context"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/fsm"
)

// AlterClientQuotas: v0-1
//
//   - Sets producer_byte_rate and consumer_byte_rate for a client id. A null name sets the default. Rates are
//     positive integers, in bytes per second. Each node enforces them independently once it has applied the change.
//   - Users, IP addresses and other quota keys get INVALID_REQUEST.
//   - Each entry is applied atomically.

func runAlterClientQuotas(c *call, kreq kmsg.Request) (kmsg.Response, error) {
	req := kreq.(*kmsg.AlterClientQuotasRequest)
	resp := req.ResponseKind().(*kmsg.AlterClientQuotasResponse)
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
		if err := c.alterQuota(ctx, q, req.ValidateOnly); err != nil {
			entry.ErrorCode, entry.ErrorMessage = c.adminAnswer(err)
		}
		resp.Entries = append(resp.Entries, entry)
	}
	return resp, nil
}

func (c *call) alterQuota(ctx context.Context, q *kmsg.AlterClientQuotasRequestEntry, validateOnly bool) error {
	if err := c.node.Ready(); err != nil {
		return err
	}
	change, err := quotaChange(q)
	if err != nil || validateOnly || !change.SetProduce && !change.SetFetch {
		return err
	}
	items, err := c.node.AlterClientQuotas(ctx, []fsm.QuotaChange{change})
	if err != nil {
		return err
	}
	return items[0].Err()
}

// quotaChange parses one entry of the request.
func quotaChange(q *kmsg.AlterClientQuotasRequestEntry) (out fsm.QuotaChange, err error) {
	if len(q.Entity) != 1 || q.Entity[0].Type != entityClient {
		return out, refuse(kerr.InvalidRequest,
			"the entity must be exactly one "+entityClient+": quotas for users and IP addresses are not supported")
	}
	if name := q.Entity[0].Name; name != nil {
		out.Client = *name
	} else {
		out.Default = true
	}
	if len(out.Client) > maxClientID {
		return out, refuse(kerr.InvalidRequest,
			fmt.Sprintf("the client id has %d bytes; the limit is %d", len(out.Client), maxClientID))
	}
	for i := range q.Ops {
		op := &q.Ops[i]
		field, set := &out.Produce, &out.SetProduce
		switch op.Key {
		case quotaProducer:
		case quotaConsumer:
			field, set = &out.Fetch, &out.SetFetch
		default:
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
