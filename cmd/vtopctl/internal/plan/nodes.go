package plan

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/cmd/vtopctl/internal/certdir"
	"github.com/vtop-log/vtop/internal/base/input"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// maxRack is the length of the longest rack that a cluster accepts, in bytes.
const maxRack = 255

// Node is one machine of a plan.
type Node struct {
	Name    string `toml:"-" json:"name"`
	Address string `toml:"address" json:"address"`
	// Aliases are further names and addresses in the node's certificate.
	Aliases []string `toml:"aliases,omitempty" json:"aliases,omitempty"`
	Rack    string   `toml:"rack,omitempty" json:"rack,omitempty"`
}

func (n Node) hosts() []string { return append([]string{n.Address}, n.Aliases...) }

// String returns the node as it is typed.
func (n Node) String() string {
	text := n.Name + "=" + strings.Join(n.hosts(), ",")
	if n.Rack != "" {
		text += fmt.Sprintf(" in rack %q", n.Rack)
	}
	return text
}

// parseNodes reads arguments of the form NAME=ADDRESS[,ALIAS...], and racks of the form NAME=RACK.
func parseNodes(args, racks []string) ([]Node, error) {
	var nodes []Node
	for _, arg := range args {
		n, err := parseNode(arg)
		if err != nil {
			return nil, fmt.Errorf("node %q: %w", arg, err)
		}
		if slices.ContainsFunc(nodes, func(other Node) bool { return strings.EqualFold(other.Name, n.Name) }) {
			return nil, fmt.Errorf("two nodes have the name %s: give each node its own", n.Name)
		}
		nodes = append(nodes, n)
	}
	for _, text := range racks {
		if err := setRack(nodes, text); err != nil {
			return nil, fmt.Errorf("--rack %q: %w", text, err)
		}
	}
	return nodes, nil
}

func parseNode(arg string) (n Node, err error) {
	name, list, _ := strings.Cut(arg, "=")
	hosts := input.List(list)
	if len(hosts) == 0 || strings.Contains(list, "=") {
		return n, errors.New("want NAME=ADDRESS, such as n1=10.0.0.1, with blanks between the nodes")
	}
	n.Name = input.Clean(name)
	if err := checkName(n.Name); err != nil {
		return n, err
	}
	for i := range hosts {
		if hosts[i], err = parseHost(hosts[i]); err != nil {
			return n, err
		}
	}
	n.Address, n.Aliases = hosts[0], hosts[1:]
	return n, nil
}

// checkName checks the name of a node or an operator. It is also the name of files, and an argument of commands.
func checkName(name string) error {
	if err := tlsid.CheckName(vtop.NodeName(name)); err != nil {
		return err
	}
	if strings.ContainsAny(name[:1], "._-") {
		return fmt.Errorf("invalid name %q: want a letter or a digit at its beginning", name)
	}
	if key := strings.ToLower(name) + ".key"; key == certdir.CA+".key" || key == backupKeyFile {
		return fmt.Errorf("the name %s is taken by the file %s: choose another one", name, key)
	}
	return nil
}

// parseHost returns one spelling for each address, so that duplicates can be found.
func parseHost(text string) (string, error) {
	if _, port, err := net.SplitHostPort(text); err == nil && !strings.Contains(port, "/") {
		return "", fmt.Errorf("address %q has a port: leave it out, because all nodes use the ports %s, %s, %s and %s",
			text, kafkaPort, peerPort, gossipPort, adminPort)
	}
	host, err := input.Host(text)
	if err != nil {
		return "", err
	}
	ip, err := netip.ParseAddr(host)
	if err != nil {
		if strings.HasPrefix(host, "-") || strings.Trim(host, "0123456789") == "" {
			return "", fmt.Errorf("host %q: want an IP address, or a DNS name such as n1.example.com", text)
		}
		return strings.ToLower(strings.TrimSuffix(host, ".")), nil
	}
	if ip = ip.Unmap(); ip.Zone() != "" || !ip.IsGlobalUnicast() && !ip.IsLoopback() {
		return "", fmt.Errorf("%s is a wildcard, link-local or multicast address: want the address at which other "+
			"machines reach the node", text)
	}
	return ip.String(), nil
}

func setRack(nodes []Node, text string) error {
	name, value, ok := strings.Cut(text, "=")
	i := slices.IndexFunc(nodes, func(n Node) bool { return n.Name == input.Clean(name) })
	if !ok || i < 0 {
		return errors.New("want NAME=RACK, such as n1=zone-a, with the name of a node of this command")
	}
	rack, err := input.Name(input.Clean(value))
	switch {
	case err != nil:
		return err
	case len(rack) > maxRack || !utf8.ValidString(rack):
		return fmt.Errorf("the rack has %d bytes: want at most %d bytes of UTF-8", len(rack), maxRack)
	case nodes[i].Rack != "" && nodes[i].Rack != rack:
		return fmt.Errorf("%s is already in rack %q: give each node one rack", nodes[i].Name, nodes[i].Rack)
	}
	nodes[i].Rack = rack
	return nil
}

// checkTogether refuses nodes that cannot be in one cluster.
func checkTogether(nodes []Node) error {
	for i, a := range nodes {
		for _, b := range nodes[:i] {
			if err := checkPair(a, b); err != nil {
				return err
			}
		}
	}
	return nil
}

func checkPair(a, b Node) error {
	ipA, ipB := ipOf(a.Address), ipOf(b.Address)
	switch {
	case a.Address == b.Address || ipA.IsValid() && ipA == ipB:
		return fmt.Errorf("%s and %s have the same address: give each node its own", b, a)
	case ipA.IsLoopback() != ipB.IsLoopback():
		return fmt.Errorf("%s and %s cannot reach each other, because one has a loopback address: give each node the "+
			"address at which other machines reach it", b, a)
	case ipA.IsValid() && ipB.IsValid() && ipA.Is4() != ipB.Is4():
		return fmt.Errorf("%s and %s cannot reach each other: want IPv4 for all nodes, or IPv6 for all", b, a)
	case (a.Rack == "") != (b.Rack == ""):
		return fmt.Errorf("only one of %s and %s has a rack: give --rack NAME=RACK for all nodes, or for none", b, a)
	}
	return nil
}

// ipOf returns an invalid address for a name that only the nodes can resolve.
func ipOf(host string) netip.Addr {
	if host == "localhost" || strings.HasSuffix(host, ".localhost") {
		host = "127.0.0.1"
	}
	ip, _ := netip.ParseAddr(host)
	return ip
}
