// Command cacerts prints Mozilla's root certificates as PEM, for the container image. The build machine's own file is
// no substitute: it may have private authorities, which every user of the image would then trust.
package main

import (
	"encoding/pem"
	"log"
	"os"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

func main() {
	for root := range bundle.Roots() {
		if root.Constraint != nil { // Mozilla distrusts its newer certificates, which PEM cannot express
			continue
		}
		if err := pem.Encode(os.Stdout, &pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate}); err != nil {
			log.Fatal(err)
		}
	}
}
