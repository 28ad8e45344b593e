package revoked

import (
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/storage/record"
)

// subject is the subject of all records. Their Rest is a prefix, followed by a bucket's number or a certificate's hash.
const (
	subject      = record.Subject(record.ControlPrefix + "revocations")
	bucketPrefix = "cards/"
	caPrefix     = "ca/"
)

func bucketRest(number byte) string { return bucketPrefix + strconv.Itoa(int(number)) }

// Register holds all that one node knows about revocations, from its own files and from the control group. It is safe
// for concurrent use.
type Register struct {
	buckets [256]atomic.Pointer[bucket]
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
}

// NewRegister returns an empty register.
func NewRegister() *Register {
	return &Register{added: make(chan struct{}, 1), cas: map[string]*x509.Certificate{}, unstored: map[string]bool{}}
}

// Since returns the time from which the signatures of the named certificate are invalid, or the zero time.
func (r *Register) Since(name string) time.Time {
	of := idOf(name)
	return r.bucket(of[0]).since(of)
}

func (r *Register) bucket(number byte) bucket {
	if b := r.buckets[number].Load(); b != nil {
		return *b
	}
	return nil
}

// CAs returns every CA that a node has trusted.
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

// Add adds the content of a node's files: the CAs, and the time of each final revocation by its certificate's name. A
// name must identify the issuer as well as the serial number.
func (r *Register) Add(cas []*x509.Certificate, revocations map[string]time.Time, now time.Time) {
	type revocation struct {
		id
		since time.Time
	}
	sorted := make([]revocation, 0, len(revocations))
	for name, since := range revocations {
		sorted = append(sorted, revocation{idOf(name), since})
	}
	slices.SortFunc(sorted, func(a, b revocation) int { return bytes.Compare(a.id[:], b.id[:]) })
	var read [256]bucket
	for _, one := range sorted {
		read[one.id[0]] = appendEntry(read[one.id[0]], one.id, one.since, now.UTC().Year())
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	for number, b := range read {
		if r.replace(byte(number), merge(r.bucket(byte(number)), b)) {
			r.unstored[bucketRest(byte(number))] = true
		}
	}
	for _, ca := range cas {
		rest := fmt.Sprintf("%s%x", caPrefix, sha256.Sum256(ca.Raw))
		if r.cas[rest] == nil {
			r.cas[rest], r.unstored[rest] = ca, true
			r.version.Add(1)
		}
	}
	select {
	case r.added <- struct{}{}:
	default:
	}
}

// replace replaces a bucket, and reports whether that changed it. r.mu must be held.
func (r *Register) replace(number byte, b bucket) bool {
	if bytes.Equal(b, r.bucket(number)) {
		return false
	}
	r.buckets[number].Store(&b)
	r.version.Add(1)
	return true
}

// Reset implements cluster.TableCache. It forgets nothing.
func (r *Register) Reset() {}

// Put implements cluster.TableCache. It merges a stored record into the register.
func (r *Register) Put(key record.Key, body []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	rest := strings.Clone(key.Rest)
	if number, isBucket := bucketNumber(rest); isBucket {
		r.replace(number, merge(r.bucket(number), body))
		if bytes.Equal(r.bucket(number), body) {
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

func bucketNumber(rest string) (number byte, isBucket bool) {
	digits, isBucket := strings.CutPrefix(rest, bucketPrefix)
	n, err := strconv.ParseUint(digits, 10, 8)
	return byte(n), isBucket && err == nil
}
