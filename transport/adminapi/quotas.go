package adminapi

// QuotaEntity selects clients by user, by client id, or by both. A default stands for each name without a quota of its
// own.
type QuotaEntity struct {
	User            *string `json:"user,omitempty"`
	DefaultUser     bool    `json:"default_user,omitempty"`
	ClientID        *string `json:"client_id,omitempty"`
	DefaultClientID bool    `json:"default_client_id,omitempty"`
}

// Quota limits the bytes per second of an entity on each node. A rate is nil if it is not limited.
type Quota struct {
	QuotaEntity
	Produce *int64 `json:"producer_byte_rate,omitempty"`
	Consume *int64 `json:"consumer_byte_rate,omitempty"`
}

// QuotaRequest changes a quota. A rate that is nil stays as it is, and 0 removes the limit.
type QuotaRequest Quota

func (req *QuotaRequest) check() error {
	switch {
	case req.QuotaEntity == QuotaEntity{}:
		return Errorf(CodeInvalid, "a quota needs a user, a client id or both")
	case req.User != nil && req.DefaultUser, req.ClientID != nil && req.DefaultClientID:
		return Errorf(CodeInvalid, "a quota is either for a name or for the default")
	case req.Produce == nil && req.Consume == nil:
		return Errorf(CodeInvalid, "no rate to change")
	}
	return nil
}

func (req QuotaRequest) changes() []change {
	return changeOf(clusterResource, fields{"quota": req.QuotaEntity, "producer_byte_rate": req.Produce,
		"consumer_byte_rate": req.Consume})
}
