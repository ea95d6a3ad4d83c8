package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
)

// slowSeconds is the time above which a test that passes gets a line.
const slowSeconds = 10

// testID names a test, or a package if Test is empty.
type testID struct{ Package, Test string }

func (id testID) String() string { return strings.TrimSpace(id.Package + " " + id.Test) }

// contains reports whether other is id, or one of its tests or subtests.
func (id testID) contains(other testID) bool {
	return id.Package == other.Package && (id.Test == "" || strings.HasPrefix(other.Test+"/", id.Test+"/"))
}

// event is a line of "go test -json": see "go doc test2json" and "go help buildjson".
type event struct {
	testID
	Action, Output          string
	Elapsed                 float64
	ImportPath, FailedBuild string
}

type failure struct {
	id      testID
	message string
}

// report prints results as they arrive, and collects the failures.
type report struct {
	out io.Writer
	// running has the output of each test and package that has not ended. builds has the compiler's, by import path.
	running map[testID][]byte
	builds  map[string]string

	passed, skipped int
	failures        []failure
}

func newReport(out io.Writer) *report {
	return &report{out: out, running: map[testID][]byte{}, builds: map[string]string{}}
}

// add takes one line of go test. It prints a line that is no event as it is.
func (r *report) add(line []byte) {
	var e event
	if json.Unmarshal(line, &e) != nil {
		fmt.Fprintf(r.out, "%s", line)
		return
	}
	switch e.Action {
	case "build-output":
		r.builds[e.ImportPath] += e.Output
	case "run", "output":
		if !strings.HasPrefix(e.Output, "=== ") {
			r.running[e.testID] = append(r.running[e.testID], e.Output...)
		}
	case "pass", "skip", "fail":
		r.end(e)
		maps.DeleteFunc(r.running, func(id testID, _ []byte) bool { return e.contains(id) })
	}
}

func (r *report) end(e event) {
	switch {
	case e.Action == "fail":
		r.fail(e)
	case e.Action == "skip" && e.Test != "":
		r.skipped++
		fmt.Fprintf(r.out, "skipped %s\n%s", e.testID, messageOf(string(r.running[e.testID])))
	case e.Action == "pass" && e.Test == "":
		fmt.Fprintf(r.out, "ok  \t%s\t%.3fs\n", e.Package, e.Elapsed)
	case e.Action == "pass" && !strings.Contains(e.Test, "/"):
		r.passed++
		if e.Elapsed > slowSeconds {
			fmt.Fprintf(r.out, "    %s passed in %.0fs\n", e.Test, e.Elapsed)
		}
	}
}

// fail prints all output of a failure, and records it unless a test inside it has already explained it.
func (r *report) fail(e event) {
	id, output := e.testID, r.builds[e.FailedBuild]+string(r.running[e.testID])
	for inner, text := range r.running { // a crash or a timeout leaves tests without a result
		if inner != e.testID && e.contains(inner) {
			output += string(text)
			if crash.Match(text) {
				id = inner
			}
		}
	}
	fmt.Fprint(r.out, output)
	explained := slices.ContainsFunc(r.failures, func(f failure) bool { return id.contains(f.id) })
	if !explained || crash.MatchString(output) {
		r.failures = append(r.failures, failure{id, messageOf(output)})
	}
}

func (r *report) printProgress(elapsed time.Duration) {
	var tests []string
	for id := range r.running {
		if id.Test != "" && !strings.Contains(id.Test, "/") {
			tests = append(tests, id.Test)
		}
	}
	slices.Sort(tests)
	fmt.Fprintf(r.out, "... %.0fs: %d tests passed, waiting for %s\n", elapsed.Seconds(), r.passed,
		cmp.Or(strings.Join(tests[:min(len(tests), 2)], ", "), "the compiler"))
}
