//go:build cluster

package cluster

import (
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/internal/base/doctest"
	"github.com/vtop-log/vtop/internal/base/registrytest"
	"github.com/vtop-log/vtop/test/harness"
)

// Records with schemas in a real shell. test/ecosystem compares the bytes with those of real serializers.
func TestShell_Schemas(t *testing.T) {
	d := daily{t: t, c: harness.Start(t, harness.Options{Nodes: 3, Flags: steady})}
	for _, job := range []struct {
		name string
		run  func(schemaShell)
	}{{"manual", schemaShell.manual}, {"bad records", schemaShell.badRecords}, {"outage", schemaShell.outage},
		{"plain JSON", schemaShell.plainJSON}, {"keys", schemaShell.keys}, {"mistakes", schemaShell.mistakes},
		{"login", schemaShell.login}, {"registry's topic", schemaShell.registryTopic},
		{"contexts", schemaShell.contexts}, {"Debezium", schemaShell.debezium}} {
		d.run(job.name, func(d daily) {
			s := schemaShell{newShell(d), registrytest.Start(d.t)}
			s.registry.Register(registrytest.Schema{Subject: "orders-value", Text: `{"type":"record","name":"Order","fields":[
				{"name":"id","type":"long"},{"name":"note","type":"string","default":""},
				{"name":"total","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}}]}`})
			d.t.Setenv("VTOPCTL_SCHEMA_REGISTRY", s.registry.URL)
			job.run(s)
		})
	}
}

type schemaShell struct {
	shell
	registry *registrytest.Registry
}

// orders creates a topic with one range, and the orders 1 to 3.
func (s schemaShell) orders(topic string) {
	s.t.Helper()
	s.do(`vtopctl topic create ` + topic + ` --ranges 1
		printf '{"id":%d,"total":1}\n' 1 2 3 | vtopctl topic produce ` + topic + ` --schema orders-value`)
}

func (s schemaShell) manual() {
	script := strings.ReplaceAll(strings.Join(doctest.Blocks(s.t, "docs/schemas.md", "sh")[:2], ""),
		"http://registry.example.com:8081", s.registry.URL)
	s.expect(0, "vtopctl topic create orders --ranges 1\n"+script, `order-17  \{"id":17,"note":"","total":12.50\}\n`,
		`encoding each value with version 1 of subject "orders-value" \(schema 1, Avro\)`)
	s.prints(`stored orders '%k %s\n' | od -An -c | tr -d ' \n'`,
		`order-17\0\0\0\0001"\0004004342\norder-17\0\0\0\0001"\0004003350\n`)
	s.expect(0, `jq -c '.value_decoded.id = 5' orders.jsonl | vtopctl topic produce orders
		vtopctl topic consume orders --last 1`, `"id":17`, "changes of value_decoded have no effect")
	s.expect(0, `vtopctl topic consume orders -n 1 --schema-registry=`, `"\\x00\\x00`,
		"the value seems to have schema 1; --schema-registry URL decodes it")
	s.expect(2, `vtopctl topic consume orders --filter '.id == 17' --schema-registry=`, `\A\z`,
		"without --schema-registry")
	s.expect(0, `vtopctl topic consume orders --grep 12.50 --schema-registry=`, `\A\z`,
		"(?s)--schema-registry URL.*no match")
	s.expect(0, `vtopctl topic consume orders --filter '.value_decoded.id == 17'`, `\A\z`, "has a field value_decoded;")
	s.expect(0, `vtopctl topic consume orders --grep '"total": 10.00'`, `\ARANGE.*\norders/0  1 .*\n\z`, "")
}

// In the context .linked, id 1 is not an order. A dead letter names the topic that it is from.
func (s schemaShell) contexts() {
	s.registry.Register(registrytest.Schema{Subject: ":.linked:bills-value",
		Text: `{"type":"record","name":"Bill","fields":[{"name":"amount","type":"long"}]}`})
	s.registry.Register(registrytest.Schema{Subject: ":.linked:bills-key", Text: `"string"`})
	s.do(`vtopctl topic create bills --ranges 1; vtopctl topic create bills-copy --ranges 1
		vtopctl topic produce bills --schema bills-value --key-schema bills-key --key k --value '{"amount":42}'
		vtopctl topic consume bills -o json > bills.jsonl; vtopctl topic produce bills-copy -f bills.jsonl`)
	const decoded = ` -o json | jq -cj '.key_decoded, .value_decoded'`
	s.prints(`vtopctl topic consume bills --decode-keys`+decoded, `k{"amount":42}`)
	s.expect(0, `vtopctl topic consume bills-copy`, "", "not confirm that schema 1 is in bills-copy-value.*/contexts/")
	s.prints(`vtopctl topic consume bills-copy --decode-keys --schema-registry $VTOPCTL_SCHEMA_REGISTRY/contexts/.linked`+
		decoded, `k{"amount":42}`)
	s.prints(`vtopctl topic produce bills-copy -f bills.jsonl --header __dlq.errors.topic=bills >&2
		vtopctl topic consume bills-copy --last 1 --decode-keys`+decoded, `k{"amount":42}`)
	s.prints(`vtopctl topic produce bills -f bills.jsonl --header "__dlq.errors.topic=no name" >&2
		vtopctl topic consume bills --last 1 --decode-keys`+decoded, `k{"amount":42}`)
}

// The totals are 1.50 and 250.00, and the rows have changed in 2027. The third is like a deletion.
func (s schemaShell) debezium() {
	s.do(`vtopctl topic create rows --ranges 1
		printf '{"total":{"scale":2,"value":"%s"},"changed":1798761600000000}\n' AJY= Yag= | vtopctl topic produce rows
		vtopctl topic produce rows --value '{"total":null,"changed":null}'`)
	s.prints(`vtopctl topic consume rows --filter '.total > 100' -o json | jq -j .offset`, "1")
	s.expect(1, `vtopctl topic consume rows --filter '.changed >= "2026-01-01T00:00:00Z"'`, `\A\z`,
		"(?s)with a time.*1767225600000000 microseconds.*may lack records: .* 2 records")
}

// The kernel refuses the command more than 400 MB.
func (s schemaShell) badRecords() {
	add := func(kind, text string) []byte {
		id := s.registry.Register(registrytest.Schema{Type: kind, Text: text}).ID
		return binary.BigEndian.AppendUint32([]byte{0}, uint32(id))
	}
	const order = "\x00\x00\x00\x00\x01"
	huge := string(binary.AppendVarint(nil, 1<<40))
	tree := string(add("PROTOBUF", `syntax = "proto3"; message T { repeated T t = 1; }`)) + "\x00"
	cases := [][2]string{
		{"\x00\x00\x00\x03\xe7abc", "schema 999: not found in the registry"},
		{order + "\x02\x00", "field total: the data ends too early"},
		{order[:3], "too short for the id"},
		{order + "\x02" + huge, "field note: the length is 1099511627776"},
		{string(add("", `{"type":"record","name":"R","fields":[{"name":"r","type":"R"}]}`)), "more than 1000 levels deep"},
		{string(add("", `{"type":"array","items":"null"}`)) + huge, "larger than 16 MiB"},
		{tree + "\x0a\xff\xff\xff\xff\x07", "field 1 of T is longer than the data"},
		{tree + strings.Repeat("\x0a\x00", 300_000), "more than 250000 values"},
		{string(add("JSON", `{}`)) + `{"id":`, "unexpected end of JSON"},
	}
	s.orders("bad")
	spec := batch.Spec{Records: []batch.Record{{Value: []byte(tree + strings.Repeat("\x0a\x00", 200_000))}}}
	s.store("bad", batch.Build(spec), 1)
	want := `\A(null\n){4}`
	for _, c := range cases {
		s.store("bad", batch.Build(batch.Spec{Records: []batch.Record{{Value: []byte(c[0])}}}), 1)
		want += ".*" + c[1] + ".*\n"
	}
	const capped = "ulimit -d 400000; vtopctl topic consume bad "
	count := fmt.Sprintf(": %d records", len(cases))
	s.expect(0, capped+`-o json | tee bad.jsonl | jq -r .value_error`, want+`\z`, "shown raw"+count)
	s.expect(0, capped+`| grep -c "can't decode the value"`, fmt.Sprint(len(cases)), "shown raw"+count)
	for _, search := range []string{`--filter '.id == 2'`, `--filter '.id == 2' --last 20`, `--grep '"id":2'`} {
		s.expect(1, capped+search+` -o json | jq -j '.offset, " "'`, `\A1 4 5 6 7 8 9 10 11 12 \z`, "match or not"+count)
	}
	s.do(`vtopctl topic create bad2 --ranges 1; vtopctl topic produce bad2 -f bad.jsonl; cmp <(whole bad) <(whole bad2)`)
}

func (s schemaShell) outage() {
	s.orders("outage")
	s.registry.Status.Store(http.StatusServiceUnavailable)
	s.expect(2, `ulimit -d 400000; vtopctl topic consume outage --filter '.id == 9' --group g --commit-unmatched`, `\A\z`,
		"outage/0 at offset 0: the schema registry can't be used: .* 503 Service Unavailable\nhint: ")
	s.expect(2, `vtopctl topic produce outage --schema orders-value --value '{"id":4,"total":1}'`, `\A\z`, "503")
	s.prints(`vtopctl topic consume outage -o raw -D '' | wc -c`, "27\n")

	follow := s.script(`vtopctl topic consume outage --follow -n 3 --group g -o json | jq -j .value_decoded.id`)
	var out strings.Builder
	follow.Stdout = &out
	asked := s.registry.Reads.Load()
	s.ok(follow.Start())
	s.ok(harness.Within(time.Minute, func() error {
		if n := s.registry.Reads.Load() - asked; n < 1 {
			return fmt.Errorf("%d requests", n)
		}
		return nil
	}))
	// The waiting member still takes part in a rebalance, so this one can join and leave.
	s.do(`vtopctl topic create idle --ranges 1; timeout 40 vtopctl topic consume idle --group g`)
	s.registry.Status.Store(0)
	if err := follow.Wait(); err != nil || out.String() != "123" {
		s.t.Errorf("after the outage, the group has read %q, %v", &out, err)
	}
}

func (s schemaShell) plainJSON() {
	s.t.Setenv("VTOPCTL_SCHEMA_REGISTRY", "")
	s.do(`vtopctl topic create plain --ranges 1
		printf '%s\n' 'a={"n":9007199254740993,"l":[1]}' 'b={"n":9007199254740992}' c=text d= |
			vtopctl topic produce plain -K = --tombstone`)
	const keys = ` -o json | jq -j .key`
	s.expect(0, `vtopctl topic consume plain --filter '.n == 9007199254740993'`+keys, `\Aa\z`,
		"can't check plain/0 at offset 2: the value is not JSON\n.*could not check them: 1 record\n")
	s.expect(0, `vtopctl topic consume plain --filter '[.l[]] | add == 1' --last 5`+keys, `\Aa\z`,
		"check them: 2 records")
	s.prints(`vtopctl topic consume plain --filter '. == null and $key == "d"'`+keys, "d")
	s.expect(1, `vtopctl topic consume plain --filter '.n | startswith("9")'`, "", "could check none of 3 records")
	s.expect(1, `vtopctl topic consume plain --filter '.n > 0' --group j --commit-unmatched`+keys, `\Aab\z`,
		"the group stays before")
	s.prints(`vtopctl topic consume plain --group j`+keys, "cd")
	s.expect(1, `vtopctl topic consume plain --filter '"x" * 2e9'`, "", "plain/0 at offset 0: .* limit of 256 MiB")
	s.expect(2, `vtopctl topic consume plain --filter '.n = 1'`, "", "compare with ==")
	s.expect(2, `vtopctl topic consume plain --filter "$UNSET"`, "", "--filter is empty")
}

func (s schemaShell) keys() {
	s.registry.Register(registrytest.Schema{Subject: "k", Text: `"string"`})
	s.do(`vtopctl topic create keyed --ranges 3 --config cleanup.policy=compact
		printf '%s\n' 'a={"id":1,"total":1}' 'b={"id":2,"total":1}' |
			vtopctl topic produce keyed -K = --key-schema k --schema orders-value
		vtopctl topic produce keyed --key-schema k --key a --tombstone --value ''`)
	const values = ` -o json | jq -j '.value_decoded.id, " "'`
	s.prints(`vtopctl topic consume keyed --decode-keys --key a`+values, "1 null ")
	s.prints(`vtopctl topic consume keyed --decode-keys --filter '$key == "b"'`+values, "2 ")
	s.expect(0, `vtopctl topic consume keyed`, "", "the key seems to have schema 2; --decode-keys decodes it")
	s.expect(0, `vtopctl topic consume keyed --key a`, `\A\z`, "(?s)--decode-keys decodes it.*no match")
	s.do(`vtopctl topic create keyed2 --ranges 3
		vtopctl topic consume keyed --decode-keys -o json | vtopctl topic produce keyed2 --key-schema k --schema orders-value
		cmp <(whole keyed) <(whole keyed2)`)
	s.registry.Register(registrytest.Schema{Subject: "k", Text: `{"type":"string"}`})
	const tombstone = "vtopctl topic produce keyed --key b --tombstone --value '' "
	s.expect(0, tombstone+"--key-schema k", "", "the key has schema 3, but the topic's newest have schema 2")
	s.expect(0, tombstone, "", "the key has no schema, unlike")
	s.expect(0, `vtopctl topic produce keyed --key-schema k --key-schema-version 1 --key c --value '{"id":3}'`, "",
		`\A.*\n.*the value has no schema, unlike.*\n\z`)
}

func (s schemaShell) mistakes() {
	const produce = "vtopctl topic produce typed --schema orders-value "
	s.do("vtopctl topic create typed --ranges 1")
	s.do(`printf '\357\273\277{\r\n  "id": 1,\r\n  "total": 1\r\n}\r\n\r\n{"id":2,"total":1}\r\n' | ` + produce)
	s.do(`printf '\357\273\277{"id":3,"total":1}\r\n' | ` + produce + "--format raw")
	s.do(`echo '{"value_decoded":{"id":4,"total":1},"headers":[{"key":"__value_schema_id","value_base64":"AAAAAAk="}]}' | ` +
		produce + "--format json")
	s.expect(2, `printf '%s\n' '{"id":5,"total":1}' '{"id":6,"totl":1}' '{"id":7,"total":1}' | `+produce,
		"wrote 1 record",
		`(?s)line 2: .*Order has no field "totl".*--lines 2-`)
	for script, want := range map[string]string{
		produce + "--schema-registry= --value 1":                                 "need --schema-registry",
		`echo '{"value_decoded":1}' | ` + produce:                                "add --format json",
		`echo '[{"id":1}]' | jq . | ` + produce:                                  "jq -c",
		produce + "--value-hex 00":                                               "choose one",
		`vtopctl topic produce typed --schema "$UNSET" --value 1`:                "--schema is empty",
		`vtopctl topic produce typed --schema-registry localhost:1 --value 1`:    "encodes nothing",
		`echo '{"value_decoded":1}' | vtopctl topic produce typed --format json`: "--schema SUBJECT encodes",
	} {
		s.expect(2, script, "", want)
	}
	s.expect(0, `vtopctl topic create edited --ranges 1
		vtopctl topic consume typed -n 1 -o json | jq -c '.key = "k" | .value = null | del(.value_base64)' |
			vtopctl topic produce edited --schema orders-value; vtopctl topic consume edited`, `\(tombstone\)`, "")
	s.expect(2, `vtopctl topic consume typed --schema-registry 'ftp://me:se,cret@host'`, "",
		`\Avtopctl: --schema-registry "host"`)
	s.expect(1, `vtopctl topic produce typed --schema orders --value 1`, "", "usually TOPIC-value")
	s.prints(`vtopctl topic consume typed -o json | jq -j .value_decoded.id`, "12345")
}

func (s schemaShell) login() {
	s.orders("login")
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user+":"+password == "me:se cret" ||
			r.Header.Get("Authorization") == "Bearer t0" {
			s.registry.ServeHTTP(w, r)
		} else {
			w.WriteHeader(http.StatusUnauthorized)
		}
	}))
	defer server.Close()
	s.ok(os.WriteFile(filepath.Join(s.dir, "ca.crt"),
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	s.t.Setenv("VTOPCTL_SCHEMA_REGISTRY", server.URL)
	const consume = `printf 'se cret\r\n' > password; echo t0 > token; vtopctl topic consume login `
	const trusted = consume + "--schema-registry-tls-ca ca.crt "
	s.expect(3, consume, "", "hint: check --schema-registry-tls-ca")
	s.expect(3, trusted, "", "refused the login: .* 401")
	s.expect(0, trusted+"--schema-registry-user me --schema-registry-password-file password", `"id":3`, `\A\z`)
	s.expect(0, trusted+"--schema-registry-token-file token", `"id":3`, `\A\z`)
	s.expect(0, "export VTOPCTL_SCHEMA_REGISTRY_USER=me VTOPCTL_SCHEMA_REGISTRY_PASSWORD='se cret'; "+trusted,
		`"id":3`, `\A\z`)
}

// registryTopic follows the advice of the status, and then that of the manual.
func (s schemaShell) registryTopic() {
	const advice = `vtopctl status -o json | jq -r '.notes[]? | select(test("_schemas")) | sub(".*: run "; "")'`
	s.do(`vtopctl topic create _schemas --ranges 1 --replicas 1; ` + advice + ` > advice; [ $(wc -l < advice) = 3 ]
		bash -e advice`)
	s.prints(advice, "")
	s.do(`vtopctl topic alter _schemas --config vtop.deletion.protection=false; vtopctl topic delete _schemas --yes
		` + doctest.Blocks(s.t, "docs/schemas.md", "sh")[2])
	s.prints(advice, "")
}
