package adminapi

import (
	"cmp"
	"strings"
	"time"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/credential"
	"github.com/vtop-log/vtop/internal/base/input"
)

// User is a name with which Kafka clients can log in by password. The API never returns credentials.
type User struct {
	Name string `json:"name"`
	// Mechanisms are the SCRAM mechanisms for which the user has a credential.
	Mechanisms []string `json:"mechanisms"`
}

// UserDetail is a user with the ACLs that name it.
type UserDetail struct {
	User
	ACLs []ACL `json:"acls"`
	// Mode is the cluster's ACL mode.
	Mode        string       `json:"acl_mode"`
	Unconfirmed *Unconfirmed `json:"unconfirmed,omitempty"`
}

// Unconfirmed is part of the response to a change of users, ACLs or the ACL mode, if some nodes have not confirmed it.
// The change is committed, and these nodes apply it as soon as they reach the cluster.
type Unconfirmed struct {
	Nodes []string `json:"nodes"`
	// LeaseMS is how long such a node may still use the old users and ACLs.
	LeaseMS int64 `json:"lease_ms"`
}

// UserRequest names a user. The name is a query parameter, since it may be "..".
type UserRequest struct {
	// Name is the name with which the user logs in.
	Name string `query:"name"`
}

// PasswordRequest replaces all credentials of a user.
type PasswordRequest struct {
	// Name is the name with which the user logs in.
	Name string `json:"name"`
	// Credentials has one entry for each SCRAM mechanism with which the user may log in.
	Credentials []credential.Credential `json:"credentials"`
}

func (req *PasswordRequest) check() error {
	if len(req.Credentials) == 0 {
		return Errorf(CodeInvalid, "user %q has no credential: want one for each SCRAM mechanism", req.Name)
	}
	return nil
}

// CreateUserRequest describes a new user.
type CreateUserRequest struct {
	PasswordRequest
	// Admin adds ACLs that allow the user everything.
	Admin bool `json:"admin,omitempty"`
}

// ACL allows or denies one operation, as in Kafka.
type ACL struct {
	// Principal names the client, such as User:alice, or is User:* for all.
	Principal string `json:"principal"`
	// Host is the IP address of the client, or * for all.
	Host string `json:"host"`
	// Permission is Allow or Deny.
	Permission string `json:"permission"`
	// Operation is one of Kafka's, such as Read, Write, Describe or All.
	Operation string `json:"operation"`
	// ResourceType is one of Kafka's, such as Topic, Group or Cluster. Name is that of the resource.
	ResourceType string `json:"resource_type"`
	Name         string `json:"name"`
	// PatternType is Literal, or Prefixed if the name is a prefix.
	PatternType string `json:"pattern_type"`
}

// ACLsOf converts entries. The result is never nil.
func ACLsOf(entries []acl.Entry) []ACL {
	out := make([]ACL, len(entries))
	for i, e := range entries {
		out[i] = ACL{e.Principal, e.Host, e.Permission.String(), e.Operation.String(), e.Type.String(), e.Name,
			e.Pattern.String()}
	}
	return out
}

// Entries reverses ACLsOf. It returns CodeInvalid unless all entries may be stored.
func Entries(acls []ACL) ([]acl.Entry, error) {
	out := make([]acl.Entry, len(acls))
	for i, a := range acls {
		e := acl.Entry{Principal: a.Principal, Host: a.Host, Name: a.Name}
		var errs [4]error
		e.Permission, errs[0] = acl.ParsePermission(a.Permission)
		e.Operation, errs[1] = acl.ParseOperation(a.Operation)
		e.Type, errs[2] = acl.ParseResourceType(a.ResourceType)
		e.Pattern, errs[3] = acl.ParsePattern(a.PatternType)
		if err := cmp.Or(cmp.Or(errs[:]...), e.Check()); err != nil {
			return nil, Errorf(CodeInvalid, "%v", err)
		}
		out[i] = e
	}
	return out, nil
}

// CheckACLNames refuses new ACLs with a name that no topic or client can have. The Kafka port stores such ACLs, as
// Apache Kafka does, and it can create users with odd names: isUser reports whether a user exists.
func CheckACLNames(entries []acl.Entry, isUser func(name string) bool) error {
	for _, e := range entries {
		err := input.CheckPrincipal(e.Principal)
		if err != nil && isUser(strings.TrimPrefix(e.Principal, acl.UserPrefix)) {
			err = nil
		}
		if err == nil && e.Type == acl.Topic && (e.Name != acl.Wildcard || e.Pattern == acl.Prefixed) {
			err = input.CheckTopic(e.Name, e.Pattern == acl.Prefixed)
		}
		if err != nil {
			return Errorf(CodeInvalid, "%v", err)
		}
	}
	return nil
}

// ACLsRequest lists the ACLs to add or to remove in one step.
type ACLsRequest struct {
	// ACLs is a list with at least one entry.
	ACLs []ACL `json:"acls"`
}

func (req *ACLsRequest) check() error {
	if len(req.ACLs) == 0 {
		return Errorf(CodeInvalid, "the request has no ACL: want at least one")
	}
	_, err := Entries(req.ACLs)
	return err
}

// ACLChange is the result of adding or removing ACLs.
type ACLChange struct {
	// Changed omits the ACLs of the request that already existed, or that were already gone.
	Changed     []ACL        `json:"changed"`
	Mode        string       `json:"acl_mode"`
	Unconfirmed *Unconfirmed `json:"unconfirmed,omitempty"`
}

// ACLStatus says whether ACLs are enforced.
type ACLStatus struct {
	// Mode is off, dry-run or enforce.
	Mode        string       `json:"acl_mode"`
	ACLs        int          `json:"acls"`
	Users       int          `json:"users"`
	Unconfirmed *Unconfirmed `json:"unconfirmed,omitempty"`
}

// ACLModeRequest sets the ACL mode.
type ACLModeRequest struct {
	// Mode is off, dry-run or enforce.
	Mode string `json:"mode"`
	// From is the mode that the operator has seen. If it is not empty, the request is refused in any other mode.
	From string `json:"from,omitempty"`
}

// Refusal counts the requests of one Kafka client that lacked one permission.
type Refusal struct {
	Principal    string `json:"principal"`
	Address      string `json:"address"`
	Operation    string `json:"operation"`
	ResourceType string `json:"resource_type"`
	Name         string `json:"name"`
	// OrCluster is an operation on the cluster that would also allow the request. Only LocalRefusals has it.
	OrCluster string `json:"or_cluster,omitempty"`
	// Requests names the Kafka APIs. In LocalRefusals, it has one item.
	Requests []string  `json:"requests"`
	Count    int64     `json:"count"`
	Last     time.Time `json:"last"`
	// Denied is true if an ACL denies the request, so that adding another ACL would not help.
	Denied bool `json:"denied_by_acl"`
}

// LocalRefusals are the recent refusals of one node, including those that the ACLs allow by now.
type LocalRefusals struct {
	Node     string    `json:"node"`
	Refusals []Refusal `json:"refusals"`
	// Incomplete is true if the node had more kinds of refusals than it can remember.
	Incomplete bool `json:"incomplete"`
}

// Refusals is the ACL status with the recent requests that the present ACLs do not allow.
type Refusals struct {
	ACLStatus
	Refusals []Refusal `json:"refusals"`
	// Unknown lists the nodes whose refusals are missing, completely or in part (I12).
	Unknown []Reason `json:"unknown"`
}

// QuotaEntity selects clients by user, by client id, or by both. A default stands for each name without a quota of its
// own.
type QuotaEntity struct {
	// User selects the clients of one user. DefaultUser selects each user without a quota of its own.
	User        *string `json:"user,omitempty"`
	DefaultUser bool    `json:"default_user,omitempty"`
	// ClientID selects one client id. DefaultClientID selects each client id without a quota of its own.
	ClientID        *string `json:"client_id,omitempty"`
	DefaultClientID bool    `json:"default_client_id,omitempty"`
}

// Quota limits the bytes per second of an entity on each node. A rate is nil if it is not limited.
type Quota struct {
	QuotaEntity
	// Produce limits the bytes per second that are written, and Consume those that are read.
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
