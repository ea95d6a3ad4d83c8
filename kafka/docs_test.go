package kafka

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/internal/base/doctest"
)

func TestDocs_Versions(t *testing.T) {
	rows := [][]string{{"key", "request", "versions"}}
	for _, a := range apiTable {
		rows = append(rows, []string{fmt.Sprint(a.key), a.name, fmt.Sprintf("%d to %d", a.min, a.max)})
	}
	doctest.Table(t, doctest.Reference, "versions", rows)
}

// permissions_test.go checks that the server does what this table says.
func TestDocs_Permissions(t *testing.T) {
	rows := [][]string{{"request", "needs"}}
	for _, a := range apiTable {
		n := permissions[kmsg.Key(a.key)]
		switch kmsg.Key(a.key) {
		case kmsg.DescribeConfigs, kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs: // one type of resource at a time
			rows = append(rows, []string{a.name + " (topic)", needsText(needs{topic: n.topic})},
				[]string{a.name + " (group)", needsText(needs{group: n.group})},
				[]string{a.name + " (broker)", needsText(needs{cluster: n.cluster})})
			continue
		case kmsg.InitProducerID:
			rows = append(rows, []string{a.name, needsText(needs{cluster: n.cluster}) + ", or Write on Topic"})
			continue
		case kmsg.Produce, kmsg.FindCoordinator: // the page explains the transactional id
			n.transaction = 0
		case kmsg.ListGroups, kmsg.ListTransactions: // the permission only filters the list
			n = needs{}
		case kmsg.ConsumerGroupDescribe, kmsg.ShareGroupDescribe: // the page explains the topics
			n.topic = 0
		}
		rows = append(rows, []string{a.name, needsText(n)})
	}
	doctest.Table(t, doctest.Reference, "permissions", rows)
}

func needsText(n needs) string {
	var all []string
	for _, resource := range []acl.ResourceType{acl.TransactionalID, acl.Group, acl.Topic, acl.Cluster} {
		if op := n.on(resource); op != 0 {
			all = append(all, fmt.Sprintf("%v on %v", op, resource))
		}
	}
	text := cmp.Or(strings.Join(all, ", and "), "nothing")
	if n.orCluster != 0 {
		text += fmt.Sprintf(", or %v on Cluster", n.orCluster)
	}
	return text
}
