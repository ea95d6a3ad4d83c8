//go:build cluster

package cluster

import (
	"fmt"
	"regexp"
	"testing"
	"time"

	"github.com/vtop-log/vtop/batch"
	"github.com/vtop-log/vtop/test/harness"
)

func (s shell) tombstones() {
	s.topic("keys", 1)
	for _, script := range []string{`rpk() { vtopctl "$@"; }; echo new | rpk topic produce keys -k a -Z`,
		`echo new | vtopctl topic produce keys -k a -Z`, `true | vtopctl topic produce keys -k a -Z`,
		`printf 'a\nb\n' | while read k; do vtopctl topic produce keys --key $k --tombstone; done`,
		`echo 4 >value; vtopctl topic produce keys --key k --tombstone <value`} {
		s.expect(2, script, `\A\z`, "--value ''.*--file -")
	}
	s.do(`printf 'a\nb\n' | while read k; do vtopctl topic produce keys --key $k --tombstone --value ''; done`)
	s.do(`vtopctl topic produce keys --key c --tombstone </dev/null`)
	s.expect(0, `printf '1\n\n' | vtopctl topic produce keys --key f --tombstone --file -`, "2 records", `\A\z`)
	s.expect(0, `true | vtopctl topic produce keys --key f --tombstone --file -`, "0 records", `\A\z`)
	s.expect(2, `k=; vtopctl topic produce keys --key $k --tombstone`, "", "is a variable empty")
	s.expect(2, `v=; vtopctl topic produce keys --key k --value $v --tombstone`, "", "is a variable empty")
	s.prints(`stored keys '%k=%s '`, "a=NULL b=NULL c=NULL f=1 f=NULL ")
}

// The records have all 256 bytes, and null and empty fields.
func (s shell) dumps() {
	var all []byte
	for c := range 256 {
		all = append(all, byte(c))
	}
	now := time.Now().UnixMilli()
	s.topic("dumped", 1)
	s.store("dumped", batch.Build(batch.Spec{Records: []batch.Record{
		{Timestamp: now - 5000, Key: all, Value: all, Headers: []batch.Header{{Key: "b", Value: all}, {Key: "null"}}},
		{Offset: 1, Timestamp: now, Key: []byte("é"), Value: []byte(`{"payload":"\u00fc"}`)},
		{Offset: 2, Timestamp: now, Key: []byte{}, Value: []byte{}, Headers: []batch.Header{{Key: "e", Value: []byte{}}}},
		{Offset: 3, Timestamp: now, Key: []byte("gone")}, {Offset: 4, Timestamp: now, Value: []byte("no key")},
	}}), 1)
	s.prints(`kcat -b $BROKERS -C -e -q -J -t dumped | vtopctl topic produce undumped --create >&2
		records() { vtopctl topic consume $1 -o json | jq -c 'del(.topic)'; }
		diff <(records dumped) <(records undumped); records undumped | wc -l`, "5\n")
}

// A line of 150 MB does not fit, and is not kept in memory.
func (s shell) longLine() {
	s.topic("slim", 1)
	s.do(`head -c 112M /dev/urandom | base64 -w0 >long`)
	defer s.do(`rm long`)
	for _, c := range [][2]string{{"", ""}, {"", "--format raw"}, {"", "-z zstd"}, {`{"a":"`, ""},
		{`{"topic":"t","range":0,"offset":0,"timestamp":1,"key":"k","value":"`, ""}} {
		s.expect(2, `command time -f %M -o kib vtopctl topic produce slim `+c[1]+` < <(printf '`+c[0]+`'; cat long)`,
			"wrote 0", "does not fit.*max.message.bytes")
		s.do(`tail -1 kib; (( $(tail -1 kib) < 128 * 1024 ))`)
	}
	s.prints(`{ cat long; printf '\nnext\n'; } | vtopctl topic produce slim --lines 2- >&2; stored slim %s`, "next")
}

func (s shell) exports() {
	s.topic("from", 1)
	s.topic("to", 1)
	s.do(`printf 'a=1\nb={"x":"}"}\n' | vtopctl topic produce from -K = -H h=v; vtopctl topic consume from -o json >export`)
	s.do(`vtopctl topic consume from -o json | jq 'select(.key == "b")' | vtopctl topic produce to`)
	s.do(`{ echo; cat export; } | vtopctl topic produce to`)
	s.do(`jq -S --tab . export | vtopctl topic produce to`)
	for _, filter := range []string{"jq -s .", "jq -c '.x = 1'", "jq 'del(.offset)'", "jq -C .", "jq tojson", "grep -n .",
		"jq -c '{key, value}'", "gzip", "sed '1i title'", "vtopctl topic consume from"} {
		s.expect(2, filter+` <export | vtopctl topic produce to`, "wrote 0", "--format text")
	}
	s.expect(2, `vtopctl topic produce to -K : <export`, "wrote 0", "--format text")
	s.do(`diff <(whole to) <(whole from | tail -1; whole from; whole from)`)
	s.do(`vtopctl topic produce to --format text <export; stored to '%s\n' | tail -2 | cmp - export`)
	s.expect(2, `jq -c '., (.range = 1 | .timestamp -= 1)' export | vtopctl topic produce to`, "", "line 2: .*a newer one")
	s.expect(0, `vtopctl topic produce to --value "$(head -1 export)"`, "", "stored as it is")
	s.expect(0, `vtopctl topic produce to -f export --lines 7-`, "wrote 0", "ends after line 2")
	s.expect(130, `mkfifo pipe; env --default-signal vtopctl topic produce to <pipe & exec 3>pipe; echo hangup >&3
		until stored to %s | grep hangup; do sleep 0.1; done; kill -HUP $!; wait $!`, "", "--lines 2-")
}

func (s shell) flags() {
	s.topic("typed", 1)
	s.do(`printf 1 >a; printf '\xef\xbb\xbf2\r\n' >b; echo 3 | vtopctl topic produce typed -f a -f b -f -`)
	s.expect(2, `vtopctl topic produce typed -f a -f absent`, `\A\z`, "absent")
	s.expect(2, `echo '{"value":"v","timestamp":1798500000}' | vtopctl topic produce typed --format json`, "",
		"line 1: .*1798500000000")
	s.expect(2, `printf 'a\rb\r' | vtopctl topic produce typed`, "wrote 0", "CR alone")
	s.expect(2, `echo k=4 >c; vtopctl topic produce typed -K = -f c -f b`, "wrote 1", `line 2 \(line 1 of b\)`)
	s.prints(`stored typed '%s '`, "1 2 3 4 ")
	for _, header := range []string{"url:http://x?a=b", "auth:dG9rZW4=", "ns:name=v"} {
		s.expect(2, `vtopctl topic produce typed --value v -H '`+header+`'`, `\A\z`, "has two meanings")
	}
	for header, want := range map[string]string{"url=http://x?a=b": "url http://x?a=b", "sig=YQ==": "sig YQ==",
		`ns\:name=v`: "ns:name v", "a:http://x": "a http://x", "a=1,b=2": "a 1,b=2"} {
		s.do(`vtopctl topic produce typed --value v -H '` + header + `'`)
		s.prints(`kcat -b $BROKERS -C -t typed -o -1 -c 1 -J | jq -j '.headers | join(" ")'`, want)
	}
	s.expect(0, `vtopctl topic produce typed --value v -H url=http://x?a=b -H a:b`, "", `\A\z`)
}

// importFile writes 21 lines to the file in. Line 11 has other fields than a key.
func importFile(fields string) string {
	return `seq 21 | jq -c 'if . == 11 then {value: "11"} + {` + fields + `} else {key: "k\(.)", value: "\(.)"} end' >in; `
}

func (s shell) refusedLine() {
	for i, c := range []struct {
		setting, fields string
		code            int
	}{{"cleanup.policy=compact", "", 1}, {"retention.ms=1d", "timestamp: 4e12", 1}, {"retention.ms=1d", "range: 3", 1},
		{"message.timestamp.before.max.ms=1h", "timestamp: 1e12", 1}, {"max.message.bytes=300", `key: ("x" * 300)`, 2}} {
		topic := fmt.Sprint("import", i)
		s.topic(topic, 3, "--config", c.setting)
		produce, lines := `vtopctl topic produce --format json -f in `+topic, `stored `+topic+` '%s\n' | sort -n | `
		s.expect(c.code, importFile(c.fields)+produce, "wrote 10 ", `line 11: .*\nstored lines: 1-10\n.* --lines 11-\n`)
		s.do(lines + `diff - <(seq 10)`)
		s.do(importFile(`key: "k"`) + produce + ` --lines 11-; ` + lines + `diff - <(seq 21)`)
	}
	s.unforeseenRefusal()
}

// The topic becomes compacted during an import.
func (s shell) unforeseenRefusal() {
	s.topic("turning", 3)
	s.do(`seq 5000 | jq -c '{key: (if . == 50 then null else "k\(.)" end), value: "\(.)"}' >in`)
	advice := s.expect(1, `{ head -1 in; until [ -n "$(stored turning %s)" ]; do sleep 0.1; done
		vtopctl topic alter turning --config cleanup.policy=compact --yes </dev/null >&2
		for n in ${VTOPCTL_ENDPOINT//,/ }; do
			until vtopctl topic describe turning --endpoint $n | grep compact >/dev/null; do sleep 0.1; done
		done; tail -n +2 in; } | vtopctl topic produce turning --format json -o json >result`, "", "line 50: ")
	s.do(`diff <(stored turning '%s\n' | sort -n) <(seq -s , 5000 | cut -d , -f $(jq -r .lines.stored result) | tr , '\n')`)
	s.do(`sed -i 's/null/"k"/' in; vtopctl topic produce turning --format json -f in ` + linesFlag.FindString(advice))
	s.hasInOrder("turning", 5000, `grep -v ' 50$'`) // its new key may choose another range
}

var linesFlag = regexp.MustCompile(`--lines \S+`)

// hasInOrder checks that a topic has the values from 1 to n once, and that those passing a filter rise in each range.
func (s shell) hasInOrder(topic string, n int, filter string) {
	s.t.Helper()
	s.do(fmt.Sprintf(`stored %s '%%p %%s\n' >got; cut -d ' ' -f 2 got | sort -n | cmp - <(seq %d)
		%s got | sort -s -n -k1,1 | sort -c -k1,1n -k2,2n`, topic, n, filter))
}

// The first batch causes a pause of 50 seconds.
func (s shell) quota() {
	s.topic("slow", 1)
	s.do(`vtopctl quota set --client-id vtopctl --produce 20KB/s; seq -f %01000g 1800 >in`)
	defer s.do(`vtopctl quota delete --client-id vtopctl`)
	s.expect(0, `vtopctl topic produce slow -f in`, "wrote 1,800 ", "quota of 20 kB/s for client id vtopctl")
	s.do(`stored slow '%s\n' | cmp - in`)
}

// An import survives the death of a leader, and goes on after Ctrl-C.
func (s shell) failover() {
	const total = 1_000_000
	s.topic("steady", 3)
	leader, _ := s.c.Holder("steady", 0)
	s.do(fmt.Sprintf(`paste -d = <(seq %d) <(seq %[1]d) >in; mkfifo pipe`, total))
	importer := s.start(s.script(`vtopctl topic produce steady -K = <pipe & exec 3>pipe
		head -200000 in >&3; echo begun; sed -n 200001,900000p in >&3; kill -INT $!; wait $!`))
	importer.prints("begun")
	leader.Kill()
	advice := importer.ends(130)
	leader.Start()
	s.c.WaitReady()
	s.do(`vtopctl topic produce steady -K = -f in ` + linesFlag.FindString(advice))
	s.hasInOrder("steady", total, "cat")
}

// A node hangs after it has got a batch. The report must not call these lines stored, nor missing.
func (s shell) nodeHangs() {
	createTopic(s.t, s.c, "hung", 1, 1)
	holder, _ := s.c.Holder("hung", 0)
	cmd := s.script(`vtopctl topic produce hung`)
	in, err := cmd.StdinPipe()
	s.ok(err)
	importer := s.start(cmd)
	fmt.Fprintln(in, "1")
	s.awaitValues("1", "hung")
	holder.Pause()
	defer s.c.WaitReady()
	defer holder.Resume()
	fmt.Fprintln(in, "2")
	want := `(?s)note: .*hung/0.*` + holder.Name + `.*\nstored lines: 1\npossibly stored lines: 2;.*--lines 2-`
	if out := importer.ends(1); !regexp.MustCompile(want).MatchString(out) {
		s.t.Errorf("got %s, want %s", out, want)
	}
}

// A login that may not read the settings stops at the same line, and can write a large record.
func TestShell_ImportWithoutDescribeConfigs(t *testing.T) {
	s := newShell(daily{t: t, c: harness.Start(t, harness.Options{Nodes: 3, Flags: steady})})
	s.topic("state", 3, "--config", "cleanup.policy=compact,max.message.bytes=4MB")
	s.topic("small", 3, "--config", "max.message.bytes=500")
	s.do(`vtopctl acl enforce --yes; vtopctl acl add --allow-principal User:ANONYMOUS --operation read,write --topic '*'`)
	s.expect(1, importFile("")+`vtopctl topic produce state --format json -f in`, "wrote 10 ",
		`line 11: .*\nstored lines: 1-10\n`)
	s.do(`head -c 2000000 /dev/zero | vtopctl topic produce state --key k --format raw`)
	s.do(`paste <(seq 2000) <(seq 2000) | vtopctl topic produce small -K '\t'`)
	s.hasInOrder("small", 2000, "cat")
	s.expect(3, `vtopctl topic copy small other`, `\A\z`, "not allowed to read the settings")
	s.do(`vtopctl acl add --allow-principal User:ANONYMOUS --operation create,describeconfigs --topic '*'`)
	s.eventually("(?s)lacks AlterConfigs.*both sides are equal", "topic copy small other")
}
