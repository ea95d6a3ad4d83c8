package fsm

import (
	"cmp"
	"fmt"
	"iter"
)

// ClientQuota limits how many bytes per second one client id may move on each node; 0 means no limit. It is immutable
// once a State that contains it is published.
type ClientQuota struct {
	// Default is the quota of all client ids that have no quota of their own. Client is empty then.
	Default bool `cbor:"1,keyasint,omitempty"`
	// Client is the client id. It need not be valid UTF-8.
	Client string `cbor:"2,keyasint,omitempty"`
	// Produce and Fetch are 0 to MaxQuota, and not both 0.
	Produce int64 `cbor:"3,keyasint,omitempty"`
	Fetch   int64 `cbor:"4,keyasint,omitempty"`
}

// Limits of quotas (I13).
const (
	MaxClientQuotas = 10_000
	// MaxQuota is the highest rate, in bytes a second.
	MaxQuota = 1 << 50
)

// quotaLess puts the default first.
func quotaLess(a, b *ClientQuota) bool {
	if a.Default != b.Default {
		return a.Default
	}
	return cmp.Less(a.Client, b.Client)
}

// ClientQuotas iterates over all quotas: the default first, then by client id.
func (s *State) ClientQuotas() iter.Seq[*ClientQuota] { return all(s.quotas) }

// ClientQuota finds the quota of one client id. It does not return the default quota.
func (s *State) ClientQuota(client string) (*ClientQuota, bool) {
	if s.quotas.Len() == 0 { // fast path: called for every request of a client
		return nil, false
	}
	return s.quotas.Get(&ClientQuota{Client: client})
}

// DefaultClientQuota finds the quota of all client ids that have no quota of their own.
func (s *State) DefaultClientQuota() (*ClientQuota, bool) {
	if s.quotas.Len() == 0 {
		return nil, false
	}
	return s.quotas.Get(&ClientQuota{Default: true})
}

func (s *State) checkQuotas() error {
	if s.quotas.Len() > MaxClientQuotas {
		return fmt.Errorf("I13: %d quotas exist", s.quotas.Len())
	}
	for q := range s.ClientQuotas() {
		fits := q.Produce >= 0 && q.Fetch >= 0 && q.Produce <= MaxQuota && q.Fetch <= MaxQuota && q.Produce+q.Fetch > 0
		if !fits || len(q.Client) > MaxName || q.Default && q.Client != "" {
			return fmt.Errorf("invalid quota %+v", *q)
		}
	}
	return nil
}
