// Package audit records who changed the cluster, and whose requests were refused.
package audit

import (
	"github.com/hashicorp/go-hclog"
)

// Result is the outcome of a request.
type Result string

// The results. OK and Failed describe a change that the client was allowed to ask for. The others are refusals.
const (
	OK     Result = "ok"
	Failed Result = "failed"
	// Denied: the client lacks a permission. WouldDeny: it does too, but the ACLs are in a dry run.
	Denied    Result = "denied"
	WouldDeny Result = "would_deny"
	// Unauthenticated: the client failed to log in, or its session has ended.
	Unauthenticated Result = "unauthenticated"
)

// Event is one change or one refused request. It must not contain a secret.
type Event struct {
	// Principal is "User:NAME" for a Kafka client. After a failed login, it is the name that the client claimed.
	Principal string `json:"principal"`
	// Address is the client's IP address.
	Address string `json:"address"`
	// Request names the Kafka API or the call of the admin API.
	Request string `json:"request"`
	// Operation is the ACL operation that a refused request needs.
	Operation string `json:"operation,omitempty"`
	// Resource is a type and a name, such as "Topic:orders".
	Resource string `json:"resource,omitempty"`
	// Detail describes the change.
	Detail string `json:"detail,omitempty"`
	Result Result `json:"result"`
	// Reason explains a result other than OK.
	Reason string `json:"reason,omitempty"`
}

// Trail is the audit trail of one node. It is safe for concurrent use.
type Trail struct {
	log hclog.Logger
}

// New returns a trail that writes to the logger "audit" below log.
func New(log hclog.Logger) *Trail { return &Trail{log: log.Named("audit")} }

// Change records an attempt to change the cluster. It sets the event's result and reason from err.
func (t *Trail) Change(e Event, err error) {
	if e.Result = OK; err != nil {
		e.Result, e.Reason = Failed, err.Error()
	}
	t.write("change", e)
}

// Refusal records a refused request.
func (t *Trail) Refusal(e Event) { t.write("refusal", e) }

func (t *Trail) write(message string, e Event) {
	t.log.Info(message, "principal", e.Principal, "address", e.Address, "request", e.Request, "operation", e.Operation,
		"resource", e.Resource, "detail", e.Detail, "result", e.Result, "reason", e.Reason)
}
