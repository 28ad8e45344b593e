package revoked

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/api/framework/trust"
	"vertebra/storage/record"
)

// subject is the subject of all records. Their Rest is a prefix, followed by a bucket's number or a certificate's hash.
const (
	subject  = record.Subject(record.ControlPrefix + "revocations")
	caPrefix = "ca/"
)

// Register holds all that one node knows about revocations, from its own files and from the control group. It is safe
// for concurrent use.
type Register struct {
	buckets [kinds][256]atomic.Pointer[bucket]
	// version counts the changes of buckets and cas.
	version atomic.Uint64
	// added wakes [Register.Run].
	added chan struct{}

	// mu guards the fields below, and the writes to buckets.
	mu sync.Mutex
	// cas holds the CAs by the Rest of their records.
	cas map[string]*x509.Certificate
	// unstored holds the Rest of each record that may lack something that the register has.
	unstored map[string]bool
	// files is the node's current files, or nil, and listed holds their suspensions.
	files  *trust.Store
	listed [256]bucket
}

// NewRegister returns an empty register.
func NewRegister() *Register {
	return &Register{added: make(chan struct{}, 1), cas: map[string]*x509.Certificate{}, unstored: map[string]bool{}}
}

// find returns the value of one kind about the named certificate, or nil.
func (r *Register) find(kind int, name string) []byte {
	of := idOf(name)
	return layouts[kind].find(r.bucket(place{kind, of[0]}), of)
}

func (r *Register) bucket(p place) bucket {
	if b := r.buckets[p.kind][p.number].Load(); b != nil {
		return *b
	}
	return nil
}

// CAs implements trust.Memory.
func (r *Register) CAs() []*x509.Certificate {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Collect(maps.Values(r.cas))
}

// Version returns a number that changes whenever the register does.
func (r *Register) Version() uint64 { return r.version.Load() }

// Unstored returns the number of records that the register has yet to write to the control group.
func (r *Register) Unstored() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.unstored)
}

// Add adds a new version of the node's files. It returns them without the final revocations, which the register keeps
// in a fraction of the memory.
func (r *Register) Add(files *trust.Store, now time.Time) *trust.Store {
	r.addRevocations(files.Revocations(), now)
	files = files.WithoutRevocations()
	r.followFiles(files)
	r.addCAs(files.CAs())
	select {
	case r.added <- struct{}{}:
	default:
	}
	return files
}

func (r *Register) addCAs(cas []*x509.Certificate) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, ca := range cas {
		rest := fmt.Sprintf("%s%x", caPrefix, sha256.Sum256(ca.Raw))
		if r.cas[rest] == nil {
			r.cas[rest], r.unstored[rest] = ca, true
			r.version.Add(1)
		}
	}
}

// replace replaces a bucket, and reports whether that changed it. r.mu must be held.
func (r *Register) replace(p place, b bucket) bool {
	if bytes.Equal(b, r.bucket(p)) {
		return false
	}
	r.buckets[p.kind][p.number].Store(&b)
	r.version.Add(1)
	return true
}

// change is like replace, for a change that the control group does not have.
func (r *Register) change(p place, b bucket) {
	if r.replace(p, b) {
		r.unstored[p.rest()] = true
	}
}

// Reset implements jobapi.TableCache. It forgets nothing.
func (r *Register) Reset() {}

// Put implements jobapi.TableCache. It merges a stored record into the register.
func (r *Register) Put(key record.Key, body []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	rest := strings.Clone(key.Rest)
	if p, isBucket := placeOf(rest); isBucket {
		// This node may have the list that lifts a suspension which another node has stored.
		r.replace(p, r.followed(p, p.layout().merge(r.bucket(p), body)))
		if bytes.Equal(r.bucket(p), body) {
			delete(r.unstored, rest)
		} else {
			r.unstored[rest] = true
		}
		return
	}
	ca, err := x509.ParseCertificate(bytes.Clone(body))
	if err != nil {
		return // a record of a later release
	}
	delete(r.unstored, rest)
	if r.cas[rest] == nil {
		r.cas[rest] = ca
		r.version.Add(1)
	}
}
