package pemfile

import (
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
)

// Reader reads PEM files. The zero Reader reads all of a file, or rejects it.
type Reader struct {
	// lenient lists the files whose unusable parts are skipped. In those of plain, so is all that encoding/pem skips.
	lenient, plain []string
}

// Salvage calls read with the zero Reader. If that fails, it tries again with the usable parts of the given files, and
// returns their flaws if they suffice. Its last attempts see what encoding/pem sees, so a file that works
// with the standard library keeps working.
func Salvage[T any](read func(Reader) (T, error), files ...string) (value T, flaw, err error) {
	value, err = read(Reader{})
	if err == nil || len(files) == 0 {
		return value, nil, err
	}
	attempts := slices.AppendSeq([][]string{nil}, slices.Chunk(files, 1))
	for _, plain := range append(attempts, files) {
		r := Reader{files, plain}
		if part, again := read(r); again == nil {
			return part, addFlaws(err, read, r), nil
		}
	}
	return value, nil, err
}

// addFlaws adds the flaw of each file that r tolerates to flaws, because a read stops at the first.
func addFlaws[T any](flaws error, read func(Reader) (T, error), r Reader) error {
	for _, file := range r.lenient {
		others := func(files []string) []string {
			return slices.DeleteFunc(slices.Clone(files), func(other string) bool { return other == file })
		}
		_, err := read(Reader{others(r.lenient), others(r.plain)})
		if err != nil && !strings.Contains(flaws.Error(), err.Error()) {
			flaws = fmt.Errorf("%w; %w", flaws, err)
		}
	}
	return flaws
}

// load is like [Salvage], but logs the flaw to the default logger. It is for programs that have no status to show it in.
func load[T any](read func(Reader) (T, error), files ...string) (T, error) {
	value, flaw, err := Salvage(read, files...)
	if flaw != nil {
		slog.Warn("using only part of a PEM file", "error", flaw)
	}
	return value, err
}

// Flaw returns err with the name of its file. It returns nil if err is nil, or if r tolerates that file's flaws.
func (r Reader) Flaw(file string, err error) error {
	if err == nil || slices.Contains(r.lenient, file) {
		return nil
	}
	return fmt.Errorf("%s: %w", file, err)
}

// Blocks returns the blocks in a file.
func (r Reader) Blocks(file string) ([]*pem.Block, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	if slices.Contains(r.plain, file) {
		return decodePlain(data), nil
	}
	blocks, err := Decode(data)
	return blocks, r.Flaw(file, err)
}

// PlainContents returns the set of the contents of the blocks that encoding/pem finds in a file by itself.
func PlainContents(file string) (map[string]bool, error) {
	blocks, err := Reader{plain: []string{file}}.Blocks(file)
	contents := map[string]bool{}
	for _, block := range blocks {
		contents[string(block.Bytes)] = true
	}
	return contents, err
}

// CheckPlain returns an error if the standard library would skip part of a file of certificates.
func CheckPlain(file string) error {
	all, err := Reader{}.Certificates(file)
	if err != nil {
		return err
	}
	seen, _ := Reader{plain: []string{file}}.Certificates(file) // an error means that it sees none
	if len(seen) < len(all) {
		return fmt.Errorf("%s: save it as UTF-8 without a byte order mark, with each BEGIN at the start of a line", file)
	}
	return nil
}

// Certificates returns the certificates in a file, which must have at least one and no other block.
func (r Reader) Certificates(file string) ([]*x509.Certificate, error) {
	blocks, err := r.Blocks(file)
	if err != nil {
		return nil, err
	}
	var certificates []*x509.Certificate
	for i, block := range blocks {
		c, err := parseCertificate(i, block)
		if err == nil {
			certificates = append(certificates, c)
		}
		if err := r.Flaw(file, err); err != nil {
			return nil, err
		}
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

// KeyPair reads a certificate chain and its key, which may share a file.
func (r Reader) KeyPair(certificateFile, keyFile string) (*tls.Certificate, error) {
	chain, err := r.Blocks(certificateFile)
	if err != nil {
		return nil, err
	}
	for i, block := range chain {
		if strings.HasSuffix(block.Type, " KEY") || strings.HasSuffix(block.Type, " PARAMETERS") {
			continue
		}
		_, err := parseCertificate(i, block)
		if err == nil && block.Type != "CERTIFICATE" {
			err = fmt.Errorf("block %d must be labelled CERTIFICATE", i+1)
		}
		if err := r.Flaw(certificateFile, err); err != nil {
			return nil, err
		}
	}
	keys, err := r.Blocks(keyFile)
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

// LoadKeyPair is like [Reader.KeyPair]. It salvages flawed files, with a warning to the default logger.
func LoadKeyPair(certificateFile, keyFile string) (*tls.Certificate, error) {
	read := func(r Reader) (*tls.Certificate, error) { return r.KeyPair(certificateFile, keyFile) }
	return load(read, certificateFile, keyFile)
}

// LoadPool reads a CA file. It treats flaws as [LoadKeyPair] does.
func LoadPool(file string) (*x509.CertPool, error) {
	certificates, err := load(func(r Reader) ([]*x509.Certificate, error) { return r.Certificates(file) }, file)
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

// LoadRSAKey reads a file's first RSA key, in PKCS #1 or PKCS #8 form. It treats flaws as [LoadKeyPair] does.
func LoadRSAKey(file string) (*rsa.PrivateKey, error) {
	return load(func(r Reader) (*rsa.PrivateKey, error) {
		blocks, err := r.Blocks(file)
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
	}, file)
}
