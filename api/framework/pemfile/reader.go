package pemfile

import (
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"slices"
	"strings"
)

// Blocks returns all blocks in a file, or an error if any part of it is damaged.
func Blocks(file string) ([]*pem.Block, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	blocks, err := Decode(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return blocks, nil
}

// CheckPlain returns an error if the standard library would skip part of a file of certificates.
func CheckPlain(file string) error {
	all, err := Certificates(file)
	if err != nil {
		return err
	}
	data, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	seen := 0
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		seen++
	}
	if seen < len(all) {
		return fmt.Errorf("%s: save it as UTF-8 without a byte order mark, with each BEGIN at the start of a line", file)
	}
	return nil
}

// Certificates returns the certificates in a file, which must have at least one and no other block.
func Certificates(file string) ([]*x509.Certificate, error) {
	blocks, err := Blocks(file)
	if err != nil {
		return nil, err
	}
	var certificates []*x509.Certificate
	for i, block := range blocks {
		c, err := parseCertificate(i, block)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		certificates = append(certificates, c)
	}
	if len(certificates) == 0 {
		return nil, fmt.Errorf("%s holds no certificate", file)
	}
	return certificates, nil
}

func parseCertificate(index int, block *pem.Block) (*x509.Certificate, error) {
	c, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("block %d (%.30s) is not a valid certificate: %w", index+1, block.Type, err)
	}
	return c, nil
}

// LoadKeyPair reads a certificate chain and its key, which may share a file.
func LoadKeyPair(certificateFile, keyFile string) (*tls.Certificate, error) {
	chain, err := Blocks(certificateFile)
	if err != nil {
		return nil, err
	}
	for i, block := range chain {
		if strings.HasSuffix(block.Type, " KEY") || strings.HasSuffix(block.Type, " PARAMETERS") {
			continue
		}
		if _, err := parseCertificate(i, block); err != nil {
			return nil, fmt.Errorf("%s: %w", certificateFile, err)
		}
		if block.Type != "CERTIFICATE" {
			return nil, fmt.Errorf("%s: block %d must be labelled CERTIFICATE", certificateFile, i+1)
		}
	}
	keys, err := Blocks(keyFile)
	if err != nil {
		return nil, err
	}
	pair, err := tls.X509KeyPair(Encode(chain...), Encode(keys...))
	switch {
	case err == nil:
		return &pair, nil
	case slices.ContainsFunc(keys, isEncrypted):
		return nil, fmt.Errorf("%s: the key is encrypted; remove its passphrase", keyFile)
	}
	return nil, fmt.Errorf("%s with %s: %w", certificateFile, keyFile, err)
}

func isEncrypted(key *pem.Block) bool {
	return key.Type == "ENCRYPTED PRIVATE KEY" || key.Headers["DEK-Info"] != ""
}

// LoadPool reads a CA file.
func LoadPool(file string) (*x509.CertPool, error) {
	certificates, err := Certificates(file)
	return Pool(certificates), err
}

// Pool returns a pool of certificates.
func Pool(certificates []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range certificates {
		pool.AddCert(c)
	}
	return pool
}

// LoadRSAKey reads a file's first RSA key, in PKCS #1 or PKCS #8 form.
func LoadRSAKey(file string) (*rsa.PrivateKey, error) {
	blocks, err := Blocks(file)
	if err != nil {
		return nil, err
	}
	for _, block := range blocks {
		if key, err := x509.ParsePKCS1PrivateKey(block.Bytes); err == nil {
			return key, nil
		}
		parsed, _ := x509.ParsePKCS8PrivateKey(block.Bytes) // nil for a block of another kind
		if key, ok := parsed.(*rsa.PrivateKey); ok {
			return key, nil
		}
	}
	return nil, fmt.Errorf("%s has no private RSA key in PEM without a passphrase", file)
}
