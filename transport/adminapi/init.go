package adminapi

// InitRequest creates a cluster from the node that gets it, and those at the addresses of its --join.
type InitRequest struct {
	// Nodes has storage ids by the names of nodes. No cluster is created if one of its first nodes has another one.
	Nodes map[string]string `json:"nodes,omitempty"`
	// Admin becomes a user with all permissions, if this call creates the cluster.
	Admin *PasswordRequest `json:"admin,omitempty"`
}

func (r InitRequest) check() error {
	if r.Admin == nil {
		return nil
	}
	return r.Admin.check()
}

// InitResult names the cluster that the node belongs to.
type InitResult struct {
	ClusterID string `json:"cluster_id"`
	// Created is false if the cluster existed.
	Created bool `json:"created"`
	// AdminError says why the new cluster lacks its administrator.
	AdminError string `json:"admin_error,omitempty"`
}
