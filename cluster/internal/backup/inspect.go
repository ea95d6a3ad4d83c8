package backup

import (
	"context"
	"slices"

	"github.com/vtop-log/vtop/internal/base/parallel"
	"github.com/vtop-log/vtop/internal/service/archive"
	"github.com/vtop-log/vtop/internal/service/objstore"
	"github.com/vtop-log/vtop/transport/adminapi"
)

// inspect adds what this node finds out about the store itself. It writes the object shared, and reports whether that
// has succeeded.
func (s *Service) inspect(ctx context.Context, shared string, out *adminapi.StoreCheck) (wrote bool) {
	written, sampled, rules := &objstore.Inspection{Store: s.Store}, &objstore.Inspection{Store: s.Store},
		&objstore.Inspection{Store: s.Store}
	steps := []struct {
		checks string
		run    func(context.Context) error
	}{
		{"that all nodes have the same store", func(ctx context.Context) error {
			if _, err := s.listsProbe(ctx, shared); err != nil { // only a read finds the bucket's region in every case
				return err
			}
			return written.Put(ctx, shared, []byte(shared))
		}},
		{"that the store has this cluster's points, and no others", func(ctx context.Context) error {
			_, _, disagreement, err := s.listBetween(ctx)
			if err == nil {
				out.Disagreement = textOf(disagreement)
			}
			return err
		}},
		{"whether the objects of the last point expire", func(ctx context.Context) error { return s.sample(ctx, sampled) }},
		{"lifecycle rules that archive objects, or that delete them without announcing it. Allow " +
			"s3:GetLifecycleConfiguration, or look at the rules yourself",
			func(ctx context.Context) error { return rules.ReadRules(ctx, s.Cluster().String()) }},
	}
	errs := make([]error, len(steps))
	parallel.For(len(steps), len(steps), func(i int) { errs[i] = limited(ctx, steps[i].run) })
	for i, err := range errs {
		if err != nil {
			out.Unchecked = append(out.Unchecked, steps[i].checks+": "+textOf(err))
		}
	}
	out.Unchecked = append(out.Unchecked, rules.Unchecked...)
	out.ExpiringRules = slices.Compact(slices.Sorted(slices.Values(
		slices.Concat(written.ExpiringRules, sampled.ExpiringRules, rules.ExpiringRules))))
	if written.KeepsVersions {
		out.Notes = append(out.Notes, "the bucket keeps old versions, so expired and purged records stay in it until a "+
			"lifecycle rule deletes noncurrent versions")
	}
	return errs[0] == nil
}

// sample looks at the last point, and at its largest object.
func (s *Service) sample(ctx context.Context, in *objstore.Inspection) error {
	b := s.Machine.State().Backups()
	if !b.Keeps(b.Last.ID) {
		return nil
	}
	key := archive.KeyOf(s.Cluster(), b.Last)
	p, err := archive.ReadPoint(ctx, s.Store, key)
	if err != nil {
		return err
	}
	var largest objstore.Entry
	for name, o := range p.Objects() {
		if o.StoredSize() > largest.Size {
			largest = objstore.Entry{Key: name, Size: o.StoredSize()}
		}
	}
	for seg := range p.Tiered() {
		if seg.Size > largest.Size && len(seg.Lenders) == 0 {
			largest = objstore.Entry{Key: archive.Places(p.Cluster, seg)[0].Key, Size: seg.Size}
		}
	}
	if err := in.Sample(ctx, key.String()); err != nil || largest.Key == "" {
		return err
	}
	return in.Sample(ctx, largest.Key)
}
