//go:build cluster

package ecosystem

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/vtop-log/vtop/test/external"
)

func (r *run) path(name string) string { return filepath.Join(r.dir, name) }

// file writes lines to a file in the scenario's directory and returns its path.
func (r *run) file(name string, lines ...string) string {
	r.must(os.WriteFile(r.path(name), []byte(strings.Join(lines, "\n")+"\n"), 0o600))
	return r.path(name)
}

// settings returns the given pairs, followed by those that the page lists for the program.
func (r *run) settings(pairs ...string) []string {
	for _, s := range r.row.settings {
		pairs = append(pairs, strings.Fields(s.pairs)...)
	}
	return pairs
}

func (r *run) start(name string, cmd *exec.Cmd) *external.Process {
	cmd.Dir = r.dir
	p, err := external.Start(r.t, cmd, r.path(name+".log"))
	r.must(err)
	r.running[name] = p
	return p
}

// stop sends a signal to a process and waits for it to exit.
func (r *run) stop(name string, sig syscall.Signal) {
	r.must(r.running[name].Stop(sig))
	delete(r.running, name)
}

// java starts a JVM. Its temporary files go to the scenario's directory, because a killed JVM does not delete them.
func (r *run) java(name, classPath string, args ...string) *external.Process {
	return r.start(name, external.Java(classPath, append([]string{"-Djava.io.tmpdir=" + r.dir}, args...)...))
}

// application compiles and starts programs/NAME/App.java. It gets the pairs and its settings as system properties.
func (r *run) application(name, jars string, pairs ...string) *external.Process {
	classes, err := external.Classes(jars, filepath.Join("programs", name, "App.java"))
	r.must(err)
	var args []string
	if options, err := os.ReadFile(filepath.Join("programs", name, "jvm.options")); err == nil {
		args = strings.Fields(string(options))
	}
	for _, pair := range r.settings(pairs...) {
		args = append(args, "-D"+pair)
	}
	return r.java(name, classes+":"+jars+"/*", append(args, "App")...)
}

func (r *run) kafkaJars() string {
	jars, err := external.KafkaJars()
	r.must(err)
	return jars
}

// jars returns the directory with the dependencies of programs/NAME/pom.xml.
func (r *run) jars(name string) string {
	pom, err := os.ReadFile(filepath.Join("programs", name, "pom.xml"))
	r.must(err)
	jars, err := external.Jars(pom)
	r.must(err)
	return jars
}

// version returns the version in the name of a downloaded file: ARTIFACT-VERSION.EXTENSION.
func (r *run) version(dir, artifact string) string {
	found, _ := filepath.Glob(filepath.Join(dir, artifact+"-[0-9]*"))
	if len(found) != 1 {
		r.must(fmt.Errorf("got %d versions of %s in %s, want 1", len(found), artifact, dir))
	}
	name := filepath.Base(found[0])
	return strings.TrimSuffix(strings.TrimPrefix(name, artifact+"-"), filepath.Ext(name))
}

// rest calls a program's HTTP API. It sends in as JSON unless it is nil, and decodes the response into out.
func rest(method, url string, in, out any) error {
	var body bytes.Buffer
	if in != nil {
		if err := json.NewEncoder(&body).Encode(in); err != nil {
			return err
		}
	}
	req, err := http.NewRequest(method, url, &body)
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := (&http.Client{Timeout: time.Minute}).Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	if resp.StatusCode >= 300 {
		return fmt.Errorf("%s %s: %s: %s", method, url, resp.Status, text)
	}
	return json.Unmarshal(text, out)
}
