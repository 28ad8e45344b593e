package trusttest

import (
	"crypto/x509"
	"slices"
	"time"

	"vertebra/api/framework/trust"
)

// Node has the files that were last installed, and is the [trust.Memory] of all. The zero value has no files.
type Node struct {
	files       *trust.Store
	cas         []*x509.Certificate
	revocations map[string]time.Time
	suspensions map[string]trust.Suspension
}

// Install replaces the files, unless they are invalid.
func (n *Node) Install(cas []*Holder, lists ...[]byte) error {
	files, err := trust.NewStore(Certificates(cas...), lists)
	if err != nil {
		return err
	}
	if n.files == nil {
		n.revocations, n.suspensions = map[string]time.Time{}, map[string]trust.Suspension{}
	}
	n.files = files.WithoutRevocations()
	for _, ca := range files.CAs() {
		if !slices.ContainsFunc(n.cas, ca.Equal) {
			n.cas = append(n.cas, ca)
		}
	}
	for name, since := range files.Revocations() {
		if known, found := n.revocations[name]; !found || since.Before(known) {
			n.revocations[name] = since
		}
	}
	for name, listed := range files.Suspensions() {
		n.suspensions[name] = files.Follow(n.suspensions[name], listed)
	}
	for name, remembered := range n.suspensions {
		n.suspensions[name] = files.Follow(remembered, files.Suspensions()[name])
	}
	return nil
}

// Current returns what the node knows.
func (n *Node) Current() *trust.State {
	if n.files == nil {
		return trust.NewState(must(trust.NewStore(nil, nil)), n)
	}
	return trust.NewState(n.files, n)
}

// Since implements trust.Memory.
func (n *Node) Since(name string) time.Time { return n.revocations[name] }

// Suspension implements trust.Memory.
func (n *Node) Suspension(name string) trust.Suspension { return n.suspensions[name] }

// CAs implements trust.Memory.
func (n *Node) CAs() []*x509.Certificate { return n.cas }
