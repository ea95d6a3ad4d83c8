package plan

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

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

// Origin is what is known of a cluster outside its nodes. At most one field is set.
type Origin struct {
	Cluster string
	// FirstDisk is the storage id of a node that was asked to create the cluster, and has not answered.
	FirstDisk string
}

const diskPrefix = "disk "

// Get returns the zero value if no cluster has been created from the plan.
func (r Record) Get() (Origin, error) {
	if r == "" {
		return Origin{}, nil
	}
	file := filepath.Join(string(r), clusterFile)
	data, err := input.ReadText(file)
	text, pending := strings.CutPrefix(input.Clean(string(data)), diskPrefix)
	if errors.Is(err, fs.ErrNotExist) || err == nil && text == "" {
		return Origin{}, nil
	} else if err != nil {
		return Origin{}, err
	}
	id, err := vtop.ParseUUID(text)
	if err != nil {
		return Origin{}, fmt.Errorf("%s: %w; want the id of the plan's cluster, as vtopctl status prints it", file, err)
	} else if pending {
		return Origin{FirstDisk: id.String()}, nil
	}
	return Origin{Cluster: id.String()}, nil
}

// Set replaces the record.
func (r Record) Set(o Origin) error {
	if r == "" {
		return nil
	}
	text := o.Cluster
	if o.FirstDisk != "" {
		text = diskPrefix + o.FirstDisk
	}
	return configfile.Replace(filepath.Join(string(r), clusterFile), []byte(text+"\n"))
}
