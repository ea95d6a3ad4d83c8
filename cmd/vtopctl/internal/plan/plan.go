// Package plan writes the keys of a cluster, and the certificate and settings of each node. A plan is a directory:
//
//	plan.toml                  what all nodes share
//	gossip.key, backup.key     the cluster's keys
//	admin.txt                  the first administrator's password
//	store-credentials          the keys of a bucket
//	cluster-id                 the cluster that vtopctl cluster init has created from the plan
//	certs/                     the authority and its certificates, as vtopctl cert keeps them
//	addresses/NAME.toml        a node's address and rack
//	nodes/NAME/                all that a node needs, made from the files above
//
// Prepare checks everything and writes nothing. Write only adds files, so a repetition finishes an interrupted plan.
// The shared keys are written before the first address. After that, a missing one is never made again, because a
// cluster may be using it.
package plan

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2"

	"github.com/vtop-log/vtop/cmd/internal/profiles"
	"github.com/vtop-log/vtop/cmd/vtopctl/internal/certdir"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/transport/tlsid"
)

const (
	settingsFile    = "plan.toml"
	certsDir        = "certs"
	gossipKeyFile   = "gossip.key"
	backupKeyFile   = "backup.key"
	passwordFile    = "admin.txt"
	credentialsFile = "store-credentials"
	addressesDir    = "addresses"
	nodesDir        = "nodes"

	// DefaultOperator is the name in the operator's certificate.
	DefaultOperator = "operator"
	administrator   = "admin"
)

// Conflict is the error for a request that contradicts what exists.
type Conflict struct{ error }

func conflictf(format string, args ...any) error { return Conflict{fmt.Errorf(format, args...)} }

// Request is what the user has typed. In an existing plan, an empty field means the value of that plan.
type Request struct {
	Cluster, Dir string
	// Nodes have the form NAME=ADDRESS[,ALIAS...], and Racks NAME=RACK. Without Nodes, all nodes of the plan are meant.
	Nodes, Racks []string
	Operator     string

	Store, StoreCredentials string
	StoreIdentity           bool
	BackupKeyFile           string
}

// settings is plan.toml.
type settings struct {
	Cluster       string   `toml:"cluster" comment:"vtopctl cluster plan gives these settings to each new node."`
	Join          []string `toml:"join"`
	Operator      string   `toml:"operator"`
	Store         string   `toml:"store"`
	StoreIdentity bool     `toml:"store-identity"`
}

// Plan is a checked request, with the files that its directory lacks.
type Plan struct {
	// Dir is the directory as it was typed.
	Dir string
	// Nodes are the nodes of the request.
	Nodes []Node
	// Added is true if the nodes of the request join a cluster, instead of being created as one.
	Added    bool
	Warnings []string

	settings settings
	origin   Origin
	// all has the nodes that the plan had before, which are the first known ones, and then the new ones.
	all   []Node
	known int

	ca    *tlsid.Authority // nil until a certificate needs it
	files []certdir.File
	// loneKeys are keys without a certificate, which an interruption has left. Nothing can use them.
	loneKeys []string
}

// Prepare checks a request against the plan in its directory, and makes the missing files in memory.
func Prepare(req Request) (*Plan, error) {
	if err := profiles.CheckName(req.Cluster); err != nil {
		return nil, fmt.Errorf("the first argument is the name of the cluster and its profile: %w", err)
	}
	asked, err := parseNodes(req.Nodes, req.Racks)
	if err != nil {
		return nil, err
	}
	p := &Plan{Dir: cmp.Or(req.Dir, req.Cluster)}
	if err := p.chooseSettings(req, asked); err != nil {
		return nil, err
	}
	if p.origin, err = Record(p.Dir).Get(); err != nil {
		return nil, err
	}
	p.Added = p.origin.Cluster != ""
	if err := p.chooseNodes(asked); err != nil {
		return nil, err
	}
	if err := p.addSecrets(req); err != nil {
		return nil, err
	}
	if err := p.addNodes(); err != nil {
		return nil, err
	}
	p.Warnings = append(p.Warnings, p.settings.storeWarnings()...)
	if len(p.all) < 3 {
		p.Warnings = append(p.Warnings, "a cluster of fewer than three nodes stops when one of them fails")
	}
	return p, nil
}

// Write creates the missing files, and returns their paths.
func (p *Plan) Write() ([]string, error) {
	for _, path := range p.loneKeys {
		if err := os.Remove(path); err != nil {
			return nil, err
		}
	}
	paths := []string{}
	for _, f := range p.files {
		paths = append(paths, f.Path)
	}
	return paths, certdir.Create(p.files)
}

// NodeDir returns the directory to copy to a node.
func (p *Plan) NodeDir(name string) string { return p.path(nodesDir, name) }

// Secrets returns the files that the user must not lose.
func (p *Plan) Secrets() (caKey, backupKey string) {
	_, caKey = certdir.Paths(p.path(certsDir), certdir.CA)
	return caKey, p.path(backupKeyFile)
}

// Profile returns the profile to create in dir, or nil if dir has the plan's profile already.
func (p *Plan) Profile(dir profiles.Dir) (*profiles.Profile, error) {
	name := p.settings.Cluster
	ca, _ := certdir.Paths(p.path(certsDir), certdir.CA)
	if old, err := dir.Load(name); err == nil {
		ours, _ := p.read(ca) // empty after an error, like theirs
		if theirs, _ := os.ReadFile(old.Values["tls-ca"]); len(ours) == 0 || string(theirs) != string(ours) {
			return nil, conflictf("profile %s exists, and does not use the CA of a plan in %s: give the directory of its "+
				"plan with --dir, choose another name for the cluster, or run vtopctl profile delete %[1]s", name, p.Dir)
		}
		return nil, nil
	} else if dir == "" || !errors.Is(err, profiles.ErrNotFound) {
		return nil, err
	}
	here, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	var endpoints []string
	for _, n := range p.all {
		endpoints = append(endpoints, net.JoinHostPort(n.Address, adminPort))
	}
	cert, key := certdir.Paths(p.path(certsDir), p.settings.Operator)
	profile := &profiles.Profile{Name: name, ClusterID: p.origin.Cluster, FirstDisk: p.origin.FirstDisk}
	for setting, value := range map[string]string{profiles.Endpoint: strings.Join(endpoints, ","), "tls-cert": cert,
		"tls-key": key, "tls-ca": ca, "kafka-tls-ca": ca, "kafka-user": administrator,
		"kafka-password-file": p.path(passwordFile)} {
		err = errors.Join(err, profile.Set(setting, value, here))
	}
	return profile, err
}

func (p *Plan) path(names ...string) string { return filepath.Join(p.Dir, filepath.Join(names...)) }

// chooseSettings reads plan.toml, or makes it from the request.
func (p *Plan) chooseSettings(req Request, asked []Node) (err error) {
	want := settings{Cluster: req.Cluster, Operator: req.Operator, StoreIdentity: req.StoreIdentity}
	if req.Store != "" {
		if want.Store, err = parseStore(req.Store); err != nil {
			return err
		}
	}
	if err := readTOML(p.path(settingsFile), &p.settings); err == nil {
		return p.checkSettings(want)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := checkEmpty(p.Dir); err != nil {
		return err
	}
	want.Operator = cmp.Or(want.Operator, DefaultOperator)
	if err := checkName(want.Operator); err != nil {
		return fmt.Errorf("--operator: %w", err)
	}
	want.Join = addresses(asked)
	p.settings = want
	return p.addTOML(p.path(settingsFile), want)
}

// checkSettings checks plan.toml, which the user may have edited, and compares it with the request.
func (p *Plan) checkSettings(want settings) (err error) {
	have, file := &p.settings, p.path(settingsFile)
	if have.Store != "" {
		have.Store, err = parseStore(have.Store)
	}
	for i := 0; i < len(have.Join) && err == nil; i++ {
		have.Join[i], err = parseHost(have.Join[i])
	}
	if len(have.Join) == 0 {
		err = errors.New("join is empty: want the addresses of the cluster's nodes")
	}
	if err = cmp.Or(err, checkName(have.Operator)); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	if want.Cluster != have.Cluster {
		return conflictf("%s is the plan of cluster %s, not of %s: choose another --dir", p.Dir, have.Cluster, want.Cluster)
	}
	for _, s := range []struct {
		flag       string
		want, have any
	}{
		{"operator", cmp.Or(want.Operator, have.Operator), have.Operator},
		{"store", cmp.Or(want.Store, have.Store), have.Store},
		{"store-identity", want.StoreIdentity || have.StoreIdentity, have.StoreIdentity},
	} {
		if s.want != s.have {
			return conflictf("--%s is %#v, but the plan has %#v: leave the flag out. If you have changed the setting on "+
				"the nodes, change it in %s too", s.flag, s.want, s.have, file)
		}
	}
	return nil
}

// checkEmpty keeps a new plan from being mixed with other files.
func checkEmpty(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: choose another --dir", err)
	}
	for _, e := range entries {
		if e.Name() != "lost+found" && !strings.HasPrefix(e.Name(), certdir.TempPrefix) {
			return conflictf("%s has the file %s, but no plan: choose a new or empty directory with --dir", dir, e.Name())
		}
	}
	return nil
}

// chooseNodes merges the nodes of the request with those of the plan.
func (p *Plan) chooseNodes(asked []Node) error {
	if err := p.readNodes(); err != nil {
		return err
	}
	if p.known == 0 && len(asked) == 0 {
		return fmt.Errorf("%s has no plan with nodes: name them, such as n1=10.0.0.1, or give the plan's --dir", p.Dir)
	} else if p.known == 0 && !slices.Equal(addresses(asked), p.settings.Join) {
		return conflictf("%s has an unfinished plan for %s: repeat its command, or delete the directory", p.Dir,
			strings.Join(p.settings.Join, ", "))
	}
	for _, n := range asked {
		if strings.EqualFold(n.Name, p.settings.Operator) {
			return fmt.Errorf("%s is the name of a node and of the operator: rename one of them", n.Name)
		}
		i := slices.IndexFunc(p.all, func(other Node) bool { return strings.EqualFold(other.Name, n.Name) })
		if i < 0 {
			p.all = append(p.all, n)
		} else if n.Rack = cmp.Or(n.Rack, p.all[i].Rack); n.String() != p.all[i].String() {
			return conflictf("the plan has %s, not %s: choose another name. If no cluster uses the plan yet, you can "+
				"instead delete %s and the profile %s, and begin again", p.all[i], n, p.Dir, p.settings.Cluster)
		}
		p.Nodes = append(p.Nodes, n)
		p.Added = p.Added || !slices.Contains(p.settings.Join, n.Address)
	}
	if len(asked) == 0 {
		p.Nodes = p.all
	}
	return checkTogether(p.all)
}

func (p *Plan) readNodes() error {
	entries, err := os.ReadDir(p.path(addressesDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range entries {
		name, ok := strings.CutSuffix(e.Name(), ".toml")
		if !ok || checkName(name) != nil {
			continue
		}
		n, file := Node{Name: name}, p.path(addressesDir, e.Name())
		if err := readTOML(file, &n); err != nil {
			return err
		} else if n.Address, err = parseHost(n.Address); err != nil {
			return fmt.Errorf("%s: %w", file, err)
		}
		p.all = append(p.all, n)
	}
	p.known = len(p.all)
	return nil
}

func addresses(nodes []Node) (hosts []string) {
	for _, n := range nodes {
		hosts = append(hosts, n.Address)
	}
	return hosts
}

func readTOML(file string, v any) error {
	text, err := input.ReadText(file)
	if err != nil {
		return err
	}
	err = toml.NewDecoder(strings.NewReader(string(text))).DisallowUnknownFields().Decode(v)
	if unknown, ok := errors.AsType[*toml.StrictMissingError](err); ok {
		err = fmt.Errorf("unknown setting %s", strings.Join(unknown.Errors[0].Key(), "."))
	}
	if err != nil {
		return fmt.Errorf("%s: %w; correct the file", file, err)
	}
	return nil
}
