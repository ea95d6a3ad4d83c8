// Package nodeapi has the calls under /v1/local that only vtop's own programs make, and their types. Package adminapi
// has the other calls of the admin port, and generates the reference of both.
package nodeapi

import "github.com/vtop-log/vtop/transport/adminapi"

var (
	// GetLocalLoad returns the last hour of the node's load. It also works while the node is not ready.
	GetLocalLoad = adminapi.Route[adminapi.None, *LocalLoad]{
		Method: "GET", Path: "/v1/local/load", Callers: adminapi.Viewers}
	// ListLocalSetAside checks the files that the node has set aside.
	ListLocalSetAside = adminapi.Route[adminapi.SetAsideRequest, []adminapi.SetAside]{
		Method: "GET", Path: "/v1/local/aside", Callers: adminapi.Viewers | adminapi.Nodes}
	// PruneLocalSetAside checks the files that the node has set aside, and deletes all that may go.
	PruneLocalSetAside = adminapi.Route[adminapi.SetAsideRequest, []adminapi.SetAside]{
		Method: "DELETE", Path: "/v1/local/aside", Callers: adminapi.Admins | adminapi.Nodes}
	// GetLocalPrefix measures the node's replica for a recovery. It reads the unsealed segments of a lost one.
	GetLocalPrefix = adminapi.Route[LocalPrefixRequest, *LocalPrefix]{
		Method: "GET", Path: "/v1/local/prefix/{topic}/{range}", Callers: adminapi.Admins | adminapi.Nodes}
)
