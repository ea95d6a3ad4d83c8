package apps

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/vtop-log/vtop/test/external"
)

// The directories of the programs, and of the files that pin their libraries.
const programs, pins = "test/internal/apps/programs", "test/clients/programs"

// Install downloads and builds what the application needs. Its error is external.ErrNotInstalled if this machine lacks
// a runtime.
func (o Options) Install() error {
	_, err := o.command(false)
	return err
}

// command returns the program without its arguments. It downloads and builds what is missing.
func (o Options) command(debug bool) (*exec.Cmd, error) {
	module, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return nil, fmt.Errorf("go env GOMOD: %w", err)
	}
	root := filepath.Dir(strings.TrimSpace(string(module)))
	switch o.Client {
	case Java:
		return javaCommand(root, o.Old, debug)
	case Librdkafka:
		return pythonCommand(root, o.Old)
	case Franz:
		return franzCommand(root, o.Old)
	}
	return nil, fmt.Errorf("unknown client %q, want one of %q", o.Client, Clients)
}

// javaCommand always compiles with the newest release, because the older one has no share consumer.
func javaCommand(root string, old, debug bool) (*exec.Cmd, error) {
	jars, err := external.KafkaJars()
	if err != nil {
		return nil, err
	}
	classes, err := external.Classes(jars, filepath.Join(root, programs, "App.java"))
	if err != nil {
		return nil, err
	}
	if old {
		pom, err := os.ReadFile(filepath.Join(root, pins, "java/old.xml"))
		if err != nil {
			return nil, err
		}
		if jars, err = external.Jars(pom); err != nil {
			return nil, err
		}
	}
	level := "warn"
	if debug {
		level = "debug"
	}
	return external.Java(classes+":"+filepath.Join(jars, "*"), "-Dorg.slf4j.simpleLogger.defaultLogLevel="+level,
		"App"), nil
}

func pythonCommand(root string, old bool) (*exec.Cmd, error) {
	cmd, err := external.PythonProgram(programs + "/app.py")
	if err != nil || !old {
		return cmd, err
	}
	packages, err := external.PythonPackages(filepath.Join(root, pins, "python/requirements-old.txt"))
	cmd.Env = append(cmd.Env, "PYTHONPATH="+packages)
	return cmd, err
}

// franzCommand builds the program's files in the module of test/clients, which has a go.mod for each release.
func franzCommand(root string, old bool) (*exec.Cmd, error) {
	modFile, variant := "go.mod", "newest.go"
	if old {
		modFile, variant = "old.mod", "old.go"
	}
	module, source := filepath.Join(root, pins, "go"), filepath.Join(root, programs, "franz")
	main, variant := filepath.Join(source, "main.go"), filepath.Join(source, variant)
	dir, err := external.Cached("app-"+runtime.Version(), []string{main, variant, filepath.Join(module, modFile)},
		func(dir string) error {
			return external.Download(module, "go", "build", "-modfile="+modFile, "-o", filepath.Join(dir, "franz"),
				main, variant)
		})
	return exec.Command(filepath.Join(dir, "franz")), err
}
