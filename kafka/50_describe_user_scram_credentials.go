package kafka

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/fsm"
)

// DescribeUserScramCredentials: v0
//
//   - Returns the mechanisms and iterations of the named users, or of all users if the list is null or empty. It never
//     returns a salt or a key.
//   - An unknown user gets RESOURCE_NOT_FOUND, and one that is named twice gets DUPLICATE_RESOURCE.

func runDescribeUserScramCredentials(c *call, req *kmsg.DescribeUserSCRAMCredentialsRequest,
	resp *kmsg.DescribeUserSCRAMCredentialsResponse) {
	if err := c.frame.authorizeCluster(); err != nil {
		resp.ErrorCode, resp.ErrorMessage = c.adminAnswer(err)
		return
	}
	access := c.node.State().Access()
	if len(req.Users) == 0 {
		for user := range access.Users() {
			resp.Results = append(resp.Results, describeUser(user))
		}
	}
	times := map[string]int{}
	for _, u := range req.Users {
		times[u.Name]++
	}
	for _, u := range req.Users {
		r := describeUser(&fsm.User{Name: u.Name})
		switch user, found := access.User(u.Name); {
		case times[u.Name] == 0: // already in the response
			continue
		case times[u.Name] > 1:
			r.ErrorCode, r.ErrorMessage = c.adminAnswer(refusef(kerr.DuplicateResource,
				"user %.60q is listed more than once", u.Name))
		case !found:
			r.ErrorCode, r.ErrorMessage = c.adminAnswer(refusef(kerr.ResourceNotFound, "user %.60q not found", u.Name))
		default:
			r = describeUser(user)
		}
		times[u.Name] = 0
		resp.Results = append(resp.Results, r)
	}
}

func describeUser(user *fsm.User) kmsg.DescribeUserSCRAMCredentialsResponseResult {
	r := kmsg.NewDescribeUserSCRAMCredentialsResponseResult()
	r.User = user.Name
	for _, c := range user.Credentials {
		info := kmsg.NewDescribeUserSCRAMCredentialsResponseResultCredentialInfo()
		info.Mechanism, info.Iterations = int8(c.Mechanism), c.Iterations
		r.CredentialInfos = append(r.CredentialInfos, info)
	}
	return r
}
