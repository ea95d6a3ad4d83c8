package imports

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
)

// Admin returns a client for further requests. They must change nothing.
func (c *Source) Admin() *kadm.Client { return kadm.NewClient(c.kafka) }

// Sizes returns the bytes of one replica of each topic, without tiered records. Unlike Metadata, Kafka's answer has the
// topics that the login may not see.
func (c *Source) Sizes(ctx context.Context) (map[string]int64, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTime)
	defer cancel()
	dirs, err := c.Admin().DescribeAllLogDirs(ctx, nil)
	largest, sizes := map[SourceRange]int64{}, map[string]int64{}
	dirs.Each(func(d kadm.DescribedLogDir) {
		d.Topics.Each(func(p kadm.DescribedLogDirPartition) {
			r := SourceRange{p.Topic, p.Partition}
			largest[r] = max(largest[r], p.Size)
		})
	})
	for r, bytes := range largest {
		sizes[r.Topic] += bytes
	}
	return sizes, err
}

// ACLs returns all entries, which are not checked. It fails with kerr.SecurityDisabled if the source has no authorizer.
func (c *Source) ACLs(ctx context.Context) (entries []acl.Entry, _ error) {
	req := kmsg.DescribeACLsRequest{ResourceType: kmsg.ACLResourceTypeAny, Operation: kmsg.ACLOperationAny,
		ResourcePatternType: kmsg.ACLResourcePatternTypeAny, PermissionType: kmsg.ACLPermissionTypeAny}
	resp, err := req.RequestWith(ctx, c.kafka)
	if err != nil {
		return nil, fmt.Errorf("ask for the ACLs: %w", err)
	}
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			entries = append(entries, acl.Entry{Type: acl.ResourceType(r.ResourceType), Name: r.ResourceName,
				Pattern: acl.Pattern(r.ResourcePatternType), Principal: a.Principal, Host: a.Host,
				Operation: acl.Operation(a.Operation), Permission: acl.Permission(a.PermissionType)})
		}
	}
	return entries, kerr.ErrorForCode(resp.ErrorCode)
}

// Quotas returns all client quotas.
func (c *Source) Quotas(ctx context.Context) (kadm.DescribedClientQuotas, error) {
	quotas, err := c.Admin().DescribeClientQuotas(ctx, false, nil)
	if isTooOld(err) {
		err = Refuse("list them with kafka-configs --describe --entity-type users, and again with clients. Then use "+
			"vtopctl quota set", "the source's version cannot list its quotas; Kafka can since 2.6")
	}
	return quotas, err
}

// Users returns the sorted names of the users that have SCRAM passwords.
func (c *Source) Users(ctx context.Context) (names []string, _ error) {
	users, err := c.Admin().DescribeUserSCRAMs(ctx)
	if isTooOld(err) {
		err = Refuse("if it has SCRAM passwords, list them with kafka-configs --describe --entity-type users. Then use "+
			"vtopctl user create", "the source's version cannot list its users; Kafka can since 2.7")
	}
	return slices.Sorted(maps.Keys(users)), err
}

// BrokerSettings returns the settings of one broker that have a value.
func (c *Source) BrokerSettings(ctx context.Context, broker int32) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTime)
	defer cancel()
	described, err := c.Admin().DescribeBrokerConfigs(ctx, broker)
	out := map[string]string{}
	for _, r := range described {
		err = cmp.Or(err, r.Err)
		for _, setting := range r.Configs {
			out[setting.Key] = setting.MaybeValue()
		}
	}
	return out, err
}

// ServesOldClients reports whether the source answers the fetches of clients from before Kafka 0.11.
func (c *Source) ServesOldClients(ctx context.Context) bool {
	const firstWithFormat2 = 4
	resp, err := kmsg.NewPtrApiVersionsRequest().RequestWith(ctx, c.kafka)
	return err == nil && slices.ContainsFunc(resp.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool {
		return k.ApiKey == kmsg.Fetch.Int16() && k.MinVersion < firstWithFormat2
	})
}
