package adminapi

import (
	"strings"
	"testing"
)

func refusalOf[Req any](query, body string) error {
	_, err := decoded[Req]("POST", query, body)
	return err
}

func TestDecode_ChangesRefuseWhatIsUnclear(t *testing.T) {
	trim, reset, repair := refusalOf[TrimRequest], refusalOf[ResetRequest], refusalOf[RepairRequest]
	const group, at = `{"group":"g","topic":"t",`, `"time":"2026-02-14T08:00:00Z"`
	for _, c := range []struct {
		call                 func(query, body string) error
		query, body, refusal string
	}{
		{trim, "", `{"to":"latest","offset":10}`, `"offset" would be ignored`},
		{trim, "", `{"to":"latest","offset":10,"dry_run":true}`, `"offset" would be ignored`},
		{trim, "", `{"to":"latest",` + at + `}`, `"time" would be ignored`},
		{trim, "", `{"to":"latest","offsets":{}}`, `"offsets" would be ignored`},
		{trim, "", `{"to":"time","offset":3,` + at + `}`, `"offset" would be ignored`},
		{trim, "", `{"to":"offset"}`, `lacks "offset"`},
		{trim, "", `{"to":"time"}`, `lacks "time"`},
		{trim, "", `{"to":"offsets","offsets":{}}`, `"offsets" is empty`},
		{trim, "", `{"to":"offsets","range":0,"offsets":{"0":1,"1":1}}`, "range 1"},
		{trim, "", `{"to":"offsets","offsets":{"0":null}}`, "null"},
		{trim, "", `{"to":"offsets","offsets":{"0":1,"00":9}}`, "twice"},
		{trim, "", `{"to":"latest","range":null}`, "null"},
		{trim, "", `{"to":"latest","range":1,"Range":-1}`, "twice"},
		{trim, "", `{"to":"latest","topic_id":""}`, "empty"},
		{trim, "", `{"to":"latest","partition":1,"dry_run":true}`, "unknown"},
		{reset, "", group + `"to":"offset"}`, `lacks "offset"`},
		{reset, "", group + `"to":"offset","offset":-1}`, "from 0"},
		{reset, "", group + `"to":"earliest","offset":7}`, "ignored"},
		{repair, "", `{"all":true,"range":2,"destination":"n1"}`, "ignored"},
		{repair, "", `{"all":true,"destination":"n1","sources":[]}`, "empty"},
		{repair, "", `{"all":true,"destination":"n1","replace":"n2"}`, "unknown"},
		{refusalOf[RestoreRequest], "", `{"topic":"t"}`, "unknown"},
		{refusalOf[RestoreRequest], "", `{"topics":[ ]}`, "empty"},
		{refusalOf[RestoreRequest], "", `{"topics":null}`, "null"},
		{refusalOf[RestoreRequest], "", `null`, "cannot be read"},
		{refusalOf[FinishRequest], "", `{"import":"i","topics":" "}`, "empty"},
		{refusalOf[UndeleteRequest], "", `{"id":""}`, "empty"},
		{refusalOf[SetAsideRequest], "?node=", "", "empty"},
		{refusalOf[TransactionRequest], "?id=a&number=", "", "empty"},
		{refusalOf[GroupRequest], "?id=a&id=b", "", "twice"},
		{refusalOf[DeleteGroupsRequest], "", `{"groups":["Zw=="],"idle_ms":null}`, "null"},
		{refusalOf[ConfigureTopicRequest], "", `{"set":{"retention.ms":"-1","retention.ms":"1"}}`, "twice"},
		{refusalOf[QuotaRequest], "", `{"user":"a","clientid":"b","producer_byte_rate":0}`, "unknown"},
		{refusalOf[ACLsRequest], "", `{"acls":[{"name":"t","hots":"::1"}]}`, `"hots"`},
		{refusalOf[DrillRequest], "", `{"node":"n1","fault":"kill","pause_ms":5}`, "ignored"},
		{refusalOf[DrillRequest], "", `{"node":"n1","fault":"restart","topic":"t"}`, "ignored"},
		{refusalOf[None], "", `{"id":3}`, "unknown"},

		// vtopctl and the nodes of release 0.6 send these.
		{trim, "", `{"range":-1,"to":"time","offset":0,` + at + `,"dry_run":false}`, ""},
		{trim, "", `{"range":0,"to":"offsets","offset":5,"offsets":{"0":5},"topic_id":"a","dry_run":false}`, ""},
		{trim, "", `{"range":-1,"to":"offsets","offset":0,` + at + `,"offsets":{"0":5},"topic_id":"a"}`, ""},
		{reset, "?at=n1", group + `"range":-1,"to":"latest","offset":0,"dry_run":false}`, ""},
		{repair, "", `{"range":0,"all":true,"destination":"n1"}`, ""},
		{refusalOf[DeleteGroupsRequest], "", `{"groups":null,"idle_ms":5,"force":false,"dry_run":true}`, ""},
		{refusalOf[RestoreRequest], "", `{"groups":true,"config":{"cleanup.policy":""},"join_slices":true}`, ""},
	} {
		err := c.call(c.query, c.body)
		if (err != nil) != (c.refusal != "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s %s: got %v, want a refusal with %q", c.query, c.body, err, c.refusal)
		}
	}
}
