package kafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
)

// UpdateFeatures: v0-2
//
//   - vtop.level can be raised once every node understands the level, as with vtopctl upgrade finalize. It cannot be
//     lowered.
//   - For the other features of ApiVersions, only a request for the current level succeeds.
//   - A refusal has the code INVALID_UPDATE_VERSION.
//   - v0 and v1 return a result for each feature. v2 returns only the first error, and then changes nothing.

func runUpdateFeatures(c *call, req *kmsg.UpdateFeaturesRequest, resp *kmsg.UpdateFeaturesResponse) {
	ctx, cancel := c.within(req.TimeoutMillis)
	defer cancel()
	err := c.frame.authorizeCluster()
	for i := 0; err == nil && req.Version >= 2 && i < len(req.FeatureUpdates); i++ {
		err = updateFeature(ctx, c.server, &req.FeatureUpdates[i], true)
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = c.adminAnswer(err)
		return
	}
	for i := range req.FeatureUpdates {
		u := &req.FeatureUpdates[i]
		r := kmsg.NewUpdateFeaturesResponseResult()
		r.Feature = u.Feature
		detail := fmt.Sprintf("set %.60q to level %d", u.Feature, u.MaxVersionLevel)
		if err := c.frame.change(acl.Cluster, acl.ClusterName, detail, req.ValidateOnly,
			func() error { return updateFeature(ctx, c.server, u, req.ValidateOnly) }); err != nil {
			r.ErrorCode, r.ErrorMessage = c.adminAnswer(err)
			if req.Version >= 2 {
				resp.ErrorCode, resp.ErrorMessage = r.ErrorCode, r.ErrorMessage
				break
			}
		}
		resp.Results = append(resp.Results, r)
	}
}

func updateFeature(ctx context.Context, s *Server, u *kmsg.UpdateFeaturesRequestFeatureUpdate, dryRun bool) error {
	for _, f := range supportedFeatures(s.node.State()) {
		switch {
		case f.name != u.Feature:
		case f.level == u.MaxVersionLevel:
			return nil
		case f.name == levelFeature && f.level < u.MaxVersionLevel && u.MaxVersionLevel <= f.max:
			return raiseLevel(ctx, s, fsm.Level(u.MaxVersionLevel), dryRun)
		case f.name == levelFeature:
			return refusef(kerr.InvalidUpdateVersion,
				"%s cannot be set to %d: it is at level %d, can only rise, and this node understands levels up to %d",
				f.name, u.MaxVersionLevel, f.level, f.max)
		default:
			return refusef(kerr.InvalidUpdateVersion,
				"%s is at level %d, which depends on the vtop version; it cannot be set to %d",
				f.name, f.level, u.MaxVersionLevel)
		}
	}
	return refusef(kerr.InvalidUpdateVersion, "feature %.60q is not supported", u.Feature)
}

func raiseLevel(ctx context.Context, s *Server, level fsm.Level, dryRun bool) error {
	err := s.node.RaiseLevel(ctx, level, dryRun)
	if refusal, refused := errors.AsType[*fsm.Refusal](err); refused && refusal.Code == fsm.CodeConflict {
		return refusef(kerr.InvalidUpdateVersion, "%s", refusal.Message)
	}
	return err
}
