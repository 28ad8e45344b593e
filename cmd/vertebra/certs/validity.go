package certs

import (
	"errors"
	"fmt"
	"time"
)

// ErrNeedsRestart is wrapped by the report of a server certificate that was added to a running node. It is the only
// change that does not apply at once, because it changes the URL of every client.
var ErrNeedsRestart = errors.New("was added, but the client ports begin to use TLS only when the node restarts")

// Validity is the validity period of a certificate or CRL that the node uses.
type Validity struct {
	// File is the file that holds the item, and Number is its position there, starting at 1.
	File   string
	Number int
	// IsCRL is true for a CRL. A CRL remains in force after NotAfter, until it is replaced.
	IsCRL               bool
	NotBefore, NotAfter time.Time
}

const (
	// warnAhead is how long before expiry the warnings start.
	warnAhead = 30 * 24 * time.Hour
	// A certificate with a lifetime below shortLived is assumed to be renewed automatically, typically after two thirds
	// of its life. Warnings start only when that renewal is late.
	shortLived = 14 * 24 * time.Hour
)

// ExpiresSoon reports whether expiry is close enough to warn the operator.
func (t Validity) ExpiresSoon(now time.Time) bool {
	ahead := warnAhead
	life := t.NotAfter.Sub(t.NotBefore)
	monthlyCRL := t.IsCRL && life <= warnAhead // its warning would never clear
	if life < shortLived || monthlyCRL {
		ahead = life / 4
	}
	return t.NotAfter.Sub(now) < ahead
}

// Validities returns the validity periods of all certificates and CRLs in use, and an error for each failed reload.
func (f *Directory) Validities() (terms []Validity, refused []error) {
	if f == nil {
		return nil, nil
	}
	for _, p := range []*pair{f.peer, f.server} {
		shown, err := p.terms()
		terms, refused = append(terms, shown...), appendError(refused, err)
	}
	if f.server == nil && exists(f.serverFile) {
		refused = append(refused, fmt.Errorf("%s %w", f.serverFile, ErrNeedsRestart))
	}
	for _, a := range []*authority{f.nodes, f.clients.by, f.operators.by} {
		believed, err := a.terms()
		terms, refused = append(terms, believed...), appendError(refused, err)
	}
	_, err := f.GossipKeys()
	return terms, appendError(refused, err)
}

// Validities returns the validity periods of the CAs and CRLs, and an error if the files failed to reload.
func (s *Signers) Validities() (terms []Validity, refused []error) {
	if s == nil {
		return nil, nil
	}
	terms, err := s.by.terms()
	return terms, appendError(nil, err)
}

// terms returns the validity periods of the certificate and its intermediates, or none if p is nil.
func (p *pair) terms() (terms []Validity, err error) {
	if p == nil {
		return nil, nil
	}
	shown, err := p.refresh()
	for i, c := range chainOf(shown) {
		terms = append(terms, Validity{File: p.files[0], Number: i + 1, NotBefore: c.NotBefore, NotAfter: c.NotAfter})
	}
	return terms, err
}

func (a *authority) terms() (terms []Validity, err error) {
	store, err := a.refresh()
	for i, c := range store.CAs() {
		terms = append(terms, Validity{File: a.files[0], Number: i + 1, NotBefore: c.NotBefore, NotAfter: c.NotAfter})
	}
	for i, list := range store.Terms() {
		if !list.NextUpdate.IsZero() {
			terms = append(terms, Validity{File: a.files[1], Number: i + 1, IsCRL: true, NotBefore: list.ThisUpdate, NotAfter: list.NextUpdate})
		}
	}
	return terms, err
}

func appendError(errs []error, err error) []error {
	if err == nil {
		return errs
	}
	return append(errs, err)
}
