package nodeapi

import "github.com/vtop-log/vtop/transport/adminapi"

// LocalPrefixRequest asks a node about its replica of a range.
type LocalPrefixRequest struct {
	adminapi.RangeRequest
	ReplicaID int64 `query:"replica_id"`
}

// LocalPrefix is the valid beginning of a replica's log, from which a recovery can continue.
type LocalPrefix struct {
	// End follows the last valid record, which has the epoch LastEpoch.
	End       int64 `json:"end"`
	LastEpoch int32 `json:"last_epoch"`
	// The replica is known to have had records below Reached, and to have synced those below Synced.
	Reached int64 `json:"reached"`
	Synced  int64 `json:"synced"`
	// Bounded is true if it is proven that it has acknowledged nothing above both Reached and the range's floor.
	Bounded bool `json:"bounded"`
	// HasMore is true if it has data after End that may be records of the range.
	HasMore bool `json:"has_more"`
	// Holes are its sealed segments that are known to be damaged or missing.
	Holes []adminapi.OffsetSpan `json:"holes,omitempty"`
	// ForgetsProducers is true if it has lost a saved state of the producers that its records cannot replace.
	ForgetsProducers bool `json:"forgets_producers,omitempty"`
}
