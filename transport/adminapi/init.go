package adminapi

// InitRequest creates a cluster from the node that gets it, and those at the addresses of its --join.
type InitRequest struct {
	// Nodes has storage ids by the names of nodes. No cluster is created if one of its first nodes has another one.
	Nodes map[string]string `json:"nodes,omitempty"`
}

// InitResult names the cluster that the node belongs to.
type InitResult struct {
	ClusterID string `json:"cluster_id"`
}
