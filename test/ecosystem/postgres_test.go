//go:build cluster

package ecosystem

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/vtop-log/vtop/test/external"
	"github.com/vtop-log/vtop/transport/transporttest"
)

// postgres is a private PostgreSQL server with one open psql session.
type postgres struct {
	r                       *run
	version, port, password string
	psql                    *external.Process
	statements              io.Writer
}

func startPostgres(r *run) *postgres {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if len(found) == 0 {
		r.must(fmt.Errorf("the Debian package postgresql is %w", external.ErrNotInstalled))
	}
	db := &postgres{r: r, port: transporttest.FreePort(r.t), password: rand.Text()}
	data, passwordFile := r.path("postgres"), r.file("password", db.password)
	r.must(os.Mkdir(data, 0o700))
	var user *syscall.Credential
	if os.Geteuid() == 0 { // PostgreSQL refuses to run as root
		const nobody = 65534
		user = &syscall.Credential{Uid: nobody, Gid: nobody}
		r.must(errors.Join(os.Chmod(r.dir, 0o711), os.Chown(data, nobody, nobody), os.Chown(passwordFile, nobody, nobody)))
	}
	command := func(name string, args ...string) *exec.Cmd {
		cmd := exec.Command(filepath.Join(filepath.Dir(found[len(found)-1]), name), args...)
		cmd.Dir, cmd.SysProcAttr = r.dir, &syscall.SysProcAttr{Credential: user}
		cmd.Env = []string{"PGDATA=" + data, "PGHOST=127.0.0.1", "PGPORT=" + db.port, "PGUSER=postgres",
			"PGPASSWORD=" + db.password}
		return cmd
	}
	out, err := command("initdb", "--no-sync", "--username=postgres", "--encoding=UTF8", "--auth=scram-sha-256",
		"--pwfile="+passwordFile).CombinedOutput()
	if err != nil {
		r.must(fmt.Errorf("initdb: %w: %s", err, out))
	}
	server := r.start("postgres", command("postgres", "--wal_level=logical", "--fsync=off",
		"--listen_addresses=127.0.0.1", "--unix_socket_directories="))
	r.t.Cleanup(func() { r.must(server.Stop(syscall.SIGQUIT)) }) // SIGKILL would leave its shared memory behind
	r.eventually("PostgreSQL", func() error {
		out, err := command("psql", "-XAtc", "SHOW server_version").Output()
		db.version, _, _ = strings.Cut(strings.TrimSpace(string(out)), " ")
		return err
	})
	psql := command("psql", "-XAtq", "--set=ON_ERROR_STOP=1")
	db.statements, err = psql.StdinPipe()
	r.must(err)
	db.psql = r.start("psql", psql)
	return db
}

// send queues a statement. If the statement fails, psql exits, which ends the scenario.
func (db *postgres) send(format string, args ...any) {
	_, err := fmt.Fprintf(db.statements, format+";\n", args...)
	db.r.must(err)
}

// wait waits for all queued statements.
func (db *postgres) wait() {
	marker := rand.Text()
	db.send("SELECT '%s'", marker)
	db.r.eventually("SQL statements", func() error {
		if !strings.Contains(db.psql.Log(), marker) {
			return errors.New("still running")
		}
		return nil
	})
}
