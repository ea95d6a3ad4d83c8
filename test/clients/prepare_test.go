//go:build cluster

package clients

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/vtop-log/vtop/test/external"
)

func programs(elem ...string) string {
	dir, err := os.Getwd()
	if err != nil {
		panic(err)
	}
	return filepath.Join(append([]string{dir, "programs"}, elem...)...)
}

// release is one set of versions of the libraries. Its functions download or build something once, and return its
// directory.
type release struct {
	goPrograms, pythonPackages, jars, javaProgram func() (string, error)
	// librdkafka has the librdkafka.so.1 that the confluent-kafka wheel brings.
	librdkafka func() (string, error)
}

var (
	newest = newRelease("go", nil, "requirements.txt", external.KafkaJars)
	older  = newRelease("go-old", []string{"-modfile=old.mod", "-tags=old"}, "requirements-old.txt", oldJars)
)

func newRelease(goDir string, goFlags []string, requirements string, jars func() (string, error)) *release {
	pins := programs("python", requirements)
	r := &release{jars: sync.OnceValues(jars)}
	r.goPrograms = sync.OnceValues(func() (string, error) { return buildGo(goDir, goFlags) })
	r.pythonPackages = sync.OnceValues(func() (string, error) { return external.PythonPackages(pins) })
	r.javaProgram = sync.OnceValues(func() (string, error) {
		jars, err := r.jars()
		if err != nil {
			return "", err
		}
		return external.Classes(jars, programs("java", "Program.java"))
	})
	r.librdkafka = sync.OnceValues(func() (string, error) {
		packages, err := r.pythonPackages()
		if err != nil {
			return "", err
		}
		return linkLibrdkafka(packages, pins)
	})
	return r
}

// buildGo builds the Go programs on every run, and relies on the build cache for speed.
func buildGo(name string, flags []string) (string, error) {
	base, err := external.CacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(base, name)
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return "", err
	}
	return dir, external.Download(programs("go"), "go", slices.Concat([]string{"build"}, flags,
		[]string{"-o", dir + "/", "./..."})...)
}

func oldJars() (string, error) {
	pom, err := os.ReadFile(programs("java", "old.xml"))
	if err != nil {
		return "", err
	}
	return external.Jars(pom)
}

func linkLibrdkafka(packages, pins string) (string, error) {
	found, err := filepath.Glob(filepath.Join(packages, "confluent_kafka.libs", "librdkafka-*.so.1"))
	if err != nil || len(found) != 1 {
		return "", fmt.Errorf("%d librdkafka in the wheel of confluent-kafka: %w", len(found), err)
	}
	return external.Cached("librdkafka", []string{pins}, func(dir string) error {
		return os.Symlink(found[0], filepath.Join(dir, "librdkafka.so.1"))
	})
}

var nodeModules = sync.OnceValues(func() (string, error) {
	return external.NodeModules(programs("node"))
})
