package adminapi

import (
	"net/http/httptest"
	"strings"
	"testing"
)

func decoded[Req any](method, query, body string) (req Req, err error) {
	_, err = decode(httptest.NewRequest(method, "/"+query, strings.NewReader(body)), &req)
	return req, err
}

func TestDecode_DryRunIsNeverIgnored(t *testing.T) {
	for _, c := range []struct {
		query, body     string
		refused, dryRun bool
	}{
		{body: `{"dry_run":true}`, dryRun: true},
		{body: `{"DRY_RUN":true}`, dryRun: true},
		{body: `{"dryRun":true}`, refused: true},
		{body: `{"dry-run":"true"}`, refused: true},
		{body: `{"validate_only":true}`, refused: true},
		{body: `{"dryRun":false}`},
		{body: `{"a_field_of_a_later_release":true}`, refused: true},
		{body: `{"dry_run":null}`, refused: true},
		{body: `{"dry_run":true,"dry_run":false}`, refused: true},
		{query: "?dry_run=true", body: `{}`, refused: true},
		{query: "?dry-run", body: `{}`, refused: true},
		{query: "?dry_run=False", body: `{}`},
		{query: "?dry_run=true", body: `{"dry_run":true}`, dryRun: true},
	} {
		req, err := decoded[DrainRequest]("POST", c.query, c.body)
		if (err != nil) != c.refused || req.DryRun != c.dryRun {
			t.Errorf("%s %s: got the error %v and the dry run %v", c.query, c.body, err, req.DryRun)
		}
	}
	for _, form := range []string{"dry_run=true", "--x\r\nContent-Disposition: form-data; name=\"dryRun\"\r\n\r\ntrue"} {
		if _, err := decoded[None]("POST", "", form); err == nil {
			t.Errorf("the dry run in the form %q was ignored", form)
		}
	}
}

func TestDecode_DeletionsRefuseWhatTheyDoNotRead(t *testing.T) {
	trim := func(query, body string) error { _, err := decoded[TrimRequest]("POST", query, body); return err }
	reset := func(query, body string) error { _, err := decoded[ResetRequest]("POST", query, body); return err }
	remove := func(query, body string) error { _, err := decoded[GroupRequest]("DELETE", query, body); return err }
	settings := func(query, body string) error {
		_, err := decoded[ConfigureTopicRequest]("PATCH", query, body)
		return err
	}
	for _, c := range []struct {
		call                 func(query, body string) error
		query, body, refusal string
	}{
		{trim, "", `{"Range":2,"to":"latest"}`, ""},
		{trim, "", `{"range":2,"to":"latest","offset":0,"dry_run":false}`, ""},
		{trim, "", `{"range":2,"to":"offsets","offset":5,"offsets":{"2":5}}`, `"offset"`},
		{trim, "", `{"range":-1,"to":"latest","partition":0}`, `"partition"`},
		{trim, "", `{"range":2,"to":"latest","offset":5,"offsets":{"2":5}}`, `"offset"`},
		{trim, "?dry_run=true;range=1", `{"to":"latest"}`, "URL cannot be read"},
		{reset, "", `{"group":"g","topic":"t","to":"latest","execute":false}`, `"execute"`},
		{reset, "", `{"group":"g","topic":"t","to":"latest","time":"1970-01-01T00:00:00Z"}`, `"time"`},
		{trim, "", `{"partition":2,"to":"latest"}`, `"partition" in the body`},
		{trim, "?range=2", `{"to":"latest"}`, `"range" in the URL`},
		{trim, "", `{"to":"latest","options":{"dry_run":true}}`, `"options"`},
		{trim, "", `{"to":"latest","dry_rnu":true}`, `"dry_rnu"`},
		{settings, "", `{"config":{"retention.ms":"-1"}}`, `"config"`},
		{remove, "?id=g&at=n1", "", ""},
		{remove, "?id=g", "{}\n", ""},
		{remove, "?id=g&preview=1", "", `"preview"`},
		{remove, "?id=g&range=0", "", `"range"`},
		{remove, "?id=g&dry_run=false", "", ""},
		{remove, "?id=g", "preview=true", "body cannot be read"},
	} {
		err := c.call(c.query, c.body)
		if (err != nil) != (c.refusal != "") || err != nil && !strings.Contains(err.Error(), c.refusal) {
			t.Errorf("%s %s: got %v, want a refusal of %q", c.query, c.body, err, c.refusal)
		}
	}
}

func TestDecode_ScrubWithoutARangeReadsAll(t *testing.T) {
	for body, want := range map[string]int32{`{}`: AllRanges, `{"topic":"t"}`: AllRanges, `{"topic":"t","range":0}`: 0} {
		if req, err := decoded[ScrubRequest]("POST", "", body); err != nil || req.Range != want {
			t.Errorf("%s: got the range %d (%v), want %d", body, req.Range, err, want)
		}
	}
}
