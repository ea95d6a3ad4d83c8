//go:build cluster

package ecosystem

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/vtop-log/vtop/test/external"
)

// row is a program with the outcome of its scenario.
type row struct {
	program
	version  string
	findings []string
	failed   bool
	reason   string // why the scenario failed or did not run
}

func (r *row) result() string {
	switch {
	case r.failed:
		return "**fails**: " + external.TableCell(cmp.Or(r.reason, "see the output of the test"))
	case r.reason != "" || len(r.findings) == 0:
		return "did not run: " + external.TableCell(cmp.Or(r.reason, "not selected"))
	}
	return "**works**: " + strings.Join(r.findings, "; ")
}

const pageHead = `# Ecosystem

This page shows which programs that build on Kafka work with vtop. ` + "`make ecosystem`" + ` runs them and generates the page.
For client libraries and command-line tools, see [Clients](../clients/README.md).

Each program is an unmodified release from Maven Central, PyPI, npm or Debian, and runs against three vtopd processes
with default settings. In the middle of its input, the leader of a range that it uses is killed with kill -9. The result is
compared with the expected one record by record: before the kill, while the node is down, and after it has returned.
No record may be missing, changed or out of order. Kafka Streams and Quix Streams may not repeat any. For the others,
which deliver at least once, repetitions are counted: the producers of Connect and MirrorMaker are not idempotent by
default, and a killed worker's task continues from its last stored offset.

In an exactly-once mode, more is killed: the leader of an output range, the transaction's coordinator, the group's
coordinator if the transactions commit offsets, and the program itself. Each kill must hit an open transaction, which
the time of its marker proves. The input goes on until then, so its length differs between runs. The output is read with
` + "`read_committed`" + `, and no record may be repeated. Reading it uncommitted must also show aborted records.

| program | version | what was done | result |
| --- | --- | --- | --- |
`

const pageSettings = `
## Settings

Apart from addresses, names, directories and data formats, the programs use their defaults with these exceptions.

| program | setting | reason |
| --- | --- | --- |
`

const pageEnd = `
## What cannot run

Kafka Streams must use its default group protocol, because vtop does not serve the requests of the streams protocol
(KIP-1071). MirrorMaker is not tested in its exactly-once mode, or with copying ACLs.

## Run it yourself

The suite needs Debian with Go and the packages default-jdk-headless (Java 17 or newer), maven, python3-pip, npm,
protobuf-compiler and postgresql. A program whose runtime is missing is listed as "did not run". Everything else is
downloaded once into VTOP_TEST_CACHE, by default ~/.cache/vtop-tests. PostgreSQL and Burrow have the versions of
your Debian release; the others are pinned. The scenarios are in test/ecosystem.
`

func page(rows []*row) []byte {
	b := []byte(pageHead)
	for _, r := range rows {
		b = fmt.Appendf(b, "| %s | %s | %s | %s |\n", r.name, r.version, r.done, r.result())
	}
	b = append(b, pageSettings...)
	for _, r := range rows {
		for _, s := range r.settings {
			b = fmt.Appendf(b, "| %s | `%s` | %s |\n", r.name, strings.ReplaceAll(s.pairs, " ", "`, `"), s.why)
		}
	}
	return append(b, pageEnd...)
}
