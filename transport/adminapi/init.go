package adminapi

// InitRequest creates a cluster from the node that gets it, and those at the addresses of its --join.
type InitRequest struct {
	// Nodes has the storage id of each further node that must be a member, by its name. GetLocal returns both.
	Nodes map[string]string `json:"nodes,omitempty"`
}

// InitResult names the cluster that the node belongs to.
type InitResult struct {
	ClusterID string `json:"cluster_id"`
}
