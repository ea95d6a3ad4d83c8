package kafka

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/fsm"
	levels "github.com/vtop-log/vtop/internal/base/feature"
	"github.com/vtop-log/vtop/wait"
)

// ApiVersions: v0-5
//
//   - A higher version gets a v0 response with UNSUPPORTED_VERSION and the full list. Clients start with their newest
//     version and retry with one from the list, so the list must include key 18 itself.
//   - The response header never has tags, not even in v3.
//   - The client software name of v3 is not validated.
//   - The answer waits for up to a second after the client was redirected around a silent node (detours.go).
//   - From v3 the response lists features (KIP-584). metadata.version names the Kafka release whose API versions are
//     served. group.version announces the new group protocol. vtop.level is the cluster's own feature level.
//     From the level of transactions, transaction.version announces their second generation (KIP-890), and from
//     theirs, share.version announces share groups. Unsupported features, such as streams.version, are omitted. No
//     minimum is 0, because clients below v4 cannot read that.
//   - In v5 the client may say which cluster and broker it expects (KIP-1242). If it has reached another one, it gets
//     REBOOTSTRAP_REQUIRED, unless it has this node as the stand-in for a silent one (detours.go). If it names only one
//     of the two, it gets INVALID_REQUEST.

func runApiVersions(c *call, req *kmsg.ApiVersionsRequest, resp *kmsg.ApiVersionsResponse) {
	if req.Version >= 3 {
		c.frame.conn.traffic.SetSoftware(req.ClientSoftwareName, req.ClientSoftwareVersion)
		if stall := c.frame.conn.detour.Stalled(); stall > 0 {
			_ = wait.Sleep(c, stall) // fails only if the connection has closed
		}
	}
	if req.Version >= 5 {
		if resp.ErrorCode, _ = c.adminAnswer(c.checkRoute(req.ClusterID, req.NodeID)); resp.ErrorCode != 0 {
			return
		}
	}
	fillApiVersions(resp, c.server.apis)
	if req.Version >= 3 {
		fillFeatures(c.node.State(), resp)
	}
}

// checkRoute returns nil unless the client has expected another broker. A node that does not know its ids yet accepts.
func (c *call) checkRoute(clusterID *string, brokerID int32) error {
	state := c.node.State()
	self, registered := state.Node(c.node.Self())
	switch {
	case (clusterID == nil) != (brokerID == -1):
		return refuse(kerr.InvalidRequest, "set both the cluster id and the node id, or neither")
	case clusterID == nil || !registered:
	case *clusterID != state.Cluster().ID.String(),
		brokerID != int32(self.Broker) && !c.frame.conn.detour.StandsIn(vtop.BrokerID(brokerID)):
		return refuse(kerr.RebootstrapRequired, "the client has expected another cluster or node at this address")
	}
	return nil
}

// feature is a cluster feature, with the levels that the nodes support and the active level.
type feature struct {
	name            string
	min, max, level int16
}

// levelFeature is the cluster's own feature level.
const levelFeature = "vtop.level"

// kafkaLevel is the metadata.version of Kafka 4.4 (4.4-IV2).
const kafkaLevel = 33

// supportedFeatures lists the features of a cluster in the given state.
func supportedFeatures(state *fsm.State) []feature {
	out := []feature{{"metadata.version", kafkaLevel, kafkaLevel, kafkaLevel}, {"group.version", 1, 1, 1}}
	if levels.Enabled(levels.Transactions, state.Cluster().Level) {
		out = append(out, feature{"transaction.version", 2, 2, 2})
	}
	if levels.Enabled(levels.DeadLetters, state.Cluster().Level) {
		out = append(out, feature{"share.version", 2, 2, 2})
	} else if levels.Enabled(levels.ShareGroups, state.Cluster().Level) {
		out = append(out, feature{"share.version", 1, 1, 1})
	}
	if level := state.Cluster().Level; level > 0 {
		out = append(out, feature{levelFeature, int16(fsm.LevelFirst), int16(fsm.LevelMax), int16(level)})
	}
	return out
}

func fillFeatures(state *fsm.State, resp *kmsg.ApiVersionsResponse) {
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
