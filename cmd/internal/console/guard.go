package console

import (
	"crypto/rand"
	"crypto/subtle"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/vtop-log/vtop/internal/base/origin"
	"github.com/vtop-log/vtop/transport/tlsid"
)

// policy lets a page use only the console's own files, and forbids inline scripts and styles.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

// Link logs a browser in.
type Link struct {
	URL string `json:"url"`
	// Renewed says that it replaces a link that was used.
	Renewed bool `json:"renewed"`
}

// String returns a line for a terminal.
func (l Link) String() string {
	if l.Renewed {
		return "The link was used. For another browser: " + l.URL
	}
	return "Open the console: " + l.URL
}

// guard decides who may use the console. A browser exchanges the token of the link for a cookie.
type guard struct {
	announce func(Link)
	// certificate is nil without TLS.
	certificate *tlsid.Reloader[*tls.Certificate]
	// base is the start of the link. cookie has the port in its name, because browsers don't separate cookies by port.
	base, cookie string
	session      string
	// shared keeps the token valid after its first use.
	shared bool

	mu    sync.Mutex
	token string
}

func (g *guard) setAddress(listen string, addr *net.TCPAddr) {
	scheme, host, port := "http", addr.IP.String(), strconv.Itoa(addr.Port)
	if g.certificate != nil {
		scheme = "https"
		leaf := g.certificate.Current().Leaf
		names := slices.Concat([]string{origin.HostName(listen), host}, leaf.DNSNames)
		for _, ip := range leaf.IPAddresses {
			names = append(names, ip.String())
		}
		if i := slices.IndexFunc(names, func(name string) bool {
			return !strings.Contains(name, "*") && leaf.VerifyHostname(name) == nil
		}); i >= 0 {
			host = names[i]
		}
	}
	g.base, g.cookie = scheme+"://"+net.JoinHostPort(host, port), "vtop-console-"+port
}

func (g *guard) announceFirst() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.announce(Link{URL: g.base + "/login?token=" + g.token})
}

// redeem reports whether the token is valid. Unless it is shared, a new one replaces it.
func (g *guard) redeem(token string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !equal(token, g.token) {
		return false
	}
	if !g.shared {
		g.token = rand.Text()
		g.announce(Link{URL: g.base + "/login?token=" + g.token, Renewed: true})
	}
	return true
}

func equal(a, b string) bool { return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1 }

func (g *guard) loggedIn(r *http.Request) bool {
	return slices.ContainsFunc(r.CookiesNamed(g.cookie), func(c *http.Cookie) bool { return equal(c.Value, g.session) })
}

func (g *guard) ownHost(host string) bool {
	return origin.Fixed(host) || g.certificate != nil && g.certificate.Current().Leaf.VerifyHostname(host) == nil
}

// wrap is the only way to the routes.
func (g *guard) wrap(routes http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", policy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "same-origin")
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Cache-Control", "no-store")
		login := r.URL.Path == "/login" && r.Method == http.MethodGet
		switch host, foreign := origin.HostName(r.Host), origin.CrossSite(r); {
		case !g.ownHost(host):
			http.Error(w, fmt.Sprintf("%q is not a name of this console: use its IP address, localhost, or a name in its "+
				"certificate.", host), http.StatusForbidden)
		case foreign != nil:
			http.Error(w, "A request from a page of another site is refused: "+foreign.Error(), http.StatusForbidden)
		case login && (g.loggedIn(r) || g.redeem(r.URL.Query().Get("token"))):
			http.SetCookie(w, &http.Cookie{Name: g.cookie, Value: g.session, Path: "/", HttpOnly: true,
				Secure: r.TLS != nil, SameSite: http.SameSiteLaxMode})
			http.Redirect(w, r, "/", http.StatusSeeOther)
		case !g.loggedIn(r):
			http.Error(w, "Open the newest link that vtopctl console or vtopd dev has printed. Older links are no longer "+
				"valid.", http.StatusUnauthorized)
		default:
			routes.ServeHTTP(w, r)
		}
	})
}
