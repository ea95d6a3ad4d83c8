package external

import (
	_ "embed"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
)

//go:embed kafka.xml
var kafkaPOM []byte

// KafkaJars returns the directory with the jars of Apache Kafka: client, tools, broker and Streams.
var KafkaJars = sync.OnceValues(func() (string, error) { return Jars(kafkaPOM) })

// Jars returns a directory with the dependencies of a Maven project.
func Jars(pom []byte) (string, error) {
	if err := installed("java"); err != nil {
		return "", err
	}
	return cachedByKey("jars", pom, func(dir string) error {
		if err := os.WriteFile(filepath.Join(dir, "pom.xml"), pom, 0o600); err != nil {
			return err
		}
		// Without -U, Maven remembers a failed download and does not try it again.
		return Download(dir, "mvn", "-B", "-q", "-U", "-DoutputDirectory="+dir,
			"org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies")
	})
}

// Classes compiles a Java source file against a directory from Jars, and returns the directory of the classes.
func Classes(jars, source string) (string, error) {
	return Cached("classes", []string{source, filepath.Join(jars, "pom.xml")}, func(dir string) error {
		return Run("", "javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", filepath.Join(jars, "*"), "-d", dir, source)
	})
}

// Java returns the command for a JVM that starts quickly and leaves most of a small machine to other processes.
func Java(classPath string, args ...string) *exec.Cmd {
	flags := []string{"-Xmx768m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData",
		"-Dorg.slf4j.simpleLogger.showDateTime=true", "-Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS",
		"-cp", classPath}
	return exec.Command("java", append(flags, args...)...)
}
