package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vtop-log/vtop/internal/service/defaults"
	"github.com/vtop-log/vtop/topicconfig"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// advisor is the records.Advisor that asks the admin port.
type advisor struct {
	*options
	// user is the name of the Kafka login. It is empty if a token or a certificate has the name.
	user     string
	clientID string
}

// adviceTime limits each question, because the answer only improves a message.
const adviceTime = 3 * time.Second

// Compacted implements records.Advisor.
func (a advisor) Compacted(ctx context.Context, topic string) (compacted, known bool) {
	topics, _ := ask(ctx, a.options, adviceTime, adminapi.ListTopics, adminapi.None{}) // none after an error
	for _, t := range topics {
		if t.Name == topic {
			return topicconfig.Parse(defaults.Changed(t.Defaults, t.Config, nil)).Compact, true
		}
	}
	return false, false
}

// Outage implements records.Advisor.
func (a advisor) Outage(ctx context.Context, topic string, ranges []int32) string {
	status, err := ask(ctx, a.options, adviceTime, adminapi.GetStatus, adminapi.None{})
	if err != nil {
		return ""
	}
	down := ""
	for _, n := range status.Nodes {
		if !n.Alive {
			down += "; " + n.Name + " is down"
		}
	}
	for _, p := range status.Problems {
		r, err := rangeArg(p.Subject)
		if err == nil && strings.HasPrefix(p.Kind, "range_") && r.Topic == topic && slices.Contains(ranges, r.Range) {
			return fmt.Sprintf("%s is unavailable (%s)%s; see vtopctl status", p.Subject, p.Message, down)
		}
	}
	return ""
}

// Quota implements records.Advisor. It names each quota that matches the login, and leaves their order to the nodes.
func (a advisor) Quota(ctx context.Context, writes bool) string {
	quotas, err := ask(ctx, a.options, adviceTime, adminapi.ListQuotas, adminapi.None{})
	if err != nil {
		return ""
	}
	var found []string
	for _, q := range quotas {
		rate := q.Consume
		if writes {
			rate = q.Produce
		}
		if rate != nil && (q.User == nil || a.user == "" || *q.User == a.user) &&
			(q.ClientID == nil || *q.ClientID == a.clientID) {
			found = append(found, quotaText(rate)+" for "+entityText(q.QuotaEntity))
		}
	}
	const mostListed = 3
	switch {
	case len(found) > mostListed:
		return ""
	case len(found) > 0:
		return "the quota of " + strings.Join(found, " or of ")
	case writes:
		return "the nodes' --produce-quota"
	}
	return "the nodes' --fetch-quota"
}

func entityText(e adminapi.QuotaEntity) string {
	var parts []string
	add := func(kind string, name *string, isDefault bool) {
		if name != nil {
			parts = append(parts, kind+" "+*name)
		} else if isDefault {
			parts = append(parts, "the default "+kind)
		}
	}
	add("user", e.User, e.DefaultUser)
	add("client id", e.ClientID, e.DefaultClientID)
	return strings.Join(parts, " with ")
}
