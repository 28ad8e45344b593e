package trust

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"slices"
	"time"
)

// Digest is a short hash.
type Digest [8]byte

func digestOf(text string) Digest {
	sum := sha256.Sum256([]byte(text))
	return Digest(sum[:len(Digest{})])
}

// Series identifies the lists that succeed each other: those that one key of a CA signs for one scope.
type Series struct {
	// Name stands for the CA's name, and Signer for the name together with the key.
	Name, Signer Digest
	// SignerSince is the Unix time from which the key is certified.
	SignerSince int64
	Scope       Digest
}

// Edition orders the lists of a CA, even across its series. The zero value precedes every list.
type Edition struct {
	// Issued is a Unix time. Number is the list's number, and orders the lists of one second.
	Issued int64
	Number uint64
}

func (e Edition) compare(other Edition) int {
	return cmp.Or(cmp.Compare(e.Issued, other.Issued), cmp.Compare(e.Number, other.Number))
}

// Suspension is what is known about the latest suspension of a certificate. The zero value means that there is none.
//
// A CA drops an entry both when it ends the suspension and when the certificate has expired (RFC 5280, section 5.3.1).
// An entry does not say when its certificate expires, so a Suspension keeps the date of the first list that lacked it,
// and the certificate decides.
//
// It has a fixed size, and is stored in the order of its fields.
type Suspension struct {
	// Since is the Unix time from which signatures are invalid, or 0 if all are.
	Since int64
	// Series and Listed name a list that has had the entry.
	Series Series
	Listed Edition
	// Lifted is the first later list that is known to lack it, or zero.
	Lifted Edition
}

// IsOpen reports whether there is a suspension, and no list has lifted it.
func (s Suspension) IsOpen() bool { return s != Suspension{} && s.Lifted == Edition{} }

// invalidFrom returns the time from which the suspension invalidates the signatures of its certificate, or zero. final
// is the time of the certificate's final revocation, or zero.
func (s Suspension) invalidFrom(c *x509.Certificate, final time.Time) time.Time {
	if s == (Suspension{}) {
		return time.Time{}
	}
	// An entry that goes because the certificate has expired or has been revoked does not make it sound again.
	wasRevoked := !final.IsZero() && final.Unix() <= s.Lifted.Issued
	if !s.IsOpen() && s.Lifted.Issued <= c.NotAfter.Unix() && !wasRevoked {
		return time.Time{}
	}
	if s.Since == 0 {
		return Always()
	}
	return time.Unix(s.Since, 0)
}

// Merge combines what two nodes know about one certificate. It is commutative and idempotent. The later listing counts,
// and the earliest list after it lifts it.
func (s Suspension) Merge(other Suspension) Suspension {
	earlier, later := s, other
	if cmp.Or(s.Listed.compare(other.Listed), s.Series.compare(other.Series)) > 0 {
		earlier, later = other, s
	}
	// Unless a list between the two has lacked the entry, they are one suspension, whose date the CA may have changed.
	if earlier.IsOpen() || earlier.Lifted.compare(later.Listed) > 0 {
		later.Since = min(later.Since, earlier.Since)
	}
	later.liftBy(earlier.Lifted)
	return later
}

// liftBy records that a list lacks the entry, unless that list precedes the listing or follows another such list.
func (s *Suspension) liftBy(list Edition) {
	isFirst := s.Lifted == Edition{} || list.compare(s.Lifted) < 0
	if isFirst && list.compare(s.Listed) > 0 {
		s.Lifted = list
	}
}

// compare is an arbitrary order, which makes all nodes break a tie in the same way.
func (s Series) compare(other Series) int {
	return cmp.Or(cmp.Compare(s.SignerSince, other.SignerSince),
		bytes.Compare(s.Signer[:], other.Signer[:]), bytes.Compare(s.Scope[:], other.Scope[:]))
}

// Follow returns what a [Memory] must keep about a certificate once it has seen the store. remembered is what it has
// kept so far, and listed is the certificate's element of [Store.Suspensions]. Either may be zero.
func (s *Store) Follow(remembered, listed Suspension) Suspension {
	if listed.IsOpen() {
		isUnchanged := remembered.IsOpen() && remembered.Series == listed.Series && remembered.Since <= listed.Since
		if isUnchanged {
			return remembered // otherwise every new list would rewrite all suspensions
		}
		if listed.Listed.compare(remembered.Listed) < 0 {
			return remembered // the store is out of date, and may have a suspension that has ended
		}
		return remembered.Merge(listed)
	}
	if remembered.IsOpen() {
		for _, successor := range s.successorsOf(remembered.Series) {
			remembered.liftBy(successor.newest.edition())
		}
	}
	return remembered
}

// successorsOf returns the series whose silence can end a suspension. That is the suspension's own series if the store
// has it. Otherwise the same or a later key of the CA may speak for it, with the same scope or without one.
func (s *Store) successorsOf(former Series) (successors []*series) {
	sameScope := s.successors[[2]Digest{former.Name, former.Scope}]
	whole := s.successors[[2]Digest{former.Name, digestOf("")}]
	for _, candidate := range slices.Concat(sameScope, whole) {
		isSameKey := candidate.id.Signer == former.Signer
		if isSameKey && candidate.id.Scope == former.Scope {
			return []*series{candidate}
		}
		if isSameKey || candidate.id.SignerSince > former.SignerSince {
			successors = append(successors, candidate)
		}
	}
	return successors
}
