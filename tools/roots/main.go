// Roots prints the certificate authorities for the container images. They come from a module and not from this
// machine, so that every build has the same. To update them: go -C tools/roots get -u
package main

import (
	"encoding/pem"
	"log"
	"os"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

func main() {
	for root := range bundle.Roots() {
		if root.Constraint != nil { // Mozilla trusts it only in part, which PEM cannot express
			continue
		}
		if err := pem.Encode(os.Stdout, &pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate}); err != nil {
			log.Fatal(err)
		}
	}
}
