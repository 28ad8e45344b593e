package certs

import (
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"math/big"
	"os"
	"path/filepath"
	"time"

	"vertebra/api/framework/pemfile"
)

// Revoke adds the certificate NAME.pem, for each name, to the CRL of an authority ("nodes", "clients", "operators" or
// "prescribers"). It replaces the CRL atomically. It returns [ErrInvalid] if a file is invalid or was signed by another CA.
func Revoke(dir, authority string, names []string, now time.Time, random io.Reader) error {
	by, err := pemfile.LoadKeyPair(filepath.Join(dir, authority+"-ca.pem"), filepath.Join(dir, authority+"-ca.key"))
	if err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	path := filepath.Join(dir, authority+"-crl.pem")
	before, others, err := revokedBefore(path, by.Leaf)
	if err != nil {
		return err
	}
	entries := before.RevokedCertificateEntries
	// Nodes reject a number that goes back, even if the clock has.
	number := big.NewInt(now.UnixNano())
	if before.Number != nil && before.Number.Cmp(number) >= 0 {
		number.Add(before.Number, big.NewInt(1))
	}
	for _, name := range names {
		file := filepath.Join(dir, name+".pem")
		blocks, err := pemfile.Blocks(file)
		if err != nil {
			return invalid(err)
		}
		if len(blocks) == 0 {
			return fmt.Errorf("%w: %s holds no certificate", ErrInvalid, file)
		}
		c, err := x509.ParseCertificate(blocks[0].Bytes)
		if err != nil {
			return fmt.Errorf("%w: %s: %w", ErrInvalid, file, err)
		}
		if err := c.CheckSignatureFrom(by.Leaf); err != nil {
			return fmt.Errorf("%w: %s was issued by another CA (%q), not by %s-ca.pem: %w",
				ErrInvalid, file, c.Issuer.CommonName, authority, err)
		}
		entries = append(entries, x509.RevocationListEntry{SerialNumber: c.SerialNumber, RevocationTime: now})
	}
	signer, _ := by.PrivateKey.(crypto.Signer) // every key that crypto/tls parses is a Signer
	list, err := x509.CreateRevocationList(random, &x509.RevocationList{
		Number: number, ThisUpdate: now, NextUpdate: by.Leaf.NotAfter, RevokedCertificateEntries: entries,
	}, by.Leaf, signer)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return putFile(path, append(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: list}), others...))
}

// revokedBefore returns the first CRL in a file, which by must have signed, or an empty one if there is no file. It
// also returns the rest of the file, which holds the other CA's CRL during a rotation.
func revokedBefore(path string, by *x509.Certificate) (list *x509.RevocationList, others []byte, err error) {
	blocks, err := pemfile.Blocks(path)
	if errors.Is(err, os.ErrNotExist) {
		return &x509.RevocationList{}, nil, nil
	}
	if err != nil {
		return nil, nil, invalid(err)
	}
	if len(blocks) == 0 {
		return nil, nil, fmt.Errorf("%w: %s holds no CRL", ErrInvalid, path)
	}
	list, err = x509.ParseRevocationList(blocks[0].Bytes)
	if err != nil {
		return nil, nil, fmt.Errorf("%w: %s: %w", ErrInvalid, path, err)
	}
	if err := list.CheckSignatureFrom(by); err != nil {
		return nil, nil, fmt.Errorf("%w: the first CRL in %s was issued by another CA (%q): %w",
			ErrInvalid, path, list.Issuer.CommonName, err)
	}
	return list, pemfile.Encode(blocks[1:]...), nil
}

// putFile replaces a file by renaming, so that readers never see a partial file, even after a power cut.
func putFile(path string, data []byte) error {
	part, err := os.OpenFile(path+".part", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = part.Write(data)
	if err := errors.Join(err, part.Sync(), part.Close()); err != nil {
		return err
	}
	return os.Rename(part.Name(), path)
}
