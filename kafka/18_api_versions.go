package kafka

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/fsm"
	levels "github.com/vtop-log/vtop/internal/feature"
)

// ApiVersions: v0-4
//
//   - A higher version gets a v0 response with UNSUPPORTED_VERSION and the full list. Clients start with their newest
//     version and retry with one from the list, so the list must include key 18 itself.
//   - The response header never has tags, not even in v3.
//   - The client software name of v3 is not validated.
//   - From v3 the response lists features (KIP-584). metadata.version names the Kafka release whose API versions are
//     served. group.version announces the new group protocol. vtop.level is the cluster's own feature level.
//     From the level of transactions, transaction.version announces their second generation (KIP-890). Unsupported
//     features, such as share.version, are omitted. No minimum is 0, because clients below v4 cannot read that.

func runApiVersions(c *call, req *kmsg.ApiVersionsRequest, resp *kmsg.ApiVersionsResponse) {
	fillApiVersions(resp, c.server.apis)
	if req.Version >= 3 {
		c.fillFeatures(resp)
		c.frame.conn.traffic.SetSoftware(req.ClientSoftwareName, req.ClientSoftwareVersion)
	}
}

// feature is a cluster feature, with the levels that the nodes support and the active level.
type feature struct {
	name            string
	min, max, level int16
}

// levelFeature is the cluster's own feature level.
const levelFeature = "vtop.level"

// kafkaLevel is the metadata.version of Kafka 4.1 (4.1-IV1).
const kafkaLevel = 27

// supportedFeatures lists the features of a cluster in the given state.
func supportedFeatures(state *fsm.State) []feature {
	out := []feature{{"metadata.version", kafkaLevel, kafkaLevel, kafkaLevel}, {"group.version", 1, 1, 1}}
	if levels.Enabled(levels.Transactions, state.Cluster().Level) {
		out = append(out, feature{"transaction.version", 2, 2, 2})
	}
	if level := state.Cluster().Level; level > 0 {
		out = append(out, feature{levelFeature, int16(fsm.LevelFirst), int16(fsm.LevelMax), int16(level)})
	}
	return out
}

func (c *call) fillFeatures(resp *kmsg.ApiVersionsResponse) {
	state := c.node.State()
	resp.FinalizedFeaturesEpoch = int64(state.Index())
	for _, f := range supportedFeatures(state) {
		supported := kmsg.NewApiVersionsResponseSupportedFeature()
		supported.Name, supported.MinVersion, supported.MaxVersion = f.name, f.min, f.max
		resp.SupportedFeatures = append(resp.SupportedFeatures, supported)
		finalized := kmsg.NewApiVersionsResponseFinalizedFeature()
		finalized.Name, finalized.MinVersionLevel, finalized.MaxVersionLevel = f.name, f.level, f.level
		resp.FinalizedFeatures = append(resp.FinalizedFeatures, finalized)
	}
}

// unsupportedApiVersions builds the response to an ApiVersions request of an unsupported version.
func unsupportedApiVersions(apis []api) kmsg.Response {
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.Version = 0
	resp.ErrorCode = kerr.UnsupportedVersion.Code
	fillApiVersions(resp, apis)
	return resp
}

func fillApiVersions(resp *kmsg.ApiVersionsResponse, apis []api) {
	for i := range apis {
		key := kmsg.NewApiVersionsResponseApiKey()
		key.ApiKey, key.MinVersion, key.MaxVersion = apis[i].key.Int16(), apis[i].advertisedMin(), apis[i].max
		resp.ApiKeys = append(resp.ApiKeys, key)
	}
}
