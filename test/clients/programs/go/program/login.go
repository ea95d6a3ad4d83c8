package program

import (
	"crypto/tls"
	"crypto/x509"
	"os"
)

// Login returns the settings for SCRAM-SHA-512 over TLS. They are empty if the program must use plaintext.
func Login() (user, password string, config *tls.Config) {
	if os.Getenv("VTOP_USER") == "" {
		return "", "", nil
	}
	ca, err := os.ReadFile(os.Getenv("VTOP_CA"))
	if err != nil {
		panic(err)
	}
	config = &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(ca)
	return os.Getenv("VTOP_USER"), os.Getenv("VTOP_PASSWORD"), config
}
