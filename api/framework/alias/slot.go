package alias

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io"
	"math/bits"
	"unsafe"

	"github.com/google/uuid"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// NewIDInSlot generates an ID that hashes to the subject's slot. The ID is the prefix followed by a version 4 UUID,
// whose last 48 bits are incremented until the slot matches. That takes 4,096 tries on average, sixteen at a time.
//
// The slot is not encoded in the UUID, because a client could choose an ID of the same form, and every lookup would
// then have to check two places.
func NewIDInSlot(random io.Reader, kind, prefix string, subject record.Subject) (Name, error) {
	seed, err := uuid.NewRandomFromReader(random)
	if err != nil {
		return Name{}, fmt.Errorf("alias: generate an ID: %w", err)
	}
	text := []byte(kind + "/" + prefix + seed.String())
	home, last := subject.Slot(), text[len(text)-12:]
	counter := binary.BigEndian.Uint64(seed[8:])
	const tries = 1 << 18 // all fail with probability e^-64
	for range tries / len(hexDigits) {
		passed := counter % 16
		for digits := lastDigits(text, home) >> passed << passed; digits != 0; digits &= digits - 1 {
			text[len(text)-1] = hexDigits[bits.TrailingZeros16(digits)]
			if record.Subject(unsafe.String(&text[0], len(text))).Slot() == home {
				return Name{Kind: kind, ID: string(text[len(kind)+1:])}, nil
			}
		}
		counter += 16 - passed
		binary.BigEndian.PutUint64(seed[8:], counter)
		hex.Encode(last, seed[10:])
	}
	return Name{}, fmt.Errorf("alias: no ID hashed to the subject's slot in %d tries", tries)
}

// Add creates an alias in the transaction that creates its record. n must be [Name.InSlotOf] with the subject. The
// alias has the zero Attempt. Add returns ErrContended if the ID already has an alias.
func Add(tx *txn.Tx, n Name, subject record.Subject) error {
	return AddAttempt(tx, n, subject, Attempt{})
}

// AddAttempt is like Add for a kind of ID that clients can choose. Its aliases need an attempt other than the zero one,
// which a [Placement] takes over without looking for the record.
func AddAttempt(tx *txn.Tx, n Name, subject record.Subject, attempt Attempt) error {
	if tx.Version(n.key()) != 0 {
		return ErrContended
	}
	tx.Put(Alias{Attempt: attempt, Person: subject}.write(n))
	return nil
}
