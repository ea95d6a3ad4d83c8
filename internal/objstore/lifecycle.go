package objstore

import (
	"cmp"
	"context"
	"strings"
)

// ExpiringRules returns the ids of the bucket's lifecycle rules that can delete or archive objects of a folder. It
// returns none if the rules cannot be read, because vtop does not need that right.
func ExpiringRules(ctx context.Context, store Store, folder string) (ids []string) {
	b, ok := store.(*bucket)
	if !ok {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, b.opt.Stall)
	defer cancel()
	config, err := b.client.GetBucketLifecycle(ctx, b.bucket)
	if err != nil {
		return nil
	}
	ours := b.prefix + folder + "/"
	for _, rule := range config.Rules {
		filter, class := rule.RuleFilter, rule.Transition.StorageClass
		prefix := cmp.Or(rule.Prefix, filter.Prefix, filter.And.Prefix)
		overlaps := strings.HasPrefix(ours, prefix) || strings.HasPrefix(prefix, ours)
		needsTag := filter.Tag.Key != "" || len(filter.And.Tags) > 0
		harms := !rule.Expiration.IsDaysNull() || !rule.Expiration.IsDateNull() || class == "GLACIER" ||
			class == "DEEP_ARCHIVE"
		if rule.Status == "Enabled" && overlaps && !needsTag && harms {
			ids = append(ids, rule.ID)
		}
	}
	return ids
}
