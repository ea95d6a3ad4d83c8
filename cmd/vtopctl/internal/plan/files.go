package plan

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/pelletier/go-toml/v2"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cmd/vtopctl/internal/certdir"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/internal/base/phrase"
	"github.com/vtop-log/vtop/transport/tlsid"
)

const day = 24 * time.Hour

// read returns a file of the plan as it will be after Write.
func (p *Plan) read(path string) ([]byte, error) {
	if i := slices.IndexFunc(p.files, func(f certdir.File) bool { return f.Path == path }); i >= 0 {
		return p.files[i].Data, nil
	}
	return os.ReadFile(path)
}

// has is also true for a file that cannot be read, so that nothing tries to replace it.
func (p *Plan) has(path string) bool {
	_, err := p.read(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// add adds a private file, unless it exists.
func (p *Plan) add(path string, data []byte) {
	if !p.has(path) {
		p.files = append(p.files, certdir.File{Path: path, Data: data, Mode: 0o600})
	}
}

func (p *Plan) addTOML(path string, v any) error {
	data, err := toml.Marshal(v)
	p.add(path, data)
	return err
}

// addSecrets adds the files that all nodes or the operator use.
func (p *Plan) addSecrets(req Request) error {
	if err := p.addGiven("backup-key-file", req.BackupKeyFile, backupKeyFile, readBackupKey); err != nil {
		return err
	}
	if err := p.settings.checkAccess(req.StoreCredentials != "" || p.has(p.path(credentialsFile))); err != nil {
		return err
	}
	if err := p.addGiven("store-credentials", req.StoreCredentials, credentialsFile, readCredentials); err != nil {
		return err
	}
	if p.known > 0 || p.has(p.path(nodesDir)) {
		cert, key := certdir.Paths(p.path(certsDir), p.settings.Operator)
		for _, path := range slices.DeleteFunc([]string{p.path(passwordFile), cert, key}, p.has) {
			p.Warnings = append(p.Warnings, path+" is missing, and the profile needs it: put it back from your copy")
		}
		return nil
	}
	p.add(p.path(backupKeyFile), randomKey())
	p.add(p.path(gossipKeyFile), randomKey())
	p.add(p.path(passwordFile), []byte(rand.Text()+"\n"))
	if p.lacksCertificate(certdir.CA) {
		ca, files, err := certdir.NewAuthority(p.path(certsDir), p.settings.Cluster, certdir.AuthorityDays*day)
		if err != nil {
			return err
		}
		p.ca, p.files = ca, append(p.files, files...)
	}
	return p.addCertificate(tlsid.Operator, p.settings.Operator, nil)
}

func randomKey() []byte {
	key := make([]byte, 32)
	_, _ = rand.Read(key) // it never fails
	return []byte(base64.StdEncoding.EncodeToString(key) + "\n")
}

// addGiven copies the file that a flag names into the plan.
func (p *Plan) addGiven(flag, file, name string, read func(string) ([]byte, error)) error {
	if file == "" {
		return nil
	}
	data, err := read(file)
	if err != nil {
		return fmt.Errorf("--%s: %w", flag, err)
	}
	if old, err := input.ReadText(p.path(name)); errors.Is(err, input.ErrZeroByte) {
		return err
	} else if err == nil && input.Clean(string(old)) != input.Clean(string(data)) {
		return conflictf("--%s %s differs from %s, which the plan's nodes have: leave the flag out, or make a new plan",
			flag, file, p.path(name))
	}
	p.add(p.path(name), data)
	return nil
}

// lacksCertificate reports whether a certificate has to be made, and makes room for its key.
func (p *Plan) lacksCertificate(name string) bool {
	cert, key := certdir.Paths(p.path(certsDir), name)
	if p.has(cert) {
		return false
	} else if p.has(key) {
		p.loneKeys = append(p.loneKeys, key)
	}
	return true
}

// addCertificate issues a certificate, or checks the existing one.
func (p *Plan) addCertificate(role tlsid.Role, name string, hosts []string) (err error) {
	dir := p.path(certsDir)
	req := tlsid.Request{Subject: tlsid.Subject{Role: role, Name: vtop.NodeName(name)}, Hosts: hosts,
		Valid: certdir.CertificateDays * day}
	if !p.lacksCertificate(name) {
		return checkCertificate(dir, req)
	}
	if p.ca == nil {
		if p.ca, err = certdir.ReadAuthority(dir); err != nil {
			return err
		}
	}
	cert, key, err := p.ca.Issue(req, time.Now())
	p.files = append(p.files, certdir.Pair(dir, name, cert, key)...)
	return err
}

func checkCertificate(dir string, want tlsid.Request) error {
	var files tlsid.Files
	files.Cert, files.Key = certdir.Paths(dir, string(want.Name))
	files.CA, _ = certdir.Paths(dir, certdir.CA)
	id, err := tlsid.Load(files)
	if err == nil && id.Subject() != want.Subject {
		return conflictf("%s is the certificate of %s %s: choose another name for the %s", files.Cert, id.Subject().Role,
			id.Name(), want.Role)
	}
	for i := 0; i < len(want.Hosts) && err == nil; i++ {
		err = id.Current().Own.Leaf.VerifyHostname(want.Hosts[i])
	}
	if err != nil {
		return conflictf("%s cannot be used: %w. To get a new one, delete it, and repeat this command", files.Cert, err)
	}
	return nil
}

func (p *Plan) addNodes() error {
	caCert, _ := certdir.Paths(p.path(certsDir), certdir.CA)
	shared := []string{caCert, p.path(backupKeyFile)}
	if p.has(p.path(credentialsFile)) {
		shared = append(shared, p.path(credentialsFile))
	}
	for _, path := range append([]string{p.path(gossipKeyFile)}, shared...) {
		if data, err := p.read(path); err != nil {
			return fmt.Errorf("%w: all nodes need the same one, so put that file back", err)
		} else if input.Clean(string(data)) == "" {
			return fmt.Errorf("%s is empty: all nodes need the same one, so put that file back", path)
		}
	}
	for _, n := range p.Nodes {
		if err := p.addTOML(p.path(addressesDir, n.Name+".toml"), n); err != nil {
			return err
		}
	}
	for _, n := range p.Nodes {
		if err := p.addCertificate(tlsid.Node, n.Name, n.hosts()); err != nil {
			return err
		}
		cert, key := certdir.Paths(p.path(certsDir), n.Name)
		if err := p.addNodeDir(n, append([]string{key, cert}, shared...)); err != nil {
			return err
		}
	}
	return nil
}

// addNodeDir adds a node's directory, with copies of some files of the plan. Its script is last, so that an incomplete
// directory cannot be installed.
func (p *Plan) addNodeDir(n Node, copies []string) error {
	var differ []string
	add := func(name string, data []byte) {
		path := filepath.Join(p.NodeDir(n.Name), name)
		if old, err := p.read(path); err == nil && !bytes.Equal(old, data) {
			differ = append(differ, name)
		}
		p.add(path, data)
	}
	for _, path := range copies {
		data, err := p.read(path)
		if err != nil {
			return err
		}
		add(filepath.Base(path), data)
	}
	gossipKey, err := p.read(p.path(gossipKeyFile))
	if err != nil {
		return err
	}
	if gossipKey, err = input.Text(p.path(gossipKeyFile), gossipKey); err != nil {
		return err
	}
	config, err := p.settings.config(n, input.Clean(string(gossipKey)))
	if err != nil {
		return err
	}
	add("vtopd.toml", config)
	if p.settings.storeDir() != "" {
		add("store.conf", p.settings.dropIn())
	}
	add("install.sh", p.settings.script(n))
	if len(differ) > 0 {
		p.Warnings = append(p.Warnings, fmt.Sprintf("%s keeps its own version of %s; to get that of the plan, delete "+
			"that directory, and repeat this command", p.NodeDir(n.Name), phrase.AllOf(differ)))
	}
	return nil
}
