package main

import (
	"cmp"
	"fmt"
	"os"
	"strings"

	"github.com/vtop-log/vtop/transport/tlsid"
)

// useFormerVariables takes each option that has neither a flag nor a VTOPCTL_ variable from the VTOP_ variable that
// release 0.1 read, and warns once. vtopd has TLS variables of the same names, so they count only if they complete
// the three files.
func (o *options) useFormerVariables() {
	var former, current []string
	take := func(flag string, option *string) {
		variable := strings.Replace(variableFor(flag), "VTOPCTL_", "VTOP_", 1)
		if value := os.Getenv(variable); value != "" && !o.flags.Changed(flag) && os.Getenv(variableFor(flag)) == "" {
			*option = value
			former, current = append(former, variable), append(current, variableFor(flag))
		}
	}
	files := o.tls
	take("tls-cert", &files.Cert)
	take("tls-key", &files.Key)
	take("tls-ca", &files.CA)
	if complete(files) {
		o.tls = files
	} else {
		former, current = nil, nil
	}
	take("endpoint", &o.endpoint)
	if len(former) > 0 {
		o.target.variables = append(o.target.variables, former...)
		fmt.Fprintf(os.Stderr, "warning: using the deprecated %s; set %s instead\n", strings.Join(former, ", "),
			strings.Join(current, ", "))
	}
}

// withFormerEndpoint is os.Getenv, with VTOP_ENDPOINT in place of a missing VTOPCTL_ENDPOINT.
func withFormerEndpoint(variable string) string {
	if variable == variableFor("endpoint") {
		return cmp.Or(os.Getenv(variable), os.Getenv("VTOP_ENDPOINT"))
	}
	return os.Getenv(variable)
}

func complete(f tlsid.Files) bool { return f.Cert != "" && f.Key != "" && f.CA != "" }
