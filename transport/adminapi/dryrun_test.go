package adminapi

import (
	"net/http/httptest"
	"strings"
	"testing"
)

func TestDecode_DryRunIsNeverIgnored(t *testing.T) {
	for _, c := range []struct {
		query, body     string
		refused, dryRun bool
	}{
		{body: `{"dry_run":true}`, dryRun: true},
		{body: `{"DRY_RUN":true}`, dryRun: true},
		{body: `{"dryRun":true}`, refused: true},
		{body: `{"dry-run":"true"}`, refused: true},
		{body: `{"dryRun":false}`},
		{body: `{"a_field_of_a_later_release":true}`},
		{query: "?dry_run=true", body: `{}`, refused: true},
		{query: "?dry-run", body: `{}`, refused: true},
		{query: "?dry_run=False", body: `{}`},
		{query: "?dry_run=true", body: `{"dry_run":true}`, dryRun: true},
	} {
		var req DrainRequest
		err := decode(httptest.NewRequest("POST", "/"+c.query, strings.NewReader(c.body)), &req)
		if (err != nil) != c.refused || req.DryRun != c.dryRun {
			t.Errorf("%s %s: got the error %v and the dry run %v", c.query, c.body, err, req.DryRun)
		}
	}
}
