package adminapi

import (
	"net/http/httptest"
	"strings"
	"testing"
)

func decoded[Req any](method, query, body string) (req Req, err error) {
	return req, decode(httptest.NewRequest(method, "/"+query, strings.NewReader(body)), &req)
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
		{body: `{"a_field_of_a_later_release":true}`},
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
	if _, err := decoded[None]("POST", "", "dry_run=true"); err == nil {
		t.Error("a dry run in the form of curl -d was ignored")
	}
}

func TestDecode_DeletionsRefuseWhatTheyDoNotRead(t *testing.T) {
	trim := func(query, body string) error { _, err := decoded[TrimRequest]("POST", query, body); return err }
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
		{trim, "", `{"range":2,"to":"latest","of_a_later_release":false,"list":[],"text":""}`, ""},
		{trim, "", `{"partition":2,"to":"latest"}`, `"partition" in the body`},
		{trim, "?range=2", `{"to":"latest"}`, `"range" in the URL`},
		{trim, "", `{"to":"latest","options":{"dry_run":true}}`, `"options"`},
		{trim, "", `{"to":"latest","dry_rnu":true}`, `"dry_rnu"`},
		{settings, "", `{"config":{"retention.ms":"-1"}}`, `"config"`},
		{remove, "?id=g&at=n1", "", ""},
		{remove, "?id=g", "{}\n", ""},
		{remove, "?id=g&preview=1", "", `"preview"`},
		{remove, "?id=g", "preview=true", `"preview"`},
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
