package schemas

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/cmd/internal/recordview"
	"github.com/vtop-log/vtop/internal/base/registrytest"
)

func record(name string, fields ...string) string {
	for i, field := range fields {
		field, kind, _ := strings.Cut(field+" int", " ")
		fields[i] = fmt.Sprintf(`{"name":%q,"type":%q}`, field, strings.Fields(kind)[0])
	}
	return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, strings.Join(fields, ","))
}

// twoContexts has other schemas under the same ids, and two types Money with their fields in other orders. Id 4 is a
// Bill in both, with the same GUID.
func twoContexts(t *testing.T) (_ *registrytest.Registry, guid string) {
	fake := registrytest.Start(t)
	to := func(subject string) []registrytest.Reference {
		return []registrytest.Reference{{Name: subject, Subject: subject, Version: 1}}
	}
	for _, s := range []registrytest.Schema{
		{Subject: "refunds-value", Text: record("R", "refund", "fee")},
		{Subject: "money", Text: record("Money", "cents", "units")},
		{Subject: "sum+tax a/b", Text: record("Sum", "m Money"), References: to("money")},
		{Subject: "invoices-value", Text: `"Sum"`, References: to("sum+tax a/b")},
		{Subject: ":.linked:orders-value", Text: record("O", "amount", "fee")},
		{Subject: ":.linked:money", Text: record("Money", "units", "cents")},
		{Subject: ":.linked:sum+tax a/b", Text: record("Sum", "m Money"), References: to("money")},
		{Subject: ":.linked:bills-value", Text: `"Sum"`, References: to("sum+tax a/b")},
		{Subject: ":.linked:mixed-value", Text: `"Sum"`, References: to(":.:sum+tax a/b")},
	} {
		if s = fake.Register(s); s.ID == 4 {
			guid = s.GUID
		}
	}
	return fake, guid
}

const (
	linkedSum  = `{"m":{"units":1,"cents":2}}`
	defaultSum = `{"m":{"cents":1,"units":2}}`
)

func TestDecoder_StaysInTheContextOfTheSubject(t *testing.T) {
	fake, guid := twoContexts(t)
	for _, old := range []bool{false, true} {
		fake.Old.Store(old)
		decoders := map[string]*Decoder{}
		for _, c := range []struct {
			path, subject string
			ref           recordview.Ref
			want          string
			doubt         bool
		}{
			{"", "orders-value", recordview.Ref{ID: 1}, `{"amount":1,"fee":2}`, false},
			{"", "refunds-value", recordview.Ref{ID: 1}, `{"refund":1,"fee":2}`, false},
			{"", "bills-value", recordview.Ref{ID: 4}, linkedSum, false},
			{"", "bills-value", recordview.Ref{GUID: guid}, linkedSum, false},
			{"", "invoices-value", recordview.Ref{ID: 4}, defaultSum, false},
			{"", "invoices-value", recordview.Ref{GUID: guid}, defaultSum, false},
			{"", "mixed-value", recordview.Ref{ID: 5}, defaultSum, false},
			{"", "copy-value", recordview.Ref{ID: 1}, `{"refund":1,"fee":2}`, true},
			{"/contexts/.linked", "copy-value", recordview.Ref{ID: 1}, `{"amount":1,"fee":2}`, false},
			{"/contexts/.linked", "copy-value", recordview.Ref{ID: 4}, linkedSum, false},
			{"/contexts/.linked", "copy-value", recordview.Ref{GUID: guid}, linkedSum, false},
		} {
			if decoders[c.path] == nil {
				decoders[c.path] = open(t, fake.URL+c.path).NewDecoder(0)
			}
			f := recordview.Framed{Ref: c.ref, Subject: c.subject, Payload: []byte{2, 4}}
			if got, err := decoders[c.path].Decode(t.Context(), f, nil); string(got.JSON) != c.want || err != nil ||
				(got.Doubt != "") != c.doubt {
				t.Errorf("old %v, %+v: got %s, %q, %q, %v", old, c, got.JSON, got.Problem, got.Doubt, err)
			}
		}
	}
}

// Other registries lack the routes of contexts, and a login may have no right for the topic's subject.
func TestDecoder_NeedsOnlyAnIDAndItsReferences(t *testing.T) {
	fake, _ := twoContexts(t)
	fake.Old.Store(true)
	for _, status := range []int{http.StatusNotFound, http.StatusForbidden, http.StatusNotImplemented} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/contexts" || strings.HasSuffix(r.URL.Path, "/versions") ||
				status == http.StatusForbidden && r.FormValue("subject") != "" {
				w.WriteHeader(status)
			} else {
				fake.ServeHTTP(w, r)
			}
		}))
		f := recordview.Framed{Ref: recordview.Ref{ID: 4}, Subject: "copy-value", Payload: []byte{2, 4}}
		if got, err := open(t, server.URL).NewDecoder(0).Decode(t.Context(), f, nil); string(got.JSON) != defaultSum ||
			(got.Doubt != "") != (status == http.StatusForbidden) || err != nil {
			t.Errorf("%d: got %s, %q, %q, %v", status, got.JSON, got.Problem, got.Doubt, err)
		}
		server.Close()
	}
}

func TestEncoder_StaysInTheContextOfTheSubject(t *testing.T) {
	fake, _ := twoContexts(t)
	const id = "\x00\x00\x00\x00\x04"
	for _, subject := range []string{":.linked:bills-value", "bills-value"} {
		encoder, err := open(t, fake.URL).NewEncoder(t.Context(), Choice{Subject: subject})
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range []struct {
			records.Field
			want string
		}{
			{records.Field{Bytes: []byte(linkedSum)}, id + "\x02\x04"},
			{records.Field{Bytes: []byte(id + "\x02\x04"), Decoded: []byte(linkedSum)}, ""},
			{records.Field{Bytes: []byte(id + "\x02\x04"), Decoded: []byte(defaultSum)}, id + "\x04\x02"},
		} {
			if got, err := encoder.Encode(t.Context(), c.Field); string(got) != c.want || err != nil {
				t.Errorf("%s, %q: got %q, %v; want %q", subject, c.Field, got, err, c.want)
			}
		}
	}
}
