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

// ClaimHold is how long a claim keeps others from creating the same person.
const ClaimHold = 60 * time.Second

// ErrNumberTaken is returned when the allocated number has a record or was refused:
// the caller allocates another and takes the claim again.
var ErrNumberTaken = errors.New("demographics: number is taken")

// ClaimHeldError is returned while another request creates the same person.
type ClaimHeldError struct {
	Until time.Time
	// Expired is the number of a claim whose time is over; "" of a live one. Its creation may still be
	// under way: refuse it (RefuseNumber), and take the claim with it among the numbers taken.
	Expired fhir.Number
}

// Error implements error. It names nobody.
func (*ClaimHeldError) Error() string {
	return "demographics: the identity is claimed by another request"
}

// Claim is a hold on an identity while its person is created.
type Claim struct {
	// Number is what the person gets. A request that comes again gets the same.
	Number fhir.Number
	// Request is whose claim it is.
	Request record.RequestID
	// Until is when others may take it over; zero when it was released.
	Until time.Time
	// Repeated: this request held the claim before, so that it may have created the person.
	Repeated bool
}

// Claim is the subject that stands for the newcomer's identity: a hash of family
// name, gender, birth date and postcode, so that two requests for one person meet
// in one shard and one queue.
func (n Newcomer) Claim() record.Subject {
	h := sha256.New()
	for _, part := range []string{n.family, n.gender, n.birth, n.postcode} {
		io.WriteString(h, part)
		h.Write([]byte{0})
	}
	return record.Subject("claim/" + hex.EncodeToString(h.Sum(nil)[:16]))
}

// TakeClaim takes the newcomer's claim for a request, holding number. The same
// request gets its own claim again, with the number that it had. Somebody else's gives
// *ClaimHeldError, unless it has expired and its number is among those taken.
//
// taken are the numbers that Create said are taken, and those refused: a claim does not
// get one of them again. The caller proposes the Decision, then searches, creates and
// releases: see DESIGN.md.
func TakeClaim(tx *txn.Tx, n Newcomer, number fhir.Number, request record.RequestID, now time.Time, taken ...fhir.Number) (Claim, error) {
	key := claims.Key(n.Claim(), "")
	old, version, err := claims.Get(tx, key)
	if err != nil {
		return Claim{}, err
	}
	next := Claim{Number: number, Request: request, Until: now.Add(ClaimHold)}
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

// Release ends the claim once the person is created, or is not to be. The record
// stays, expired, so that a repeated request is led to the number that it created.
// A claim that another took over meanwhile is left alone.
func Release(tx *txn.Tx, n Newcomer, c Claim) error {
	key := claims.Key(n.Claim(), "")
	held, version, err := claims.Get(tx, key)
	if err == nil && version != 0 && held.Request == c.Request {
		held.Until = time.Time{}
		claims.Put(tx, key, held)
	}
	return err
}

// RefuseNumber forbids the creation of a person under the number of a claim that is to be
// taken over: Create is conditional on there being no refusal. Where the person
// was created already it changes nothing, and the search that follows finds the person.
func RefuseNumber(tx *txn.Tx, number fhir.Number) error {
	if tx.Version(people.Key(number)) == 0 && tx.Version(originKey(number)) == 0 {
		tx.Put(record.Write{Key: originKey(number)})
	}
	return nil
}

// originKey names the record beside a Patient that says which request created it
// (origin), or, without a body, that none may.
func originKey(number fhir.Number) record.Key {
	return record.Key{Subject: record.Subject(number), Table: record.Claims}
}

// origin is the request that created a person, with the notification's id of a birth.
// The outcome of the request is kept for a day; this tells for good that a number
// is its own, so that nobody is ever answered with another's record.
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

// claimBytes is the length of a stored claim: request, end in microseconds, number.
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

// NumberRange is a range of NHS numbers by their nine leading digits, both ends
// included.
type NumberRange struct{ First, Last uint32 }

// TestNumbers is the range that the national services keep for tests: 999.
func TestNumbers() NumberRange { return NumberRange{First: 999_000_000, Last: 999_999_999} }

// ErrNoNumber is returned when a range has no NHS number.
var ErrNoNumber = errors.New("demographics: no NHS number in the range")

// Allocate draws an NHS number of the range. It may be taken: CreatePerson says so.
// Drawn numbers, unlike counted ones, need no agreement and tell nobody how many
// people were created. One in eleven draws has no check digit and is drawn again.
func Allocate(random io.Reader, from NumberRange) (fhir.Number, error) {
	var seed [32]byte
	if _, err := io.ReadFull(random, seed[:]); err != nil {
		return "", fmt.Errorf("demographics: allocate: %w", err)
	}
	if from.Last < from.First || from.Last > 999_999_999 {
		return "", ErrNoNumber
	}
	draw := rand.New(rand.NewChaCha8(seed))
	const tries = 100 // all fail once in 11^100 for a wide range
	for range tries {
		nine := from.First + draw.Uint32N(from.Last-from.First+1)
		if n, ok := fhir.NumberFor(fmt.Sprintf("%09d", nine)); ok {
			return n, nil
		}
	}
	return "", ErrNoNumber
}
