package adminapi

// Values of Upgrade.State.
const (
	// UpgradeCurrent: all nodes run one version, and the cluster is at its feature level.
	UpgradeCurrent = "current"
	// UpgradeMixed: the nodes run different versions.
	UpgradeMixed = "mixed"
	// UpgradeReady: every node answers, and understands a level above the cluster's.
	UpgradeReady = "ready"
	// UpgradeWaiting: every node has registered a higher level, but some node does not answer.
	UpgradeWaiting = "waiting"
)

// Upgrade is the progress of an upgrade.
type Upgrade struct {
	State string `json:"state"`
	// Level is the cluster's feature level. Target is the highest one that all nodes understand.
	Level  uint32 `json:"level"`
	Target uint32 `json:"target_level"`
	// NextStep says what the operator does next. Its wording may change.
	NextStep string `json:"next_step"`
	// Nodes are the nodes that were not removed, ordered by name.
	Nodes []NodeBuild `json:"nodes"`
	// Pending are the features of the responding node's version that the cluster's level does not enable.
	Pending []Feature `json:"pending_features"`
	// Notes say what finalizing changes for the stored data.
	Notes []string `json:"notes,omitempty"`
}

// NodeBuild is the vtopd that a node runs.
type NodeBuild struct {
	Node    string `json:"node"`
	Version string `json:"version"`
	// MaxLevel is the highest feature level that it understands.
	MaxLevel uint32 `json:"max_level"`
	// Error is set if the node did not answer. The other fields are then those of its last start.
	Error string `json:"error,omitempty"`
}

// Feature is something that needs a feature level.
type Feature struct {
	Name    string `json:"name"`
	Level   uint32 `json:"level"`
	Summary string `json:"summary"`
}

// FinalizeRequest raises the feature level to the highest one of the responding node's version.
type FinalizeRequest struct {
	// DryRun only checks that every node is ready.
	DryRun bool `json:"dry_run,omitempty"`
}

func (r FinalizeRequest) changes() []change {
	return changeOf(clusterResource, fields{"dry_run": r.DryRun})
}
