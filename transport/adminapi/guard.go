package adminapi

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"

	"github.com/vtop-log/vtop"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// Guard decides which requests reach the admin port's handler.
type Guard struct {
	// Hosts lists the host names, with or without a port, that plaintext requests may use. localhost and all IP
	// addresses are always allowed.
	Hosts []string
	// AdmitNode returns why a node may not use the port with its certificate. Operators' certificates are always accepted.
	AdmitNode func(vtop.NodeName) error
}

// Protect refuses requests that a web page made a browser send, and those of nodes that may not use the port. Programs
// such as vtopctl, curl and Prometheus send none of the headers that browsers add, and are served.
func (g Guard) Protect(next http.Handler) http.Handler {
	hosts := map[string]bool{"": true, "localhost": true}
	for _, h := range g.Hosts {
		hosts[hostName(h)] = true
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		err := crossSite(r)
		switch {
		case err != nil:
		case r.TLS == nil:
			err = foreignHost(r, hosts)
		default:
			err = g.checkNode(r)
		}
		if err != nil {
			writeError(w, err)
			return
		}
		next.ServeHTTP(w, r)
	})
}

func (g Guard) checkNode(r *http.Request) error {
	subject, err := tlsid.SubjectOf(*r.TLS)
	if err == nil && subject.Role == tlsid.Node && g.AdmitNode != nil {
		err = g.AdmitNode(subject.Name)
	}
	if err != nil {
		return Errorf(CodeNotAllowed, "certificate refused: %v", err).
			WithHint("use an operator's certificate: vtopctl cert issue NAME --operator")
	}
	return nil
}

// crossSite refuses requests that another site's web page triggered. Following a link to this port is allowed.
func crossSite(r *http.Request) error {
	err := new(http.CrossOriginProtection).Check(r)
	site := r.Header.Get("Sec-Fetch-Site")
	if err == nil && (site == "cross-site" || site == "same-site") && r.Header.Get("Sec-Fetch-Mode") != "navigate" {
		err = fmt.Errorf("Sec-Fetch-Site is %s", site)
	}
	if err != nil {
		return Errorf(CodeNotAllowed, "request from a web page of another site refused: %v", err).
			WithHint("use vtopctl or another program")
	}
	return nil
}

// foreignHost refuses names that are not this machine's. A page on a name that its owner points at this machine (DNS
// rebinding) counts as the same site for the browser, and only the Host header shows the name. An IP address can't be
// pointed elsewhere.
func foreignHost(r *http.Request, hosts map[string]bool) error {
	host := hostName(r.Host)
	if _, err := netip.ParseAddr(host); err == nil || hosts[host] {
		return nil
	}
	return Errorf(CodeNotAllowed, "host %q is not a name of this node", host).
		WithHint("use an IP address or localhost, or start vtopd with --admin-advertise %s:PORT", host)
}

// hostName returns the name or address in host or host:port, in lower case and without brackets.
func hostName(hostport string) string {
	host, _, err := net.SplitHostPort(hostport)
	if err != nil {
		host = strings.Trim(hostport, "[]")
	}
	return strings.TrimSuffix(strings.ToLower(host), ".")
}
