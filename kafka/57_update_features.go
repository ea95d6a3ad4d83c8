package kafka

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// UpdateFeatures: v0-2
//
//   - Feature levels cannot be changed. A request for the current level, as listed by ApiVersions, succeeds. Any
//     other gets INVALID_UPDATE_VERSION.
//   - v0 and v1 return a result for each feature. v2 returns only the first error.

func runUpdateFeatures(c *call, req *kmsg.UpdateFeaturesRequest, resp *kmsg.UpdateFeaturesResponse) {
	if err := c.frame.authorizeCluster(); err != nil {
		resp.ErrorCode, resp.ErrorMessage = c.adminAnswer(err)
		return
	}
	for i := range req.FeatureUpdates {
		u := &req.FeatureUpdates[i]
		r := kmsg.NewUpdateFeaturesResponseResult()
		r.Feature = u.Feature
		if err := c.updateFeature(u); err != nil {
			r.ErrorCode, r.ErrorMessage = c.adminAnswer(err)
			if req.Version >= 2 {
				resp.ErrorCode, resp.ErrorMessage = r.ErrorCode, r.ErrorMessage
				break
			}
		}
		resp.Results = append(resp.Results, r)
	}
}

func (c *call) updateFeature(u *kmsg.UpdateFeaturesRequestFeatureUpdate) error {
	for _, f := range supportedFeatures(c.node.State()) {
		switch {
		case f.name != u.Feature:
		case f.level == u.MaxVersionLevel:
			return nil
		default:
			return refusef(kerr.InvalidUpdateVersion,
				"%s is at level %d, which depends on the vtop version; it cannot be set to %d",
				f.name, f.level, u.MaxVersionLevel)
		}
	}
	return refusef(kerr.InvalidUpdateVersion, "feature %.60q is not supported", u.Feature)
}
