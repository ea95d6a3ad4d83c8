//go:build cluster

package cluster

// What topic consume --queue does with the records that the reader of its output has not taken yet.

const shortLocks = "--config share.record.lock.duration.ms=1500 --config share.delivery.count.limit=2"

func (s shell) queueSlowJobs() {
	member := s.queue("slow", 3, "3", shortLocks)
	s.expect(0, member+`| while read -r job; do echo $job; sleep 2; done | sort`, `\A1\n2\n3\n\z`, `\A\z`)

	// The reader stops in the middle of a large response.
	member = s.queue("stalls", 1, "400", shortLocks)
	s.expect(0, member+`| while read -r job; do echo $job; [[ $job != 300 ]] || sleep 4; done | cmp - <(seq 400)`,
		`\A\z`, `\A\z`)

	// The record does not fit into the pipe.
	member = s.queue("wide", 1, "1", shortLocks)
	s.do(`printf '%0300000d\n' 2 | vtopctl topic produce wide`)
	s.expect(0, member+`| { read -r job; sleep 4; wc -l; }`, `\A1\n\z`, `\A\z`)

	member = s.queue("looks", 1, "3", shortLocks)
	s.expect(0, member+`--ack release | while read -r job; do echo $job; sleep 2; done`, `\A1\n2\n3\n\z`, `released 3`)
	s.prints(member+`| sort`, "1\n2\n3\n")
}

// The command ends at the first lock that expires, and leaves the other jobs alone.
func (s shell) queueWithoutRenewals() {
	member := s.queue("strict", 1, "3", shortLocks+" --config share.renew.acknowledge.enable=false")
	s.expect(1, member+`| while read -r job; do echo $job; sleep 3; done`, `\A1\n2\n\z`,
		`share.renew.acknowledge.enable`)
	s.prints(member+`| sort`, "2\n3\n")
}

func (s shell) queueBrokenOutput() {
	member := s.queue("broken", 1, "3", "--config share.delivery.count.limit=2")
	for range 4 {
		s.expect(1, member+`>/dev/full`, "", `no space`)
		s.expect(0, member+`| sleep 0.5`, "", "")
	}
	s.prints(member, "1\n2\n3\n")

	// The command is interrupted in a write that cannot end.
	s.do(`printf '%0300000d\n' 4 | vtopctl topic produce broken`)
	s.do(`timeout -s INT 2 ` + member + `| sleep 8 || true`)
	s.expect(0, `vtopctl group describe broken`, `(?s)empty since.* 0 +\(no member\)`, "")
}

// The reader gives up at a long line, which must not block the records after it permanently.
func (s shell) queuePoison() {
	member := s.queue("poison", 1, "1", "--config share.delivery.count.limit=2")
	s.prints(`{ head -c 200000 /dev/zero | tr '\0' x; printf '\nlast\n'; } | vtopctl topic produce poison >&2
		for run in 1 2 3; do `+member+`| while read -n 100 line && (( ${#line} < 100 )); do echo $line; done; done`,
		"1\nlast\n")
}
