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
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// ClaimDuration is how long a claim prevents other requests from creating the same patient.
const ClaimDuration = 60 * time.Second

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

// ClaimSubject returns the subject of the patient's claim. It hashes the family name, gender, birth date and postcode, so that
// concurrent requests for one patient conflict in one shard.
func (n NewPatient) ClaimSubject() record.Subject {
	h := sha256.New()
	for _, part := range []string{n.family, n.gender, n.birth, n.postcode} {
		io.WriteString(h, part)
		h.Write([]byte{0})
	}
	return record.Subject("claim/" + hex.EncodeToString(h.Sum(nil)[:16]))
}

// TakeClaim acquires the claim on a new patient's identity and reserves number. A retry renews its own claim and keeps
// the earlier number, unless that is in taken. Another request's claim causes a *ClaimHeldError, unless it was
// released, or has expired and its number is in taken.
//
// taken lists the numbers that Create has rejected or BlockNumber has blocked. See "Creating a patient" in DESIGN.md.
func TakeClaim(tx *txn.Tx, n NewPatient, number fhir.Number, request record.RequestID, now time.Time, taken ...fhir.Number) (Claim, error) {
	key := claims.Key(n.ClaimSubject(), "")
	old, version, err := claims.Get(tx, key)
	if err != nil {
		return Claim{}, err
	}
	next := Claim{Number: number, Request: request, Until: now.Add(ClaimDuration)}
	switch {
	case version == 0:
	case old.Request == request:
		if !slices.Contains(taken, old.Number) {
			next.Number, next.Repeated = old.Number, true
		}
	case old.Until.After(now):
		return Claim{}, &ClaimHeldError{Until: old.Until}
	case !old.Until.IsZero() && !slices.Contains(taken, old.Number):
		return Claim{}, &ClaimHeldError{Until: old.Until, Expired: old.Number}
	}
	claims.Put(tx, key, next)
	return next, nil
}

// Release ends a claim, unless another request has taken it over. The record remains, so that a retry finds the number
// that it used.
func Release(tx *txn.Tx, n NewPatient, c Claim) error {
	key := claims.Key(n.ClaimSubject(), "")
	held, version, err := claims.Get(tx, key)
	if err == nil && version != 0 && held.Request == c.Request {
		held.Until = time.Time{}
		claims.Put(tx, key, held)
	}
	return err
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
