package schemas

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/cmd/internal/records"
	"github.com/vtop-log/vtop/cmd/internal/recordview"
	"github.com/vtop-log/vtop/internal/base/registrytest"
)

func open(t *testing.T, urls ...string) *Registry {
	t.Helper()
	r, err := Open(Config{URLs: urls})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// decode returns the JSON or the problem for the payload 2, which is the int 1.
func decode(t *testing.T, d *Decoder, id int) (string, error) {
	out, err := d.Decode(t.Context(), recordview.Framed{Ref: recordview.Ref{ID: id}, Payload: []byte{2}}, nil)
	return string(out.JSON) + out.Problem, err
}

func TestDecoder_TellsAnUnknownIDFromAFailure(t *testing.T) {
	for name, c := range map[string]struct {
		status     int
		body, want string
		err        error
	}{
		"unknown":            {404, `{"error_code":40403,"message":"x"}`, "schema 1: not found in the registry", nil},
		"another format":     {200, `{"schemaType":"XSD","schema":"x"}`, `does not know the format "XSD"`, nil},
		"an invalid schema":  {200, `{"schema":"\"nothing\""}`, "nothing", nil},
		"a huge schema":      {200, `{"schema":"` + strings.Repeat(" ", maxResponse), "larger than 4 MiB", nil},
		"a wrong path":       {404, `{"error_code":404,"message":"x"}`, "is the URL", recordview.ErrRegistry},
		"a proxy's 404":      {404, `<html>`, "is the URL", recordview.ErrRegistry},
		"a page for a login": {200, `<html>`, "is the URL", recordview.ErrRegistry},
		"another service":    {200, `{}`, "is the URL", recordview.ErrRegistry},
		"a redirect":         {302, ``, "302 Found", recordview.ErrRegistry},
		"an outage":          {503, `<html>`, "503 Service Unavailable", recordview.ErrRegistry},
		"a login":            {401, `{"error_code":40101,"message":"who?"}`, "who?", recordview.ErrRegistryAuth},
	} {
		requests := 0
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			requests++
			w.Header().Set("Location", "/elsewhere")
			w.WriteHeader(c.status)
			fmt.Fprint(w, c.body)
		}))
		d := open(t, strings.Replace(server.URL, "//", "//me:secret@", 1)).NewDecoder(0)
		for range 2 {
			got, err := decode(t, d, 1)
			if all := fmt.Sprint(got, err); !errors.Is(err, c.err) || !strings.Contains(all, c.want) ||
				strings.Contains(all, "secret") {
				t.Errorf("%s: got %q, %v; want %q, %v", name, got, err, c.want, c.err)
			}
		}
		if server.Close(); requests != 1 {
			t.Errorf("%s: %d requests, want 1", name, requests)
		}
	}
}

func TestDecoder_AsksTheNextServer(t *testing.T) {
	down, up := registrytest.Start(t), registrytest.Start(t)
	down.Status.Store(503)
	up.Register(registrytest.Schema{Text: `"int"`})
	d := open(t, down.URL, up.URL).NewDecoder(0)
	if got, err := decode(t, d, 1); got != "1" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestDecoder_LimitsWhatItAsksAndKeeps(t *testing.T) {
	fake := registrytest.Start(t)
	d := open(t, fake.URL).NewDecoder(0)
	for i := range 12 {
		s := fake.Register(registrytest.Schema{Text: `"int"` + strings.Repeat(" ", 1<<20+i)})
		if got, err := decode(t, d, s.ID); got != "1" || err != nil || d.cachedBytes > maxCachedBytes {
			t.Fatalf("got %q, %v, with %d bytes in the cache", got, err, d.cachedBytes)
		}
	}
	fake.Reads.Store(0)
	d.forgetAt = time.Now().Add(time.Hour)
	for id := 100; id < 100+2*maxUnknown; id++ {
		if got, err := decode(t, d, id); !strings.HasPrefix(got, fmt.Sprintf("schema %d: not ", id)) || err != nil {
			t.Fatalf("got %q, %v", got, err)
		}
	}
	if n := fake.Reads.Load(); n != maxUnknown {
		t.Errorf("%d requests, want %d", n, maxUnknown)
	}
	late := fake.Register(registrytest.Schema{Text: `"long"`})
	d.forgetAt = time.Time{}
	if got, err := decode(t, d, late.ID); got != "1" || err != nil {
		t.Errorf("a minute later: got %q, %v", got, err)
	}
}

func TestDecoder_FollowsReferences(t *testing.T) {
	fake := registrytest.Start(t)
	to := func(subject string) []registrytest.Reference {
		return []registrytest.Reference{{Name: subject, Subject: subject, Version: 1}}
	}
	fake.Register(registrytest.Schema{Subject: "a/b", Text: `{"type":"enum","name":"E","symbols":["X","Y"]}`,
		Deleted: true})
	for i := range 2 * maxDepth {
		fake.Register(registrytest.Schema{Subject: fmt.Sprint(i), Text: `"int"`, References: to(fmt.Sprint(i + 1))})
	}
	for want, s := range map[string]registrytest.Schema{
		`"Y"`: {Subject: "deleted", Text: `"E"`, References: to("a/b")},
		`its reference to version 1 of "x": not found`: {Subject: "missing", Text: `"E"`, References: to("x")},
		"more than 32 levels":                          {Subject: "deep", Text: `"E"`, References: to("0")},
		"1":                                            {Subject: "cycle", Text: `"int"`, References: to("cycle")},
	} {
		got, err := decode(t, open(t, fake.URL).NewDecoder(0), fake.Register(s).ID)
		if err != nil || got != want && (len(want) < 4 || !strings.Contains(got, want)) {
			t.Errorf("%s: got %q, %v; want %q", s.Subject, got, err, want)
		}
	}
}

func TestEncoder_ChecksTheSchemaAndTheDocument(t *testing.T) {
	fake, secret := registrytest.Start(t), filepath.Join(t.TempDir(), "local.json")
	if err := os.WriteFile(secret, []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, s := range []registrytest.Schema{
		{Subject: "avro", Text: `"int"`}, {Subject: "avro", Text: `"boolean"`},
		{Subject: "id", Type: "JSON", Text: `{"type":"integer","maximum":9007199254740992}`},
		{Subject: "json", Type: "JSON",
			Text:       `{"$id":"https://example.com/s/order","properties":{"id":{"$ref":"id.json"}}}`,
			References: []registrytest.Reference{{Name: "id.json", Subject: "id", Version: 1}}},
		{Subject: "file", Type: "JSON", Text: `{"$ref":"file://` + secret + `"}`},
		{Subject: "loop", Type: "JSON", Text: `{"$ref":"#"}`},
		{Subject: "rules", Text: `"int"`, Rules: []byte(`{"domainRules":[{"type":"ENCRYPT"}]}`)},
		{Subject: "proto", Type: "PROTOBUF", Text: `message A {} message B { optional int32 n = 1; }`},
	} {
		fake.Register(s)
	}
	for _, c := range []struct {
		Choice
		document, want string
	}{
		{Choice{Subject: "avro"}, "true", "\x00\x00\x00\x00\x02\x01"},
		{Choice{Subject: "avro", Version: 1}, "1", "\x00\x00\x00\x00\x01\x02"},
		{Choice{Subject: "avro"}, "1",
			`does not fit version 2 of subject "avro" (schema 2, Avro): got 1, want true or false`},
		{Choice{Subject: "avro", Version: 3}, "1", "registers no schemas"},
		{Choice{Subject: "avro", Version: 1, Message: "A"}, "1", "only Protobuf"},
		{Choice{Subject: ".."}, "1", "not found"},
		{Choice{Subject: "json"}, `{ "id": 1 }`, "\x00\x00\x00\x00\x04" + `{"id":1}`},
		{Choice{Subject: "json"}, `{"id":9007199254740993}`, "at '/id': maximum"},
		{Choice{Subject: "file"}, "1", "no such reference"},
		{Choice{Subject: "loop"}, "1", "cycle"},
		{Choice{Subject: "rules"}, "1", "may encrypt"},
		{Choice{Subject: "proto"}, "{}", "want one of the messages A"},
		{Choice{Subject: "proto", Message: "B"}, `{"n":1}`, "\x00\x00\x00\x00\x08\x02\x02\x08\x01"},
	} {
		var data []byte
		encoder, err := open(t, fake.URL).NewEncoder(t.Context(), c.Choice)
		if err == nil {
			data, err = encoder.Encode(t.Context(), records.Field{Bytes: []byte(c.document)})
		}
		if string(data) != c.want && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%+v: got %q, %v", c, data, err)
		}
	}
	if n := fake.Writes.Load(); n > 0 {
		t.Errorf("%d requests could have changed the registry", n)
	}
}

func TestEncoder_ChangesOnlyWhatWasEdited(t *testing.T) {
	fake := registrytest.Start(t)
	const first = `{"type":"record","name":"K","fields":[{"name":"id","type":"long"}`
	for _, s := range []registrytest.Schema{{Subject: "k", Text: first + "]}"},
		{Subject: "k", Text: first + `,{"name":"on","type":"boolean","default":true}]}`}, {Subject: "other",
			Text: first + "]}"},
		{Subject: "p", Type: "PROTOBUF", Text: `message A { optional int32 n = 1; } message B { optional int32 n = 1; }`}} {
		fake.Register(s)
	}
	const id = "\x00\x00\x00\x00"
	k, a := Choice{Subject: "k"}, Choice{Subject: "p", Message: "A"}
	for name, c := range map[string]struct {
		Choice
		bytes, header, decoded, want string
	}{
		"an old version stays":  {k, id + "\x01\x02", "", `{ "id": 1.0 }`, ""},
		"so does a header":      {k, "\x02", id + "\x01", `{"id":1}`, ""},
		"an edit":               {k, id + "\x01\x02", "", `{"id":2}`, id + "\x02\x04\x01"},
		"an explicit version":   {Choice{Subject: "k", Exact: true}, id + "\x01\x02", "", `{"id":1}`, id + "\x02\x02\x01"},
		"another subject":       {k, id + "\x03\x02", "", `{"id":1}`, id + "\x02\x02\x01"},
		"another registry":      {k, id + "\x63\x02", "", `{"id":1}`, id + "\x02\x02\x01"},
		"a rounded number":      {k, id + "\x01\x82\x80\x80\x80\x80\x80\x80\x20", "", `{"id":9007199254740992}`, "rounded"},
		"no decoded form":       {k, "\x02", id + "\x01", "", "has schema 1 already"},
		"another message stays": {a, id + "\x04\x02\x02\x08\x01", "", `{"n":1}`, ""},
		"and can't be edited":   {a, id + "\x04\x02\x02\x08\x01", "", `{"n":2}`, "is a B, and would be written as a A"},
	} {
		encoder, err := open(t, fake.URL).NewEncoder(t.Context(), c.Choice)
		if err != nil {
			t.Fatal(err)
		}
		f := records.Field{Bytes: []byte(c.bytes), Header: []byte(c.header)}
		if c.decoded != "" {
			f.Decoded = []byte(c.decoded)
		}
		data, err := encoder.Encode(t.Context(), f)
		if err == nil && string(data) != c.want || err != nil && (c.want == "" || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: got %q, %v; want %q", name, data, err, c.want)
		}
	}
}

func TestOpen_ShowsNoPassword(t *testing.T) {
	for _, text := range []string{"ftp://me:secret@host", "http://me:secret#1@host", "http://me:12/secret@host",
		"http://"} {
		if _, err := Open(Config{URLs: []string{text}}); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v", text, err)
		}
	}
}
