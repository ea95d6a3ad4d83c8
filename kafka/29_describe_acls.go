package kafka

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// DescribeAcls: v1-3
//
//   - vtop has no ACLs and returns SECURITY_DISABLED, like Kafka without an authorizer. Tools print the error and
//     continue.

// errNoACLs is the error for every ACL request.
var errNoACLs = refuse(kerr.SecurityDisabled,
	"ACLs are not supported: any client that can connect has full access; restrict clients with --kafka-client-auth")

func runDescribeACLs(c *call, kreq kmsg.Request) (kmsg.Response, error) {
	resp := kreq.ResponseKind().(*kmsg.DescribeACLsResponse)
	resp.ErrorCode, resp.ErrorMessage = c.adminAnswer(errNoACLs)
	return resp, nil
}
