package imports

import (
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/vtop-log/vtop/acl"
	"github.com/vtop-log/vtop/fsm"
)

func TestACLs_NeverAllowMoreThanTheSource(t *testing.T) {
	entry := func(p acl.Permission, principal, topic string) acl.Entry {
		return acl.Entry{Type: acl.Topic, Pattern: acl.Literal, Name: topic, Principal: principal, Host: acl.Wildcard,
			Operation: acl.Write, Permission: p}
	}
	move := fsm.ImportMove{Opened: map[string]fsm.OpenedTopic{"orders": {}}}
	allow, frozen := entry(acl.Allow, "User:a", "archive"), entry(acl.Deny, acl.Everyone, "archive")
	p, err := CarryACLs(fsm.NewState(), move, []acl.Entry{allow, frozen, entry(acl.Allow, "Group:staff", "orders"),
		entry(acl.Deny, acl.Everyone, "orders")})
	if want := []fsm.Command{&fsm.AlterACLs{Add: []acl.Entry{frozen, allow}}}; err != nil || len(p.Skipped) != 2 ||
		!reflect.DeepEqual(p.Commands, want) {
		t.Errorf("got %+v, %v", p, err)
	}
	p, err = CarryACLs(fsm.NewState(), move, []acl.Entry{allow, entry(acl.Deny, "Group:guests", "archive")})
	if err == nil || !strings.Contains(err.Error(), "Group:guests") || len(p.Commands) > 0 {
		t.Errorf("with a Deny that vtop cannot store: %+v, %v", p, err)
	}
}

func TestQuotas_KeepThisClustersValues(t *testing.T) {
	everyone := fsm.QuotaEntity{User: fsm.QuotaName{Match: fsm.QuotaDefault}}
	st, _ := fsm.NewState().Apply(1, &fsm.BootstrapCluster{ID: [16]byte{1}, Level: fsm.LevelMax},
		&fsm.AlterClientQuotas{Items: []fsm.QuotaChange{{Entity: everyone, SetProduce: true, Produce: 5}}})
	rates := kadm.ClientQuotaValues{{Key: "producer_byte_rate", Value: 6}, {Key: "consumer_byte_rate", Value: 7}}
	p := CarryQuotas(st, kadm.DescribedClientQuotas{{Entity: kadm.ClientQuotaEntity{{Type: "user"}}, Values: rates},
		{Entity: kadm.ClientQuotaEntity{{Type: "ip"}}, Values: rates[:1]}})
	want := []fsm.Command{&fsm.AlterClientQuotas{Items: []fsm.QuotaChange{{Entity: everyone, SetFetch: true, Fetch: 7}}}}
	if !reflect.DeepEqual(p.Commands, want) || len(p.Skipped) != 2 {
		t.Errorf("got %+v", p)
	}
}
