package demographics

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/cespare/xxhash/v2"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/index"
	"vertebra/storage/record"
)

// ClaimDuration is how long other requests wait for a claim before they take it over. BlockNumber makes that safe at any
// time, so it only needs to exceed the duration of a create.
const ClaimDuration = 5 * time.Second

// ErrNumberTaken means that the allocated NHS number is in use or has been blocked. The caller must allocate another
// and take the claim again.
var ErrNumberTaken = errors.New("demographics: number is taken")

// ClaimHeldError means that another request is creating the same patient.
type ClaimHeldError struct {
	Until time.Time
	// Expired is the claim's NHS number if the claim has expired. Its creation may still be in flight, so call
	// BlockNumber and then pass the number to TakeClaim as taken.
	Expired fhir.Number
}

// Error implements error. The text contains no personal data.
func (*ClaimHeldError) Error() string {
	return "demographics: the identity is claimed by another request"
}

// Claim is a lease on an identity, held while its patient is created.
type Claim struct {
	// Number is the NHS number to assign. A retry gets the same one.
	Number fhir.Number
	// Request is the holder of the claim.
	Request record.RequestID
	// Until is when the claim expires. It is zero after a release.
	Until time.Time
	// Repeated means that this request held the claim before, and may already have created the patient.
	Repeated bool
}

// ClaimSubject returns the subject of the patient's claim. It hashes the gender and the birth date, which are the only
// details that all duplicates share exactly.
//
// Its records all hold a Claim. There is a lease for each of familyLeases groups of family names, one lease for births,
// and a reservation for each request, from which a retry learns its NHS number.
func (n NewPatient) ClaimSubject() record.Subject { return claimSubject(n.gender, n.birth) }

func claimSubject(parts ...string) record.Subject {
	h := sha256.New()
	for _, part := range parts {
		io.WriteString(h, part)
		h.Write([]byte{0})
	}
	return record.Subject("claim/" + hex.EncodeToString(h.Sum(nil)[:16]))
}

// familyLeases is how many patients of one gender and birth date can be created at once. All nodes must agree on it.
const familyLeases = 48

// leaseKeys returns the lease that the request takes, followed by those that must also be free. A birth also matches
// similar family names, so it excludes them all.
func (n NewPatient) leaseKeys() []record.Key {
	subject := n.ClaimSubject()
	births := claims.Key(subject, "births")
	family := func(i int) record.Key { return claims.Key(subject, "family/"+strconv.Itoa(i)) }
	if !n.newborn {
		hash := xxhash.Sum64String(withoutSpaces(index.Fold(n.family)))
		return []record.Key{family(int(hash % familyLeases)), births}
	}
	keys := []record.Key{births}
	for i := range familyLeases {
		keys = append(keys, family(i))
	}
	return keys
}

func (n NewPatient) reservationKey(request record.RequestID) record.Key {
	return claims.Key(n.ClaimSubject(), "request/"+hex.EncodeToString(request[:16]))
}

// TakeClaim acquires the claim on a new patient's identity and reserves number. A retry keeps its earlier number,
// unless that is in taken. Another request's claim causes a *ClaimHeldError, unless it was released, or has expired and
// its number is in taken.
//
// taken lists the numbers that Create has rejected or BlockNumber has blocked. See "Creating a patient" in DESIGN.md.
func TakeClaim(tx *txn.Tx, n NewPatient, number fhir.Number, request record.RequestID, now time.Time, taken ...fhir.Number) (Claim, error) {
	next := Claim{Number: number, Request: request, Until: now.Add(ClaimDuration)}
	reserved, version, err := claims.Get(tx, n.reservationKey(request))
	if err != nil {
		return Claim{}, err
	}
	if reserved.Number == erasedNumber {
		return Claim{}, issues.InvalidatedResource()
	}
	if version != 0 && !slices.Contains(taken, reserved.Number) {
		next.Number, next.Repeated = reserved.Number, true
	} else {
		claims.Put(tx, n.reservationKey(request), Claim{Number: number, Request: request})
	}
	return next, takeLease(tx, n.leaseKeys(), next, now, taken)
}

// takeLease stores the claim under the first key, provided that no creation under any of the keys can still commit.
func takeLease(tx *txn.Tx, keys []record.Key, next Claim, now time.Time, taken []fhir.Number) error {
	for i, key := range keys {
		old, _, err := claims.Get(tx, key)
		switch {
		case err != nil:
			return err
		case old.Until.IsZero(), old.Request == next.Request && old.Number == next.Number:
		case old.Request != next.Request && old.Until.After(now):
			return &ClaimHeldError{Until: old.Until}
		case !slices.Contains(taken, old.Number):
			return &ClaimHeldError{Until: old.Until, Expired: old.Number}
		case i > 0: // later requests need not block the number again
			old.Until = time.Time{}
			claims.Put(tx, key, old)
		}
	}
	claims.Put(tx, keys[0], next)
	return nil
}

// Release ends a claim, unless another request has taken it over. It keeps the record, so that its versions never repeat.
func Release(tx *txn.Tx, n NewPatient, c Claim) error {
	key := n.leaseKeys()[0]
	held, _, err := claims.Get(tx, key)
	if err == nil && held.Request == c.Request && held.Number == c.Number {
		held.Until = time.Time{}
		claims.Put(tx, key, held)
	}
	return err
}

// legacyClaimKey returns the only record that releases before 0.6 used, as both lease and reservation.
func (n NewPatient) legacyClaimKey() record.Key {
	return claims.Key(claimSubject(n.family, n.gender, n.birth, n.postcode), "")
}

// BlockNumber blocks the number of an expired claim, so that a Create still in flight fails. If the patient already
// exists it does nothing, and the duplicate search that follows finds them.
func BlockNumber(tx *txn.Tx, number fhir.Number) error {
	if tx.Version(people.Key(number)) == 0 && tx.Version(originKey(number)) == 0 {
		tx.Put(record.Write{Key: originKey(number)})
	}
	return nil
}

// originKey returns the key of a number's origin record. An empty body means that the number is blocked.
func originKey(number fhir.Number) record.Key {
	return record.Key{Subject: record.Subject(number), Table: record.Claims}
}

// origin identifies the request that created a patient and, for a birth, its notification. Unlike a request's outcome,
// which expires after a day, it is permanent, so a late retry never receives another patient's record.
type origin struct {
	request      record.RequestID
	notification string
}

func (o origin) encode() []byte { return append(o.request[:], o.notification...) }

func decodeOrigin(b []byte) (o origin, ok bool) {
	if len(b) < len(o.request) {
		return origin{}, false
	}
	o.notification = string(b[copy(o.request[:], b):])
	return o, true
}

var claims = txn.Table[Claim]{ID: record.Claims, Encode: encodeClaim, Decode: decodeClaim}

func encodeClaim(c Claim, w *record.Write) error {
	var until int64
	if !c.Until.IsZero() {
		until = c.Until.UnixMicro()
	}
	w.Body = append(binary.BigEndian.AppendUint64(c.Request[:], uint64(until)), c.Number...)
	return nil
}

// claimBytes is the length of a stored claim: the request ID, the expiry in microseconds and the NHS number.
const claimBytes = len(record.RequestID{}) + 8 + 10

func decodeClaim(rec record.Record) (Claim, error) {
	b := rec.Body
	var c Claim
	if len(b) != claimBytes {
		return c, txn.ErrCorrupt
	}
	rest := b[copy(c.Request[:], b):]
	if until := int64(binary.BigEndian.Uint64(rest)); until != 0 {
		c.Until = time.UnixMicro(until).UTC()
	}
	c.Number = fhir.Number(rest[8:])
	return c, nil
}

// NumberRange is an inclusive range of NHS numbers without their check digits.
type NumberRange struct{ First, Last uint32 }

// TestNumbers returns the range reserved nationally for testing, which starts with 999.
func TestNumbers() NumberRange { return NumberRange{First: 999_000_000, Last: 999_999_999} }

// ErrNoNumber is returned when a range has no NHS number.
var ErrNoNumber = errors.New("demographics: no NHS number in the range")

// Allocate returns a random NHS number in the range. Create detects a number that is already in use. Unlike sequential
// numbers, random ones need no coordination and do not reveal how many patients exist.
func Allocate(random io.Reader, from NumberRange) (fhir.Number, error) {
	var seed [32]byte
	if _, err := io.ReadFull(random, seed[:]); err != nil {
		return "", fmt.Errorf("demographics: allocate: %w", err)
	}
	if from.Last < from.First || from.Last > 999_999_999 {
		return "", ErrNoNumber
	}
	draw := rand.New(rand.NewChaCha8(seed))
	const tries = 100 // one draw in eleven has no valid check digit
	for range tries {
		nine := from.First + draw.Uint32N(from.Last-from.First+1)
		if n, ok := fhir.NumberFor(fmt.Sprintf("%09d", nine)); ok {
			return n, nil
		}
	}
	return "", ErrNoNumber
}
