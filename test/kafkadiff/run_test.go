//go:build cluster

package kafkadiff

import (
	"fmt"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
)

// difference is a field of an answer in which the servers differ.
type difference struct {
	step        step
	path        string
	kafka, vtop string
	// The complete answers, and the state of the script on Kafka after the step.
	kafkaAnswer, vtopAnswer answer
	side                    *side
}

// failedPath is the path of a difference that says that a server has not done what the tester waited for.
const failedPath = "Failure"

var pathKeys = regexp.MustCompile(`\[[^]]*]`)

// field returns the path without the keys of lists, such as Topics.Partitions.ErrorCode.
func (d *difference) field() string { return pathKeys.ReplaceAllString(d.path, "") }

// class is the same for differences that probably have the same cause.
func (d *difference) class() string {
	if strings.HasSuffix(d.path, "ErrorCode") {
		return fmt.Sprint(d.step.name(), " ", d.field(), " ", d.kafka, " ", d.vtop)
	}
	return d.step.name() + " " + d.field()
}

// String prints the two values. Of values with several lines, it prints the first line that differs.
func (d *difference) String() string {
	kafka, vtop := strings.Split(d.kafka, "\n"), strings.Split(d.vtop, "\n")
	for len(kafka) > 1 && len(vtop) > 1 && kafka[0] == vtop[0] {
		kafka, vtop = kafka[1:], vtop[1:]
	}
	line := func(lines []string) string {
		if lines[0] == "" {
			return "(nothing)"
		}
		return lines[0]
	}
	return fmt.Sprintf("     %s\n       Kafka: %s\n       vtop:  %s\n", d.path, line(kafka), line(vtop))
}

// run is one script in progress on both servers.
type run struct {
	script      script
	kafka, vtop *side
	done        int  // steps
	ended       bool // no further step can be compared
	// found is the first difference that is not intended. It is in the last step that was done.
	found *difference
	used  map[*intended]int
}

var runCount atomic.Int64

// runAll runs the scripts in lock step: each goes on to its next restart, and then one restart serves them all.
// Those that change cluster defaults run before, one at a time.
func (p pair) runAll(scripts []script) ([]*run, error) {
	var runs []*run
	for _, sc := range scripts {
		prefix := fmt.Sprintf("run%d-", runCount.Add(1))
		runs = append(runs, &run{script: sc, used: map[*intended]int{},
			kafka: &side{server: p.kafka, prefix: prefix}, vtop: &side{server: p.vtop, prefix: prefix}})
	}
	for _, r := range runs {
		if r.script.runsAlone() {
			r.untilRestart()
			if err := p.resetDefaults(); err != nil {
				return nil, err
			}
		}
	}
	for waiting := runs; ; {
		var wg sync.WaitGroup
		for _, r := range waiting {
			wg.Go(r.untilRestart)
		}
		wg.Wait()
		var crash bool
		waiting = nil
		for _, r := range runs {
			if !r.ended {
				waiting, crash = append(waiting, r), crash || r.script[r.done].action.(restart).Crash
			}
		}
		if len(waiting) == 0 {
			return runs, nil
		}
		if err := p.restart(crash); err != nil {
			return nil, err
		}
	}
}

// untilRestart does the next step, and the following ones up to a restart.
func (r *run) untilRestart() {
	for !r.ended {
		r.do(r.script[r.done])
		if r.done++; r.done == len(r.script) {
			r.ended = true
		} else if _, ok := r.script[r.done].action.(restart); ok {
			return
		}
	}
}

// do runs a step on both servers, and compares the answers.
func (r *run) do(st step) {
	var kafka, vtop answer
	var wg sync.WaitGroup
	if takesRecords(st.action) {
		vtop = r.vtop.do(st)
		r.kafka.expected = strings.Count(vtop["Records"], "\n")
		kafka = r.kafka.do(st)
	} else {
		wg.Go(func() { kafka = r.kafka.do(st) })
		vtop = r.vtop.do(st)
		wg.Wait()
	}
	paths := differing(kafka, vtop)
	if r.kafka.err != nil || r.vtop.err != nil {
		paths = []string{failedPath}
	}
	var explained []string // the parts of the answer whose error codes differ on purpose
	for _, path := range paths {
		if hasAnyPrefix(path, explained) {
			continue
		}
		d := &difference{st, path, kafka.get(path), vtop.get(path), kafka, vtop, r.kafka}
		row := intendedRow(d)
		if row == nil {
			r.found, r.ended = d, true
			return
		}
		r.used[row]++
		if row.diverges != nil && row.diverges(d) {
			r.ended = true
			return
		}
		if part, ok := strings.CutSuffix(path, "ErrorCode"); ok {
			explained = append(explained, part)
		} else if path == "Connection" {
			return
		}
	}
}

func (s *side) do(st step) answer {
	s.step = st
	if w, ok := st.action.(interface{ usesEmptyID() bool }); ok && w.usesEmptyID() {
		s.server.emptyID.Lock()
		defer s.server.emptyID.Unlock()
	}
	if a := st.action.run(s); s.err == nil {
		return a
	}
	return answer{failedPath: strings.ReplaceAll(s.err.Error(), "\n", ": ")}
}

func hasAnyPrefix(s string, prefixes []string) bool {
	for _, prefix := range prefixes {
		if strings.HasPrefix(s, prefix) {
			return true
		}
	}
	return false
}

// report prints the steps up to the difference, and the difference.
func (r *run) report() string { return r.script[:r.done].String() + r.found.String() }
