package objstore

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

func TestInspection_ReadsRules(t *testing.T) {
	const expires = "<Expiration><Days>30</Days></Expiration>"
	rule := func(id, status, filter, action string) string {
		return fmt.Sprintf("<Rule><ID>%s</ID><Status>%s</Status><Filter>%s</Filter>%s</Rule>", id, status, filter, action)
	}
	moves := func(class string) string {
		return "<Transition><Days>9</Days><StorageClass>" + class + "</StorageClass></Transition>"
	}
	for rules, want := range map[string]string{
		rule("all", "Enabled", "", expires):                                                        "[all] []",
		rule("blank", "Enabled", "<Tag><Key></Key></Tag>", expires):                                "[blank] []",
		rule("never", "Enabled", "", "<Expiration><Date>0001-01-01T00:00:00Z</Date></Expiration>"): "[] []",
		rule("off", "Disabled", "", expires):                                                       "[] []",
		rule("logs", "Enabled", "<Prefix>logs/</Prefix>", expires):                                 "[] []",
		rule("tag", "Enabled", "<Tag><Key>k</Key></Tag>", expires):                                 "[] []",
		rule("part", "Enabled", "<And><Prefix>pre/c/segments</Prefix></And>", expires):             "[part] []",
		rule("cold", "Enabled", "<Prefix>pre/</Prefix>", moves("GLACIER")+moves("STANDARD_IA")):    "[cold] []",
		rule("new", "Enabled", "", moves("TAPE")):                                                  "[] [whether objects",
		rule("old", "Enabled", "", "<NoncurrentVersionExpiration></NoncurrentVersionExpiration>"):  "[] []",
		"<Rule><Action><Delete/></Action><Condition><Age>30</Age></Condition></Rule>":              "[] [a lifecycle rule",
	} {
		s, n := inMemory(t, "s3://backups/pre", Options{})
		n.inject(func(*http.Request) *http.Response {
			return reply(200, "<LifecycleConfiguration>"+rules+"</LifecycleConfiguration>")
		})
		in := Inspection{Store: s}
		if err := in.ReadRules(t.Context(), "c"); err != nil ||
			!strings.HasPrefix(fmt.Sprint(in.ExpiringRules, in.Unchecked), want) {
			t.Errorf("%s gives %+v and %v, want %s", rules, in, err, want)
		}
	}
}

func TestInspection_FailsUnlessItKnowsTheRules(t *testing.T) {
	for code, status := range map[string]int{"NoSuchLifecycleConfiguration": 404, "AccessDenied": 403,
		"NotImplemented": 501} {
		s, n := inMemory(t, "s3://backups", Options{})
		n.inject(func(*http.Request) *http.Response { return refuse(status, code, "") })
		if err := (&Inspection{Store: s}).ReadRules(t.Context(), "c"); (err == nil) != (status == 404) {
			t.Errorf("%s gives %v", code, err)
		}
	}
}

func TestInspection_ReadsHeaders(t *testing.T) {
	for header, want := range map[[2]string]string{
		{"X-Amz-Expiration", `expiry-date="Fri, 23 Dec 2033 00:00:00 GMT", rule-id="30%20days"`}: `["30 days"] false`,
		{"X-Amz-Expiration", `expiry-date="Fri, 23 Dec 2033 00:00:00 GMT", rule-id=""`}:          `["(no id)"] false`,
		{"X-Goog-Expiration", "Fri, 23 Dec 2033 00:00:00 GMT"}:                                   `["(no id)"] false`,
		{"X-Amz-Expiration", "NotImplemented"}:                                                   "[] false",
		{"X-Amz-Version-Id", "3HL4kqtJ"}:                                                         "[] true",
	} {
		s, n := inMemory(t, "s3://backups", Options{})
		n.inject(func(r *http.Request) *http.Response {
			resp := n.serve(r)
			resp.Header.Set(header[0], header[1])
			return resp
		})
		written, read := Inspection{Store: s}, Inspection{Store: s}
		if err := written.Put(t.Context(), "a", []byte("x")); err != nil {
			t.Fatal(err)
		}
		err := read.Sample(t.Context(), "a")
		for _, rules := range [][]string{written.ExpiringRules, read.ExpiringRules} {
			if got := fmt.Sprintf("%q %t", rules, written.KeepsVersions); got != want || err != nil {
				t.Errorf("%q gives %s and %v, want %s", header, got, err, want)
			}
		}
	}
}
