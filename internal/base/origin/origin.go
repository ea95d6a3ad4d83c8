// Package origin recognizes the requests that a foreign web page makes a browser send. The admin port and the console
// refuse them.
package origin

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"strings"
)

// CrossSite returns an error for a request that another site's page triggered. Following a link is allowed.
func CrossSite(r *http.Request) error {
	err := new(http.CrossOriginProtection).Check(r)
	site := r.Header.Get("Sec-Fetch-Site")
	target := cmp.Or(r.Header.Get("Sec-Fetch-Dest"), "document") // a frame navigates too
	link := r.Header.Get("Sec-Fetch-Mode") == "navigate" && target == "document"
	if err == nil && (site == "cross-site" || site == "same-site") && !link {
		err = fmt.Errorf("Sec-Fetch-Site is %s", site)
	}
	return err
}

// Fixed reports whether nobody can point a host at another machine, which is true of localhost and of IP addresses. A
// page on a name that its owner points at this machine (DNS rebinding) counts as the same site for the browser, and
// only the Host header shows the name.
func Fixed(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil || host == "" || host == "localhost"
}

// HostName returns the name or address in host or host:port, in lower case and without brackets.
func HostName(hostport string) string {
	host, _, err := net.SplitHostPort(hostport)
	if err != nil {
		host = strings.Trim(hostport, "[]")
	}
	return strings.TrimSuffix(strings.ToLower(host), ".")
}
