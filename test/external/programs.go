package external

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// PythonProgram returns the command for a script that uses the libraries of test/clients, and downloads those if
// necessary. script is relative to the root of the module.
func PythonProgram(script string) (*exec.Cmd, error) {
	root, err := moduleRoot()
	if err != nil {
		return nil, err
	}
	if err := Run("", "python3", "-c", "import pip, sys; assert sys.version_info >= (3, 10)"); err != nil {
		return nil, fmt.Errorf("python3 (3.10 or later) with pip is %w: %v", ErrNotInstalled, err)
	}
	packages, err := PythonPackages(filepath.Join(root, "test/clients/programs/python/requirements.txt"))
	if err != nil {
		return nil, err
	}
	cmd := exec.Command("python3", filepath.Join(root, script))
	cmd.Env = append(os.Environ(), "PYTHONPATH="+packages)
	return cmd, nil
}

// JavaProgram is like PythonProgram for a source file that uses Kafka's Java client. flags are for the JVM.
func JavaProgram(source string, flags ...string) (*exec.Cmd, error) {
	root, err := moduleRoot()
	if err != nil {
		return nil, err
	}
	jars, err := KafkaJars()
	if err != nil {
		return nil, err
	}
	classes, err := Classes(jars, filepath.Join(root, source))
	if err != nil {
		return nil, err
	}
	class := strings.TrimSuffix(filepath.Base(source), ".java")
	return Java(classes+":"+filepath.Join(jars, "*"), slices.Concat(flags, []string{class})...), nil
}

// NodeModules returns a directory for NODE_PATH with the packages that a directory's package-lock.json pins.
func NodeModules(project string) (string, error) {
	pins := []string{filepath.Join(project, "package.json"), filepath.Join(project, "package-lock.json")}
	dir, err := Cached("node", pins, func(dir string) error {
		for _, pin := range pins {
			b, err := os.ReadFile(pin)
			if err != nil {
				return err
			}
			if err := os.WriteFile(filepath.Join(dir, filepath.Base(pin)), b, 0o600); err != nil {
				return err
			}
		}
		return Download(dir, "npm", "ci", "--no-audit", "--no-fund", "--ignore-scripts")
	})
	return filepath.Join(dir, "node_modules"), err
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
