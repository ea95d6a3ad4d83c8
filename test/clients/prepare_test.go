//go:build cluster

package clients

import (
	"fmt"
	"os"
	"path/filepath"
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

// goPrograms builds the Go programs on every run, and relies on the build cache for speed.
var goPrograms = sync.OnceValues(func() (string, error) {
	base, err := external.CacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(base, "go")
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return "", err
	}
	return dir, external.Download(programs("go"), "go", "build", "-o", dir+"/", "./...")
})

var pythonPackages = sync.OnceValues(func() (string, error) {
	return external.PythonPackages(programs("python", "requirements.txt"))
})

var nodeModules = sync.OnceValues(func() (string, error) {
	pins := []string{programs("node", "package.json"), programs("node", "package-lock.json")}
	dir, err := external.Cached("node", pins, func(dir string) error {
		for _, pin := range pins {
			b, err := os.ReadFile(pin)
			if err != nil {
				return err
			}
			if err := os.WriteFile(filepath.Join(dir, filepath.Base(pin)), b, 0o600); err != nil {
				return err
			}
		}
		return external.Download(dir, "npm", "ci", "--no-audit", "--no-fund", "--ignore-scripts")
	})
	return filepath.Join(dir, "node_modules"), err
})

var javaProgram = sync.OnceValues(func() (string, error) {
	jars, err := external.KafkaJars()
	if err != nil {
		return "", err
	}
	return external.Classes(jars, programs("java", "Program.java"))
})

// newestLibrdkafka is a directory with the librdkafka.so.1 that the confluent-kafka wheel brings.
var newestLibrdkafka = sync.OnceValues(func() (string, error) {
	packages, err := pythonPackages()
	if err != nil {
		return "", err
	}
	found, err := filepath.Glob(filepath.Join(packages, "confluent_kafka.libs", "librdkafka-*.so.1"))
	if err != nil || len(found) != 1 {
		return "", fmt.Errorf("%d librdkafka in the wheel of confluent-kafka: %w", len(found), err)
	}
	return external.Cached("librdkafka", []string{programs("python", "requirements.txt")}, func(dir string) error {
		return os.Symlink(found[0], filepath.Join(dir, "librdkafka.so.1"))
	})
})
