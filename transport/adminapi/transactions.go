package adminapi

import "time"

// Transaction is a transactional id with its open or last transaction.
type Transaction struct {
	ID string `json:"id"`
	// State uses Kafka's names: Empty, Ongoing, CompleteCommit, CompleteAbort.
	State string `json:"state"`
	// Forced says that a timeout, an operator or a recovery ended the last transaction.
	Forced        bool  `json:"forced"`
	ProducerID    int64 `json:"producer_id"`
	ProducerEpoch int16 `json:"producer_epoch"`
	// Number counts the transactions of the id, including the open one.
	Number    uint64 `json:"number"`
	TimeoutMS int64  `json:"timeout_ms"`
	// Coordinator is empty if no node holds the id's slot.
	Coordinator string    `json:"coordinator"`
	LastUsed    time.Time `json:"last_used"`
	// Started, AgeMS and Ranges are zero unless a transaction is open. The age compares the wall clocks of two nodes.
	Started time.Time `json:"started,omitzero"`
	AgeMS   int64     `json:"age_ms"`
	Ranges  int       `json:"ranges"`
	// Client is nil if no node that responded remembers a connection with this id.
	Client *TransactionClient `json:"client,omitempty"`
}

// TransactionClient is the client that has used a transactional id most recently.
type TransactionClient struct {
	ClientID    string    `json:"client_id"`
	Host        string    `json:"host"`
	Principal   string    `json:"principal"`
	Connected   bool      `json:"connected"`
	LastRequest time.Time `json:"last_request"`
}

// Replaces reports whether c is more likely than other to be the present producer. other may be nil.
func (c *TransactionClient) Replaces(other *TransactionClient) bool {
	if other != nil && c.Connected == other.Connected {
		return c.LastRequest.After(other.LastRequest)
	}
	return other == nil || c.Connected
}

// TransactionDetail is what `vtopctl txn describe` prints.
type TransactionDetail struct {
	Transaction
	// RangeList has the ranges of the open transaction as TOPIC/N.
	RangeList []string        `json:"range_list"`
	Offsets   []PendingOffset `json:"offset_list"`
}

// PendingOffset is an offset that a group gets if a transaction commits.
type PendingOffset struct {
	Group  string `json:"group"`
	Topic  string `json:"topic"`
	Range  int32  `json:"range"`
	Offset int64  `json:"offset"`
}

// TransactionsRequest selects transactional ids. Without parameters, it selects those with an open transaction.
type TransactionsRequest struct {
	// All includes the idle ids.
	All bool `query:"all"`
	// Topic selects the open transactions that include a range of this topic.
	Topic string `query:"topic"`
}

// TransactionRequest names a transactional id, which may be any bytes.
type TransactionRequest struct {
	// ID is the transactional id.
	ID string `query:"id"`
	// Number, unless it is 0, makes AbortTransaction refuse any other transaction of the id.
	Number uint64 `query:"number"`
}

func (req *TransactionRequest) check() error {
	if req.ID == "" {
		return Errorf(CodeInvalid, "no transactional id is named")
	}
	return nil
}

// LocalProducer is the client of a transactional id, as one node knows it.
type LocalProducer struct {
	ID string `json:"id"`
	TransactionClient
}
