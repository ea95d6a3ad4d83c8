// Package external downloads and runs programs of other projects for the tests: Apache Kafka, its clients, and the
// programs that build on them.
//
// Downloads are kept in VTOP_TEST_CACHE, by default vtop-tests in the user's cache directory. Each directory in it is
// named after the digest of the files that pin its contents, so a changed pin gets a new directory.
package external

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// ErrNotInstalled means that this machine lacks a runtime or a tool, such as Java.
var ErrNotInstalled = errors.New("not installed")

// CacheDir returns the directory for downloads.
func CacheDir() (string, error) {
	if dir := os.Getenv("VTOP_TEST_CACHE"); dir != "" {
		return filepath.Abs(dir)
	}
	base, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("no cache directory, set VTOP_TEST_CACHE: %w", err)
	}
	return filepath.Join(base, "vtop-tests"), nil
}

// Cached returns the cache directory for the files in pins. If it does not exist, fill creates its contents.
func Cached(name string, pins []string, fill func(dir string) error) (string, error) {
	var key []byte
	for _, pin := range pins {
		b, err := os.ReadFile(pin)
		if err != nil {
			return "", err
		}
		key = fmt.Appendf(key, "%s %d\n%s", filepath.Base(pin), len(b), b)
	}
	return cachedByKey(name, key, fill)
}

// cachedByKey fills a directory under a temporary name and then renames it, so a directory is always complete, even if
// several processes fill it at the same time.
func cachedByKey(name string, key []byte, fill func(dir string) error) (string, error) {
	base, err := CacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(base, fmt.Sprintf("%s-%.6x", name, sha256.Sum256(key)))
	if _, err := os.Stat(dir); err == nil {
		return dir, nil
	}
	if err := os.MkdirAll(base, 0o750); err != nil {
		return "", err
	}
	part, err := os.MkdirTemp(base, "part-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(part)
	if err := fill(part); err != nil {
		return "", err
	}
	if err := os.Rename(part, dir); err != nil && !errors.Is(err, os.ErrExist) {
		return "", err
	}
	return dir, nil
}

// Download is like Run, but tries four times because the command uses the network.
func Download(dir, name string, args ...string) error {
	for attempt := 1; ; attempt++ {
		err := Run(dir, name, args...)
		if err == nil || errors.Is(err, ErrNotInstalled) || attempt == 4 {
			return err
		}
		time.Sleep(time.Duration(attempt) * 5 * time.Second)
	}
}

// Run runs a command in dir, for at most ten minutes.
func Run(dir, name string, args ...string) error {
	if err := installed(name); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.SysProcAttr = dir, &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if out, err := cmd.CombinedOutput(); err != nil {
		tail := strings.TrimSpace(string(out))
		return fmt.Errorf("%s %s: %w: …%s", name, args[0], err, tail[max(0, len(tail)-2000):])
	}
	return nil
}

func installed(name string) error {
	if _, err := exec.LookPath(name); err != nil {
		return fmt.Errorf("%s is %w", name, ErrNotInstalled)
	}
	return nil
}

// PythonPackages returns a directory for PYTHONPATH with the packages of a requirements file.
func PythonPackages(requirements string) (string, error) {
	return Cached("python", []string{requirements}, func(dir string) error {
		return Download("", "python3", "-m", "pip", "install", "-q", "--target", dir, "-r", requirements)
	})
}

// CondaPrograms returns a directory with the programs of packages from conda-forge, each given as NAME=VERSION.
func CondaPrograms(packages ...string) (string, error) {
	name, _, _ := strings.Cut(packages[0], "=")
	dir, err := cachedByKey(name, []byte(strings.Join(packages, " ")), func(dir string) error {
		return Download("", "micromamba", append([]string{"create", "-y", "-q", "-p", filepath.Join(dir, "env"),
			"--override-channels", "-c", "conda-forge"}, packages...)...)
	})
	return filepath.Join(dir, "env", "bin"), err
}
