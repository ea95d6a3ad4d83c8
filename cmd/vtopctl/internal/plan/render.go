package plan

import (
	_ "embed"
	"net"
	"path"
	"strings"

	"github.com/pelletier/go-toml/v2"

	"github.com/vtop-log/vtop/cmd/vtopctl/internal/certdir"
)

// The directories of the package, and the default ports of vtopd.
const (
	configDir = "/etc/vtop"
	dataDir   = "/var/lib/vtop"

	kafkaPort, peerPort, gossipPort, adminPort = "9092", "9640", "9641", "9642"
)

// config is a node's vtopd.toml.
type config struct {
	NodeID  string `toml:"node-id"`
	Rack    string `toml:"rack,omitempty"`
	DataDir string `toml:"data-dir"`

	KafkaAddr       string   `toml:"kafka-addr"`
	PeerAddr        string   `toml:"peer-addr"`
	GossipAddr      string   `toml:"gossip-addr"`
	AdminAddr       string   `toml:"admin-addr"`
	KafkaAdvertise  string   `toml:"kafka-advertise,omitempty"`
	PeerAdvertise   string   `toml:"peer-advertise,omitempty"`
	GossipAdvertise string   `toml:"gossip-advertise,omitempty"`
	AdminAdvertise  string   `toml:"admin-advertise,omitempty"`
	Join            []string `toml:"join"`

	TLSCert   string `toml:"tls-cert" comment:"Encryption between the nodes, and for vtopctl."`
	TLSKey    string `toml:"tls-key"`
	TLSCA     string `toml:"tls-ca"`
	GossipKey string `toml:"gossip-key"`

	KafkaTLSCert string   `toml:"kafka-tls-cert" comment:"Kafka clients need TLS and a login."`
	KafkaTLSKey  string   `toml:"kafka-tls-key"`
	Mechanisms   []string `toml:"kafka-sasl-mechanisms"`

	BackupKeyFile    string `toml:"backup-key-file" comment:"Backups. The key encrypts the users' password hashes."`
	Store            string `toml:"store,omitempty"`
	StoreCredentials string `toml:"store-credentials,omitempty"`
	StoreIdentity    bool   `toml:"store-identity,omitempty"`
}

func (s settings) config(n Node, gossipKey string) ([]byte, error) {
	c := config{NodeID: n.Name, Rack: n.Rack, DataDir: dataDir, GossipKey: gossipKey,
		Mechanisms: []string{"SCRAM-SHA-512"}, BackupKeyFile: path.Join(configDir, backupKeyFile), Store: s.Store,
		StoreIdentity: s.StoreIdentity}
	c.KafkaAddr, c.KafkaAdvertise = listen(n.Address, kafkaPort)
	c.PeerAddr, c.PeerAdvertise = listen(n.Address, peerPort)
	c.GossipAddr, c.GossipAdvertise = listen(n.Address, gossipPort)
	c.AdminAddr, c.AdminAdvertise = listen(n.Address, adminPort)
	for _, host := range s.Join {
		c.Join = append(c.Join, net.JoinHostPort(host, peerPort))
	}
	c.TLSCA, _ = certdir.Paths(configDir, certdir.CA)
	c.TLSCert, c.TLSKey = certdir.Paths(configDir, n.Name)
	c.KafkaTLSCert, c.KafkaTLSKey = c.TLSCert, c.TLSKey
	if isBucket(s.Store) && !s.StoreIdentity {
		c.StoreCredentials = path.Join(configDir, credentialsFile)
	}
	text, err := toml.Marshal(c)
	return []byte(strings.ReplaceAll(string(text), "\n#", "\n\n#")), err
}

// listen returns the two addresses of a port. A node with a host name listens on all interfaces, because the name may
// get another address.
func listen(host, port string) (bind, advertise string) {
	if ipOf(host).IsValid() {
		return net.JoinHostPort(host, port), ""
	}
	return net.JoinHostPort("0.0.0.0", port), net.JoinHostPort(host, port)
}

// storeDir returns "" unless the store is a directory.
func (s settings) storeDir() string {
	if isBucket(s.Store) {
		return ""
	}
	return s.Store
}

// dropIn lets the service write to a store that is a directory. It does not use RequiresMountsFor=, with which a store
// that is down would stop the node.
func (s settings) dropIn() []byte {
	quoted := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "%", "%%").Replace(s.storeDir())
	return []byte(`# The node starts after the store is mounted. It also starts if that fails, or if the directory is missing.
[Unit]
Wants=remote-fs.target
After=remote-fs.target

[Service]
ReadWritePaths="-` + quoted + "\"\n")
}

//go:embed install.sh
var installScript string

func (s settings) script(n Node) []byte {
	quote := func(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
	return []byte(strings.NewReplacer("'@NODE@'", quote(n.Name), "'@STORE@'", quote(s.storeDir())).Replace(installScript))
}
