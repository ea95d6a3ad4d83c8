// Package profiles keeps the named connection settings of vtopctl, and decides which settings a command uses.
//
// A profile is a TOML file whose keys are the names of flags. It has no secrets, only the names of their files.
package profiles

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/pelletier/go-toml/v2"

	"github.com/vtop-log/vtop/internal/base/configfile"
	"github.com/vtop-log/vtop/internal/base/input"
)

// The settings that say where a command goes.
const (
	Endpoint  = "endpoint"
	Bootstrap = "bootstrap"
	Registry  = "schema-registry"
)

const (
	clusterIDKey = "cluster-id"
	firstDiskKey = "first-disk"
	kafkaTLS     = "kafka-tls"
)

// Settings are the flags that a profile can set.
var Settings = []string{Endpoint, "tls-cert", "tls-key", "tls-ca",
	Bootstrap, kafkaTLS, "kafka-tls-ca", "kafka-tls-cert", "kafka-tls-key",
	"kafka-user", "kafka-password-file", "kafka-token-file", "kafka-sasl-mechanism",
	Registry, "schema-registry-user", "schema-registry-password-file", "schema-registry-token-file",
	"schema-registry-tls-ca", "schema-registry-tls-cert", "schema-registry-tls-key"}

// Profile says how to reach one cluster.
type Profile struct {
	Name string `json:"name"`
	// ClusterID is the cluster that the profile's addresses must lead to. If it is empty, they may lead to any.
	ClusterID string `json:"cluster_id"`
	// FirstDisk is the storage id of a node on which cluster init may have created a cluster. ClusterID replaces it.
	FirstDisk string `json:"-"`
	// Values has the settings that are not empty. Paths are absolute.
	Values map[string]string `json:"settings"`
}

// IsPath reports whether the value of a setting is the name of a file.
func IsPath(setting string) bool {
	return strings.HasSuffix(setting, "-file") || strings.Contains(setting, "tls-")
}

// Set changes one setting. An empty value removes it. A relative path begins at dir.
func (p *Profile) Set(setting, value, dir string) error {
	switch value = input.Clean(value); {
	case !slices.Contains(Settings, setting) && (strings.HasSuffix(setting, "password") ||
		strings.HasSuffix(setting, "token")):
		return fmt.Errorf("%s: a profile has no secrets; put it into a file, and set %[1]s-file", setting)
	case !slices.Contains(Settings, setting):
		return fmt.Errorf("unknown setting %q: want one of %s", setting, strings.Join(Settings, ", "))
	case value == "":
	case setting == Registry && strings.Contains(value, "@"):
		return errors.New("schema-registry has a login in its URL, but a profile has no secrets: use " +
			"schema-registry-user and schema-registry-password-file")
	case setting == kafkaTLS:
		on, err := input.Bool(value)
		if err != nil {
			return fmt.Errorf("%s: %w", setting, err)
		} else if value = "true"; !on {
			value = ""
		}
	case IsPath(setting):
		if value = input.Path(value); !filepath.IsAbs(value) {
			value = filepath.Join(dir, value)
		}
	}
	if p.Values == nil {
		p.Values = map[string]string{}
	}
	if p.Values[setting] = value; value == "" {
		delete(p.Values, setting)
	}
	return nil
}

// Validate refuses a profile that names no cluster, because its commands would go to the default endpoint.
func (p *Profile) Validate() error {
	if p.Values[Endpoint] == "" && p.Values[Bootstrap] == "" {
		return errors.New("it names no cluster: set endpoint, or at least bootstrap")
	}
	return nil
}

// decode reads the file at path. A file can thus be shared together with the certificates in its directory.
func decode(name, path string, text []byte) (*Profile, error) {
	values, _, err := configfile.DecodeTOML(path, text)
	if err != nil {
		return nil, err
	}
	p := &Profile{Name: name}
	for _, key := range slices.Sorted(maps.Keys(values)) {
		value, ok := textOf(values[key])
		if !ok {
			err = fmt.Errorf("%s: want a text in quotes", key)
		} else if key == clusterIDKey {
			p.ClusterID = strings.ToLower(input.Clean(value))
		} else if key == firstDiskKey {
			p.FirstDisk = input.Clean(value)
		} else {
			err = p.Set(key, value, filepath.Dir(path))
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
	}
	if err := p.Validate(); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return p, nil
}

// textOf returns a TOML value as a flag takes it.
func textOf(value any) (text string, ok bool) {
	switch v := value.(type) {
	case string:
		return v, true
	case bool:
		return strconv.FormatBool(v), true
	case []any:
		items := make([]string, len(v))
		for i := range v {
			if items[i], ok = v[i].(string); !ok {
				return "", false
			}
		}
		return strings.Join(items, ","), true
	}
	return "", false
}

func (p *Profile) encode() ([]byte, error) {
	values := maps.Clone(p.Values)
	if p.ClusterID != "" {
		values[clusterIDKey] = p.ClusterID
	} else if p.FirstDisk != "" {
		values[firstDiskKey] = p.FirstDisk
	}
	return toml.Marshal(values)
}
