package trust

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/big"
	"time"
)

// Mark is the position of a list in its series.
type Mark struct {
	// Number is 0 for a list without one.
	Number *big.Int  `json:"number"`
	Issued time.Time `json:"issued"`
}

func (m Mark) compare(other Mark) int {
	zero := new(big.Int)
	return cmp.Or(cmp.Or(m.Number, zero).Cmp(cmp.Or(other.Number, zero)), m.Issued.Compare(other.Issued))
}

func (m Mark) edition() Edition {
	e := Edition{Issued: m.Issued.Unix(), Number: math.MaxUint64}
	if m.Number.IsUint64() {
		e.Number = m.Number.Uint64()
	}
	return e
}

// String returns the number and the time.
func (m Mark) String() string {
	return fmt.Sprintf("number %d of %s", m.Number, m.Issued.UTC().Format(time.RFC3339))
}

// History holds the newest mark of each series that a CRL file has had, by digests of the CA's key and of the scope.
// It can be encoded as JSON. The zero value is empty.
type History map[string]map[string]Mark

// Check returns an error if a store would undo revocations that the history has seen: a series has gone back to an
// older list, or the file has no list any more. A CA's lists may go with the CA.
//
// If keepsSeries is set, each series must also stay, unless a list without a scope replaces it. Connections need that,
// because they accept a certificate that no list covers.
func (h History) Check(s *Store, keepsSeries bool) error {
	for _, ca := range s.cas {
		by := s.signerOf(ca)
		seen := maps.Clone(h[by.id.hex()])
		if len(seen) > 0 && len(s.terms) == 0 {
			return errors.New("the file is missing, although its CA is still trusted")
		}
		for _, lists := range by.series {
			scope := lists.id.Scope.hex()
			if last, found := seen[scope]; found && lists.newest.compare(last) < 0 {
				return fmt.Errorf("the CRL of %s has %s, but this node has had %s", quote(ca.Subject.String()), lists.newest, last)
			}
			delete(seen, scope)
		}
		whole := by.series[""]
		for _, last := range seen {
			isReplaced := whole != nil && !whole.newest.Issued.Before(last.Issued)
			if keepsSeries && !isReplaced {
				return fmt.Errorf("a CRL of %s is missing, although that CA is still trusted", quote(ca.Subject.String()))
			}
		}
	}
	return nil
}

// With returns the history after a store that has passed Check. It does not modify h.
func (h History) With(s *Store) History {
	next := History{}
	maps.Copy(next, h)
	for _, ca := range s.cas {
		by := s.signerOf(ca)
		marks := map[string]Mark{}
		maps.Copy(marks, h[by.id.hex()])
		for _, lists := range by.series {
			marks[lists.id.Scope.hex()] = lists.newest
		}
		if len(marks) > 0 {
			next[by.id.hex()] = marks
		}
	}
	return next
}

func (d Digest) hex() string { return fmt.Sprintf("%x", d[:]) }
