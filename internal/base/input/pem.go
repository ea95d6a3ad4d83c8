package input

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
)

// ReadKeyPair reads a certificate, followed by any intermediates, and its private key. Both may be in one file.
func ReadKeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := ReadCertificates(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := ReadKey(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil && strings.Contains(err.Error(), "does not match") { // crypto/tls has no error value for it
		return pair, fmt.Errorf("certificate %s with key %s: the private key does not match the first certificate in the "+
			"file: use the key that was made with it, and put intermediate certificates after it", certFile, keyFile)
	} else if err != nil {
		return pair, fmt.Errorf("certificate %s with key %s: %w", certFile, keyFile, err)
	}
	return pair, nil
}

// ReadAuthorities reads a file with one or more CA certificates.
func ReadAuthorities(path string) (*x509.CertPool, error) {
	certs, err := readPEM(path, "CA certificate", isCertificate)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(certs) {
		return nil, fmt.Errorf("%s contains no CA certificate that can be decoded: copy the file again", path)
	}
	return pool, nil
}

// ReadCertificates returns the certificates in a file, as clean PEM.
func ReadCertificates(path string) ([]byte, error) {
	return readPEM(path, "certificate", isCertificate)
}

// ReadKey returns the private key in a file, as clean PEM.
func ReadKey(path string) ([]byte, error) { return readPEM(path, "private key", isKey) }

func isCertificate(b *pem.Block) bool { return b.Type == "CERTIFICATE" }

func isKey(b *pem.Block) bool {
	return strings.HasSuffix(b.Type, "PRIVATE KEY") && !isEncrypted(b) && !strings.HasPrefix(b.Type, "OPENSSH")
}

func isEncrypted(b *pem.Block) bool {
	return b.Type == "ENCRYPTED PRIVATE KEY" || strings.Contains(b.Headers["Proc-Type"], "ENCRYPTED")
}

// readPEM returns the blocks of a file that fit. If there are none, the error says what the file contains instead. It
// never quotes the file, which may hold a secret.
func readPEM(path, what string, fits func(*pem.Block) bool) (out []byte, _ error) {
	data, err := readFile(path)
	if err != nil {
		return nil, err
	}
	text, _ := Text(path, data) // whyNotPEM explains a failure, and has better advice for the binary formats
	blocks, err := pemBlocks(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	for _, b := range blocks {
		if fits(b) {
			out = append(out, pem.EncodeToMemory(b)...)
		}
	}
	if out == nil {
		return nil, fmt.Errorf("%s contains no %s that vtop can read: %s", path, what, whyUnusable(path, data, blocks))
	}
	return out, nil
}

// lostLineBreaks repairs PEM that was a JSON string, and files that were joined although the first has no final line
// break.
var lostLineBreaks = strings.NewReplacer(`\n`, "\n", "----------BEGIN", "-----\n-----BEGIN")

// pemBlocks decodes PEM that may be indented or have blanks at the ends of its lines. Unlike pem.Decode, it does not
// skip a damaged block.
func pemBlocks(text []byte) (blocks []*pem.Block, _ error) {
	var lines []string
	var starts []int
	for line := range strings.Lines(lostLineBreaks.Replace(string(text))) {
		line = strings.ReplaceAll(Trim(line), "\u00a0", " ")
		if strings.HasPrefix(line, "-----BEGIN ") {
			starts = append(starts, len(lines))
		}
		lines = append(lines, line)
	}
	for i, start := range starts {
		end := len(lines)
		if i+1 < len(starts) {
			end = starts[i+1]
		}
		b, _ := pem.Decode([]byte(strings.Join(lines[start:end], "\n")))
		if b == nil {
			return nil, fmt.Errorf("the PEM block that begins in line %d is damaged or incomplete: copy the file again",
				start+1)
		}
		blocks = append(blocks, b)
	}
	return blocks, nil
}

func whyUnusable(path string, data []byte, blocks []*pem.Block) string {
	if len(blocks) == 0 {
		return whyNotPEM(path, data)
	}
	if slices.ContainsFunc(blocks, isEncrypted) {
		return fmt.Sprintf("it has a private key that is protected by a passphrase; remove that with "+
			"'openssl pkey -in %s -out plain.key', and make the copy readable only by its user", path)
	}
	switch kind := blocks[0].Type; {
	case strings.HasPrefix(kind, "OPENSSH"):
		return "it has an SSH key; use the key that was made with the certificate"
	case isKey(blocks[0]):
		return "it has a private key; are the certificate and the key swapped?"
	case isCertificate(blocks[0]):
		return "it has a certificate; are the certificate and the key swapped?"
	case strings.HasSuffix(kind, "CERTIFICATE REQUEST"):
		return "it has a certificate request; use the certificate that the CA has issued for it"
	case kind == "PKCS7":
		return fmt.Sprintf("it is a PKCS #7 bundle; convert it with 'openssl pkcs7 -print_certs -in %s -out cert.pem'", path)
	case kind == "TRUSTED CERTIFICATE":
		return fmt.Sprintf("it has OpenSSL's trust settings; remove them with 'openssl x509 -in %s -out cert.pem'", path)
	default:
		return fmt.Sprintf("it has a PEM block of the type %q", kind)
	}
}

func whyNotPEM(path string, data []byte) string {
	var store struct{ Version int } // how PKCS #12 begins
	_, notCertificate := x509.ParseCertificate(data)
	_, notStore := asn1.Unmarshal(data, &store)
	_, notDER := asn1.Unmarshal(data, new(asn1.RawValue))
	text, notText := Text("it", data)
	switch {
	case notText == nil && Trim(string(text)) == "":
		return "the file is empty"
	case notCertificate == nil:
		return fmt.Sprintf("it is in DER format, not PEM; convert it with 'openssl x509 -inform DER -in %s -out cert.pem'",
			path)
	case notStore == nil && store.Version == 3:
		return fmt.Sprintf("it is a PKCS #12 keystore, not PEM; convert it with 'openssl pkcs12 -in %s -nodes -out all.pem'",
			path)
	case bytes.HasPrefix(data, []byte("\xfe\xed\xfe\xed")), bytes.HasPrefix(data, []byte("\xce\xce\xce\xce")):
		return fmt.Sprintf("it is a Java keystore, not PEM; convert it with 'keytool -importkeystore -srckeystore %s "+
			"-destkeystore all.p12' and 'openssl pkcs12 -in all.p12 -nodes -out all.pem'", path)
	case notDER == nil && len(data) > 1 && data[0] == 0x30:
		return fmt.Sprintf("it is in DER format, not PEM; convert a key with 'openssl pkey -inform DER -in %s -out key.pem'",
			path)
	case bytes.HasPrefix(data, []byte("LS0tLS1CRUdJTi")):
		return fmt.Sprintf("it is PEM in base64, as in a Kubernetes secret; decode it with 'base64 -d %s'", path)
	case notText != nil:
		return notText.Error()
	}
	return "want PEM, which has a line that begins with -----BEGIN"
}
