package reporters

import (
	"os/exec"

	"github.com/vtop-log/vtop/test/external"
)

// Client is a client library.
type Client string

// The client libraries, in the versions that test/clients uses.
const (
	Librdkafka Client = "librdkafka"
	Java       Client = "java"
)

// Clients lists all client libraries.
var Clients = []Client{Librdkafka, Java}

// programs is relative to the root of the module.
const programs = "test/internal/reporters/programs"

// command downloads the library if necessary, and returns the command that hosts its producers.
func (c Client) command() (*exec.Cmd, error) {
	if c == Java {
		return external.JavaProgram(programs+"/Reporter.java", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn")
	}
	return external.PythonProgram(programs + "/reporter.py")
}
