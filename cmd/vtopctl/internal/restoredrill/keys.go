package restoredrill

import (
	"crypto/rand"
	"encoding/base64"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// keysLast is longer than any drill.
const keysLast = 365 * 24 * time.Hour

// keys close all ports of a scratch cluster to the other users of the machine. The files are in a private directory,
// and the key of the authority is only in memory.
type keys struct {
	dir       string
	authority *tlsid.Authority
	gossip    string
}

func newKeys(dir string) (*keys, error) {
	authority, err := tlsid.NewAuthority("vtop restore drill", keysLast, time.Now())
	if err != nil {
		return nil, err
	}
	gossip := make([]byte, 32)
	rand.Read(gossip)
	k := &keys{dir: dir, authority: authority, gossip: base64.StdEncoding.EncodeToString(gossip)}
	return k, os.WriteFile(k.authorityFile(), authority.CertPEM(), 0o600)
}

func (k *keys) authorityFile() string { return filepath.Join(k.dir, "ca.crt") }

func (k *keys) issue(role tlsid.Role, name string) (tlsid.Files, error) {
	base := filepath.Join(k.dir, name)
	files := tlsid.Files{Cert: base + ".crt", Key: base + ".key", CA: k.authorityFile()}
	cert, key, err := k.authority.Issue(tlsid.Request{Subject: tlsid.Subject{Role: role, Name: vtop.NodeName(name)},
		Hosts: []string{"127.0.0.1"}, Valid: keysLast}, time.Now())
	if err != nil {
		return files, err
	}
	return files, errors.Join(os.WriteFile(files.Cert, cert, 0o600), os.WriteFile(files.Key, key, 0o600))
}

// operator returns the identity with which the drill uses the admin ports.
func (k *keys) operator() (*tlsid.Identity, error) {
	files, err := k.issue(tlsid.Operator, "drill")
	if err != nil {
		return nil, err
	}
	return tlsid.Load(files)
}

// node returns the flags and the variable of a node. Its Kafka port takes no password, so that the users of the backup
// cannot log in. The gossip key is no flag, because all users can list those.
func (k *keys) node(name string) (flags []string, variable string, _ error) {
	f, err := k.issue(tlsid.Node, name)
	return []string{"--tls-cert", f.Cert, "--tls-key", f.Key, "--tls-ca", f.CA,
		"--kafka-tls-cert", f.Cert, "--kafka-tls-key", f.Key, "--kafka-tls-ca", f.CA, "--kafka-client-auth", "require",
	}, "VTOP_GOSSIP_KEY=" + k.gossip, err
}
