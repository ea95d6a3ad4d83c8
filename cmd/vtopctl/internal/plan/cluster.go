package plan

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/internal/base/configfile"
	"github.com/vtop-log/vtop/internal/base/input"
)

const clusterFile = "cluster-id"

// Record is the directory of a plan, as the place that has the id of the cluster that was created from it. A profile
// has that id too, but a plan can be copied to a machine without the profile. The zero value records nothing.
type Record string

// RecordOf returns the plan that a CA's certificate belongs to, if there is one.
func RecordOf(ca string) Record {
	dir := filepath.Join(filepath.Dir(ca), "..")
	if _, err := os.Stat(filepath.Join(dir, settingsFile)); ca == "" || err != nil {
		return ""
	}
	return Record(dir)
}

// Cluster returns "" if no cluster has been created from the plan.
func (r Record) Cluster() (string, error) {
	if r == "" {
		return "", nil
	}
	file := filepath.Join(string(r), clusterFile)
	text, err := input.ReadText(file)
	if errors.Is(err, fs.ErrNotExist) || err == nil && input.Clean(string(text)) == "" {
		return "", nil
	} else if err != nil {
		return "", err
	}
	id, err := vtop.ParseUUID(input.Clean(string(text)))
	if err != nil {
		return "", fmt.Errorf("%s: %w; want the id of the plan's cluster, as vtopctl status prints it", file, err)
	}
	return id.String(), nil
}

// Set replaces the id, which may be empty.
func (r Record) Set(id string) error {
	if r == "" {
		return nil
	}
	return configfile.Replace(filepath.Join(string(r), clusterFile), []byte(id+"\n"))
}
