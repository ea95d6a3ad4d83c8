//go:build cluster

package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/vtop-log/vtop/test/harness"
)

// kcat writes the records, and checks what is stored.
func TestShell_RealRecords(t *testing.T) {
	d := daily{t: t, c: harness.Start(t, harness.Options{Nodes: 3, Flags: steady})}
	for name, job := range map[string]func(shell){"binary keys": shell.binaryKeys, "hidden keys": shell.hiddenKeys,
		"keys that look binary": shell.lookalikes, "binary values": shell.binaryValues, "partitioners": shell.partitioners,
		"keys of kcat": shell.keysOfKcat, "added ranges": shell.keysAfterGrowth, "escaped JSON": shell.escapedJSON,
		"milliseconds": shell.milliseconds, "counts": shell.counts} {
		d.run(name, func(d daily) { job(newShell(d)) })
	}
}

const compact = "cleanup.policy=compact"

// The key is the Java Long 1000.
func (s shell) binaryKeys() {
	s.topic("longs", 1, "--config", compact)
	const write = `printf '\0\0\0\0\0\0\3\350=v\n' | kcat -b $BROKERS -P -t longs -K =; `
	s.expect(0, write+`vtopctl topic consume longs; vtopctl topic consume longs -o json`,
		`(?s)"(\\x00){6}\\x03\\xe8".*AAAAAAAAA\+g=`, "")
	for _, key := range []string{`--key '"\x00\x00\x00\x00\x00\x00\x03\xe8"'`, `--key '\x00\x00\x00\x00\x00\x00\x03\xe8'`,
		`--key AAAAAAAAA+g=`, `--key 'hex 00 00 00 00 00 00 03 e8'`, `--key-hex 00000000000003e8`,
		`--key '00000000  00 00 00 00 00 00 03 e8   |........|'`, `--key-base64 AAAAAAAAA+g=`,
		`--key-escaped '"\x00\x00\x00\x00\x00\x00\x03\xe8"'`} {
		s.prints(write+`vtopctl topic consume longs --last 1 -o raw `+key+`
			vtopctl topic consume longs --from -1 --follow -n 1 -o raw `+key, "v\nv\n")
		if remove := "vtopctl topic produce longs --tombstone " + key; strings.HasPrefix(key, "--key ") {
			s.expect(2, remove, "wrote 0|^$", "longs has that key; use --key-")
		} else {
			s.prints(remove+` >/dev/null; stored longs '%K %S\n' | tail -1`, "8 -1\n")
		}
	}
	s.expect(2, `vtopctl topic produce longs --key-hex 3e8 --tombstone`, `\A\z`, "two hexadecimal digits")
	s.expect(2, `vtopctl topic produce longs --key-hex '' --tombstone`, `\A\z`, "variable empty")
	s.expect(2, `vtopctl topic produce longs --key-base64 null --tombstone`, `\A\z`, "missing field")
	s.expect(2, `vtopctl topic consume longs --key a --key-hex 00`, `\A\z`, "choose one")
}

// A text that a topic has as a key keeps its meaning.
func (s shell) lookalikes() {
	s.topic("alike", 1, "--config", compact)
	s.do(`printf '\0\377=binary\nhex 00 ff=text\n' | kcat -b $BROKERS -P -t alike -K =`)
	s.expect(0, `vtopctl topic consume alike --key 'hex 00 ff' -o raw`, `\Atext\n\z`, "other records have hex 00 ff")
	s.expect(0, `vtopctl topic produce alike --key 'hex 00 ff' --tombstone`, "", "written as the text")
	s.expect(0, `vtopctl topic produce alike --key 'hex 01' --value new`, "", "written as the text.*--key-hex")
	s.prints(`stored alike '%K:%S '`, "2:6 9:4 9:-1 6:3 ")
}

func (s shell) binaryValues() {
	s.topic("blobs", 1)
	s.do(`vtopctl topic produce blobs --value-hex 6100ff62 --header-base64 trace=/wE= --key first
		vtopctl topic produce blobs --value-escaped 'a\tb' --key second`)
	s.prints(`stored blobs '%s|%h|' | od -An -tx1 | tr -d ' \n'`, "6100ff627c74726163653dff017c6109627c7c")
	for _, filter := range []string{`--grep-hex 00ff`, `--grep '\x00\xff'`, `--header-hex trace=ff01`,
		`--header 'trace="\xff\x01"'`, `--header trace=/wE= --key first`} {
		s.prints(`vtopctl topic consume blobs -o json `+filter+` | jq -r .key`, "first\n")
	}
	s.expect(0, `vtopctl topic produce blobs --value '"\x00\xff"'`, "", "--value-escaped")
}

// librdkafka has all three partitioners.
func (s shell) partitioners() {
	for name, theirs := range map[string]string{"java": "murmur2_random", "librdkafka": "consistent_random",
		"sarama": "fnv1a_random"} {
		s.topic(name, 7)
		s.prints(`seq -f 'key-%g=v' 300 >lines; kcat -b $BROKERS -P -t `+name+` -K = -X partitioner=`+theirs+` <lines
			vtopctl topic produce `+name+` -K = --partitioner `+name+` <lines >/dev/null
			stored `+name+` '%k %p\n' | sort | uniq -c | grep -c '^ *2 '`, "300\n")
	}
}

// present prints the keys whose latest record in some range has the value old.
const present = `present() { stored $1 '%p/%k %s\n' | awk '{v[$1]=$2} END {for (k in v) if (v[k]=="old") print k}'; }; `

func (s shell) keysOfKcat() {
	s.topic("stock", 6, "--config", compact)
	s.do(`printf '%s=old\n' apples pears plums figs limes dates | kcat -b $BROKERS -P -t stock -K =`)
	const refusal = `key "\w+" has its value in stock/\d.*: use `
	s.expect(3, `printf '%s=new\n' apples pears plums figs limes dates | vtopctl topic produce stock -K =`, "",
		refusal+`--partitioner librdkafka.*\nno line is stored`)
	s.expect(3, `vtopctl topic consume stock -o json | vtopctl topic produce stock`, "", refusal+"--keep-ranges")
	s.expect(0, present+`for k in apples pears plums figs limes dates; do
			vtopctl topic produce stock --key $k --tombstone ||
				vtopctl topic produce stock --key $k --tombstone --partitioner librdkafka
		done >/dev/null; present stock; stored stock '%k %p\n' | sort -u | wc -l`, `\A6\n\z`,
		refusal+`--range \d, or --partitioner librdkafka`)
	s.expect(3, `printf 'k%s=v\n' 1 2 3 4 5 6 | vtopctl topic produce stock -K =`, "wrote 0", "belongs in.*librdkafka")
}

// apples belongs in range 5 for librdkafka, and in range 0 for Java's client.
const deleteApples = ` --key apples --tombstone`

// Neither an open transaction nor an earlier record in the wrong range hides a key.
func (s shell) hiddenKeys() {
	s.topic("shelf", 6, "--config", compact)
	s.do(`{ printf '%s=x\n' {a..z}; until [ -e done ]; do sleep 0.1; done; } |
			vtopctl topic produce shelf -K = --partitioner librdkafka --transactional-id slow &
		trap 'touch done; wait' EXIT
		until vtopctl topic consume shelf/5 --isolation-level read_uncommitted -o raw | grep x; do sleep 0.1; done
		echo apples=old | kcat -b $BROKERS -P -t shelf -K =
		vtopctl topic produce shelf/0 --key apples --value stray
		vtopctl topic produce shelf --key apples --value new || [ $? = 3 ] && ! vtopctl topic produce shelf` + deleteApples)
	s.prints(`stored shelf '%k %s\n' | grep apples | sort`, "apples old\napples stray\n")
}

// An application's login may not read the topic's settings.
func TestShell_KeysWithoutDescribeConfigs(t *testing.T) {
	s := newShell(daily{t: t, c: harness.Start(t, harness.Options{Nodes: 1})})
	s.do(`vtopctl topic create shelf --ranges 6 --config cleanup.policy=compact
		echo apples=old | kcat -b $BROKERS -P -t shelf -K =
		vtopctl acl enforce --yes
		vtopctl acl add --allow-principal User:ANONYMOUS --producer --consumer --topic shelf --group g`)
	s.expect(3, `vtopctl topic produce shelf --key apples --value new`, "", "shelf/5")
	s.expect(3, `VTOPCTL_ENDPOINT= vtopctl topic produce shelf --bootstrap $BROKERS`+deleteApples, "", "shelf/5")
}

// The topic's own producers move a key when ranges are added, so vtopctl may too.
func (s shell) keysAfterGrowth() {
	s.topic("grown", 3, "--config", compact)
	s.expect(0, `seq -f 'k%g=old' 30 | vtopctl topic produce grown -K =; vtopctl topic alter grown --ranges 6
		seq -f 'k%g=new' 30 | vtopctl topic produce grown -K =`, "(?s)wrote 30.*wrote 30",
		`\Anote: line \d+: key .* keeps its value in grown/\d.*ranges were added\nnote: in all, \d+ records.*\n\z`)
	s.expect(3, `seq -f 'k%g=' 30 | vtopctl topic produce grown -K = --tombstone`, "", "this key alone")
	s.expect(3, `vtopctl topic produce grown --key k1 --tombstone`, "", "grown/5 and in grown/2.*once for each range")
	const latest = `stored $to '%k %s\n' | awk '{v[$1]=$2} END {for (k in v) print v[k]}' | sort | uniq -c | xargs`
	for i, export := range []string{"vtopctl topic consume grown -o json", "kcat -b $BROKERS -C -e -q -J -t grown",
		"for r in 5 4 3 2 1 0; do vtopctl topic consume grown/$r -o json; done"} {
		to := fmt.Sprint("regrown-", i)
		s.topic(to, 2, "--config", compact)
		s.prints("to="+to+"; "+export+" | tee export | vtopctl topic produce $to >&2; "+latest, "30 new\n")
	}
	s.topic("history", 2)
	if got := s.expect(2, `vtopctl topic produce history <export`, "", "a newer one .*--keep-ranges"); strings.Contains(got,
		"--lines") {
		s.t.Errorf("it offers to go on: %s", got)
	}
	s.expect(2, `jq -c '{key, value, timestamp}' export | vtopctl topic produce regrown-0 --format json`, "",
		"newer timestamp in an earlier line")
}

func (s shell) escapedJSON() {
	s.topic("people", 2)
	s.do(`for name in Müller Meier 'MÜLLER 😀'; do jq -ac -n --arg n "$name" '{name: $n, n: 1}'; done |
		kcat -b $BROKERS -P -t people`)
	for filter, want := range map[string]string{`--grep Müller`: "1\n", `-i --grep müller`: "2\n", `--grep 😀`: "1\n",
		`--regex 'M[üÜ]'`: "2\n", `--grep '"name": "Müller", "n": 1'`: "1\n", `--grep 'u00fc'`: "1\n"} {
		s.prints(`vtopctl topic consume people -o raw `+filter+` | wc -l`, want)
	}
}

func (s shell) milliseconds() {
	s.topic("ticks", 1)
	s.do(`printf '{"value":"%s","timestamp":1771056000%s}\n' a 100 b 900 | vtopctl topic produce ticks --format json
		vtopctl topic consume ticks --group clock`)
	const at = ` '2026-02-14 08:00:00.900 UTC'`
	s.expect(0, `vtopctl topic consume ticks --from`+at, `\ARANGE.*\n.*08:00:00.900Z .* b\n\z`, "")
	s.expect(0, `vtopctl group offsets reset clock ticks --to`+at, `ticks/0 +2 +1\n`, "")
	s.expect(0, `vtopctl topic trim ticks --dry-run --before`+at, `would delete 1 record`, "")
}

// Each node is asked, because only the leader knows which offsets are empty.
func (s shell) counts() {
	createTopic(s.t, s.c, "paid", 1, 3)
	s.do(`seq 3 | vtopctl topic produce paid; vtopctl topic consume paid --group billing
		vtopctl group offsets reset billing paid --to 3
		seq 4 | vtopctl topic produce paid --transactional-id t --abort`)
	s.eventually(`paid .* <=8 `, "topic list")
	const alter = `for e in ${VTOPCTL_ENDPOINT//,/ }; do
		vtopctl --endpoint $e topic alter paid --config retention.ms=1m --dry-run; done`
	s.expect(0, alter+` | grep -c -e 'deletes up to 8 records' -e 'has not read'`, `\A3\n\z`, "")
	s.expect(0, `echo late | vtopctl topic produce paid; `+alter+` | grep -c 'has not read up to 1 of'`, `\n3\n\z`, "")
	s.expect(0, `vtopctl topic trim paid --before end --dry-run`, `delete up to 9 records.*\n.*not read up to 1 of`, "")
	s.topic("other", 1)
	s.expect(0, `seq 9 | vtopctl topic produce other; vtopctl topic consume other --group billing -n 1 >/dev/null
		vtopctl group list --topic other -o json | jq -c '.[] | [.group, .offsets, .lag]'`, `\n\["billing",1,8\]\n\z`, "")
}
