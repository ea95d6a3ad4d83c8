package reporters

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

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
	root, err := moduleRoot()
	if err != nil {
		return nil, err
	}
	if c == Java {
		return javaCommand(root)
	}
	return pythonCommand(root)
}

func pythonCommand(root string) (*exec.Cmd, error) {
	if err := external.Run("", "python3", "-c", "import pip, sys; assert sys.version_info >= (3, 10)"); err != nil {
		return nil, fmt.Errorf("python3 (3.10 or later) with pip is %w: %v", external.ErrNotInstalled, err)
	}
	packages, err := external.PythonPackages(filepath.Join(root, "test/clients/programs/python/requirements.txt"))
	if err != nil {
		return nil, err
	}
	cmd := exec.Command("python3", filepath.Join(root, programs, "reporter.py"))
	cmd.Env = append(os.Environ(), "PYTHONPATH="+packages)
	return cmd, nil
}

func javaCommand(root string) (*exec.Cmd, error) {
	jars, err := external.KafkaJars()
	if err != nil {
		return nil, err
	}
	classes, err := external.Classes(jars, filepath.Join(root, programs, "Reporter.java"))
	if err != nil {
		return nil, err
	}
	return external.Java(classes+":"+filepath.Join(jars, "*"), "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
		"Reporter"), nil
}

func moduleRoot() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return dir, nil
		}
	}
	return "", errors.New("go.mod not found above the working directory: run the test inside the repository")
}
