// Kcat is the test program for Debian's kcat. If VTOP_LIBRDKAFKA names a directory with another librdkafka.so.1, kcat
// uses that library.
package main

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"

	"github.com/vtop-log/vtop/test/clients/programs/go/lines"
	"github.com/vtop-log/vtop/test/clients/programs/go/program"
)

type kcat struct{ seeds string }

func main() {
	if dir := os.Getenv("VTOP_LIBRDKAFKA"); dir != "" {
		if err := os.Setenv("LD_LIBRARY_PATH", dir); err != nil {
			panic(err)
		}
	}
	program.Main(program.Hello{Client: "kcat", Version: version()}, func(seeds []string) program.Client {
		k := kcat{strings.Join(seeds, ",")}
		return lines.Transactional{TransactLine: k.transact, Tool: lines.Tool{
			CreateLine: k.create, ProduceLine: k.produce, ConsumeLine: k.consume, GroupLine: k.group,
			Parse: parse, Failed: failed,
		}}
	})
}

// version returns the versions of kcat and its librdkafka.
func version() string {
	out, _ := exec.Command("kcat", "-V").CombinedOutput()
	m := regexp.MustCompile(`Version (\S+) .*librdkafka (\S+) `).FindSubmatch(out)
	if m == nil {
		return "unknown"
	}
	return fmt.Sprintf("%s on librdkafka %s", m[1], m[2])
}

func (k kcat) line(args ...string) []string { return append([]string{"kcat", "-b", k.seeds}, args...) }

// create starts a producer without records. kcat has no admin requests, so it relies on automatic topic creation.
func (k kcat) create(cmd program.Command) []string {
	return []string{"sh", "-c", `echo first | exec "$@"`, "kcat", "kcat", "-b", k.seeds, "-P", "-t", cmd.Topic}
}

func (k kcat) produce(cmd program.Command) []string {
	line := k.line("-P", "-t", cmd.Topic, "-X", "acks=all", "-X", "linger.ms=5")
	if cmd.Codec != "" {
		line = append(line, "-z", cmd.Codec)
	}
	if cmd.Idempotent {
		line = append(line, "-X", "enable.idempotence=true")
	}
	return line
}

// transact raises the timeout of kcat's requests to the coordinator. The default of 5 s may end before a failover.
// kcat prints each value that it has taken.
func (k kcat) transact(cmd program.Command) []string {
	return k.line("-P", "-t", cmd.Topic, "-m", "60", "-T", "-u", "-X", "transactional.id="+cmd.TransactionalID)
}

const format = "%p %o %s\n"

// consume needs no option for read_committed, which is the default of librdkafka.
func (k kcat) consume(cmd program.Command) []string {
	return k.line("-C", "-t", cmd.Topic, "-o", "beginning", "-u", "-f", format)
}

func (k kcat) group(cmd program.Command) ([]string, error) {
	line := k.line("-u", "-f", format, "-X", "auto.commit.interval.ms=100")
	if !cmd.ResetToEnd {
		line = append(line, "-X", "auto.offset.reset=earliest")
	}
	if cmd.Protocol == "consumer" {
		if strings.Contains(version(), "librdkafka 2.0.") {
			return nil, program.Unsupported("librdkafka has it since 2.4")
		}
		line = append(line, "-X", "group.protocol=consumer")
	} else {
		line = append(line, "-X", "session.timeout.ms=6000", "-X", "heartbeat.interval.ms=1000")
	}
	if cmd.Instance != "" {
		line = append(line, "-X", "group.instance.id="+cmd.Instance)
	}
	return append(line, "-G", cmd.Group, cmd.Topic), nil
}

func parse(line string) (program.Record, bool) {
	f := strings.SplitN(line, " ", 3)
	if len(f) != 3 {
		return program.Record{}, false
	}
	r, err1 := strconv.ParseInt(f[0], 10, 32)
	offset, err2 := strconv.ParseInt(f[1], 10, 64)
	return program.Read(int32(r), offset, []byte(f[2])), err1 == nil && err2 == nil
}

// failed reports whether a line of kcat is a failure. Lines that begin with %ERROR or % ERROR report broken
// connections, from which librdkafka recovers by itself. Fatal errors appear in the exit code.
func failed(line string) bool { return strings.Contains(line, "Delivery failed") }
