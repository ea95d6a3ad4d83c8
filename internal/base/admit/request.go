package admit

import (
	"context"
	"fmt"
	"time"

	"github.com/vtop-log/vtop"
)

// Way is a way in which clients reach the Raft group.
type Way string

// The ways. Their names appear in metrics and in the status.
const (
	Commits          Way = "commits"
	Joins            Way = "joins"
	Acknowledgements Way = "acknowledgements"
	Transactions     Way = "transactions"
	ProducerIDs      Way = "producer_ids"
	Admin            Way = "admin"
)

// Ways lists all ways.
var Ways = [...]Way{Commits, Joins, Acknowledgements, Transactions, ProducerIDs, Admin}

// Costs in units of work.
const (
	// ItemCost is the fixed cost of a request, and EntryCost that of a Raft entry of its own. They also limit how many
	// requests one entry can wake up, and how many calls the Raft leader gets.
	ItemCost, EntryCost = 32, 224
	bytesPerUnit        = 64
)

// CostOfBytes is the cost of storing n bytes.
func CostOfBytes(n int) int { return n / bytesPerUnit }

// Request is what a client wants to store.
type Request struct {
	Way Way
	// Subject is the group or the transactional id, if there is one.
	Subject string
	// Cost is the work, without ItemCost.
	Cost int
	// Finishes says that the request completes work that the cluster has already accepted. A refusal would waste that
	// work, so the request enters after the longest wait at the latest.
	Finishes bool
}

// Client is the sender of a request.
type Client struct {
	User, Host, ID string
	// Since is when the request arrived, or zero for now. Its wait behind others of its connection counts.
	Since time.Time
	// Refusals counts how many such requests of the client were refused in a row.
	Refusals int
	// Followed says that a later commit waits behind this one in its connection. Since is in the future if the client
	// has to pause until then.
	Followed bool
	// Waits, if set, is called when the request starts to wait, provided that the gate's own limit covers its memory.
	// It is called on the goroutine of Enter.
	Waits func()
}

type clientKey struct{}

// WithClient returns a context for the requests of a client.
func WithClient(ctx context.Context, c *Client) context.Context {
	return context.WithValue(ctx, clientKey{}, c)
}

// InSteps returns a context for a request that makes several changes, one after the other. The time that its earlier
// steps have taken does not shorten the wait that a later one is allowed.
func InSteps(ctx context.Context) context.Context {
	client := ClientOf(ctx)
	if client == nil {
		return ctx
	}
	each := *client
	each.Since = time.Time{}
	return WithClient(ctx, &each)
}

// ClientOf returns the client of a context, or nil for the node's own work.
func ClientOf(ctx context.Context) *Client {
	c, _ := ctx.Value(clientKey{}).(*Client)
	return c
}

// Refusal is the error of a request that has changed nothing, because too much work waits. It matches
// vtop.ErrOverloaded.
type Refusal struct {
	Way Way
	// Wait is how long the request would have waited, or has waited.
	Wait time.Duration
	// Pause is how long the client should not repeat the request.
	Pause time.Duration
}

func (r *Refusal) Error() string {
	return fmt.Sprintf("clients change the metadata faster than the cluster can store it: a wait of %s for %s is too "+
		"long: retry in %s; `vtopctl status` names the busiest client", r.Wait.Round(100*time.Millisecond), r.Way,
		r.Pause.Round(100*time.Millisecond))
}

func (r *Refusal) Unwrap() error { return vtop.ErrOverloaded }
