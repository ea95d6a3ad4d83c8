package nodeapi

// LocalLoad is the recent load of one node, which the node keeps in memory since its process started. It has no time of
// day, so the clocks of the nodes need not agree. It is not a stable interface for scripts.
type LocalLoad struct {
	Node string `json:"node"`
	// StepMS is the length of each sample, and AgeMS the time since the last one ended.
	StepMS int64 `json:"step_ms"`
	AgeMS  int64 `json:"age_ms"`
	// ProduceBounds and SyncBounds are the upper bounds of the samples' buckets in seconds. One more bucket has no bound.
	ProduceBounds []float64 `json:"produce_bounds"`
	SyncBounds    []float64 `json:"sync_bounds"`
	// Samples are consecutive, the oldest first. A sample is nil if the node did not measure that time.
	Samples []*LoadSample `json:"samples"`
}

// LoadSample is the load of a node during one step.
type LoadSample struct {
	// Members is the number of nodes that the cluster had.
	Members int `json:"members"`
	// ProducedBytes and FetchedBytes are per second.
	ProducedBytes float64 `json:"produced_bytes_per_second"`
	FetchedBytes  float64 `json:"fetched_bytes_per_second"`
	// Produces and Syncs count the Produce requests and the syncs by their duration. Empty buckets at the end are omitted.
	Produces []uint32 `json:"produces,omitempty"`
	Syncs    []uint32 `json:"syncs,omitempty"`
}
