package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ListConfigResources: v0-1
//
//   - Lists the names of topics, brokers and groups with settings, optionally filtered by resource type. Client
//     metrics (the only type in v0) have no settings in vtop, so none are listed.

func runListConfigResources(c *call, req *kmsg.ListConfigResourcesRequest, resp *kmsg.ListConfigResourcesResponse) {
	if err := c.frame.authorizeCluster(); err != nil {
		resp.ErrorCode, _ = c.adminAnswer(err)
		return
	}
	const (
		topic, broker, logger = int8(kmsg.ConfigResourceTypeTopic), int8(kmsg.ConfigResourceTypeBroker),
			int8(kmsg.ConfigResourceTypeBrokerLogger)
		metrics, group = int8(16), int8(32)
	)
	for _, kind := range req.ResourceTypes {
		if !slices.Contains([]int8{topic, broker, logger, metrics, group}, kind) {
			resp.ErrorCode, _ = c.adminAnswer(refuse(kerr.UnsupportedVersion, "unknown resource type"))
			return
		}
	}
	asked := func(kind int8) bool {
		return req.Version >= 1 && (len(req.ResourceTypes) == 0 || slices.Contains(req.ResourceTypes, kind))
	}
	add := func(kind int8, name string) {
		r := kmsg.NewListConfigResourcesResponseConfigResource()
		r.Type, r.Name = kind, name
		resp.ConfigResources = append(resp.ConfigResources, r)
	}
	v := viewOf(c.node)
	if asked(topic) {
		for t := range v.state.Topics() {
			add(topic, t.Name)
		}
	}
	if asked(group) {
		for id := range v.state.GroupConfigs() {
			add(group, id)
		}
	}
	if asked(broker) {
		for _, b := range v.brokers() {
			add(broker, brokerName(b.id))
		}
	}
}
