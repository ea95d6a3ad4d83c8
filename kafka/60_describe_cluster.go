package kafka

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
)

// DescribeCluster: v0-2
//
//   - Returns the cluster id, the live nodes and the controller, as Metadata does. On request, v2 also lists the
//     nodes that are down, as fenced.
//   - A request for controller endpoints (v1) gets MISMATCHED_ENDPOINT_TYPE, because this port is a broker endpoint.

// The kinds of endpoints that a client can ask for.
const (
	endpointBrokers     = 1
	endpointControllers = 2
)

func runDescribeCluster(c *call, req *kmsg.DescribeClusterRequest, resp *kmsg.DescribeClusterResponse) {
	if err := describable(c.node, req); err != nil {
		resp.ErrorCode, resp.ErrorMessage = c.adminAnswer(err)
		return
	}
	v := c.frame.conn.view()
	resp.ClusterID, resp.ControllerID = v.state.Cluster().ID.String(), v.controller()
	resp.ClusterAuthorizedOperations = c.frame.operations(req.IncludeClusterAuthorizedOperations, acl.Cluster,
		acl.ClusterName)
	for n := range v.state.Nodes() {
		b, ok := v.asBroker(n)
		fenced := !v.alive(n)
		if !ok || n.State == fsm.NodeGone || fenced && !(req.Version >= 2 && req.IncludeFencedBrokers) {
			continue
		}
		rb := kmsg.NewDescribeClusterResponseBroker()
		rb.NodeID, rb.Host, rb.Port, rb.Rack, rb.IsFenced = b.id, b.host, b.port, b.rack, fenced
		resp.Brokers = append(resp.Brokers, rb)
	}
}

// describable returns an error if the request is not for broker endpoints, or if the node is not ready.
func describable(node Node, req *kmsg.DescribeClusterRequest) error {
	if req.Version >= 1 && req.EndpointType == endpointControllers {
		return refuse(kerr.MismatchedEndpointType,
			"vtop has no controller endpoints: connect to it as a broker; every node accepts admin requests")
	}
	if req.Version >= 1 && req.EndpointType != endpointBrokers {
		return refusef(kerr.UnsupportedEndpointType, "endpoint type %d is not supported: use %d (brokers)",
			req.EndpointType, endpointBrokers)
	}
	return node.Ready()
}
