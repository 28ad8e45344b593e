package mailboxes

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// A used nonce is stored for as long as its Authorization header could be replayed. The keys start with the hour, so
// expired nonces are at the start of a scan.

// nonceLanes is the number of subjects for one mailbox's nonces. Transactions on a single subject would be serialised.
const nonceLanes = 16

// nonceHours is the number of hours to check. A timestamp is valid for four hours, which can span five clock hours.
const nonceHours = 5

// The interval and batch size of a lane's cleanup timer.
const (
	sweepEvery = time.Hour
	sweepBatch = 1000
)

func (a Authorization) hash() [sha256.Size]byte {
	return sha256.Sum256([]byte(a.Mailbox + ":" + a.Nonce + ":" + a.Count))
}

// NonceSubject returns the subject of the nonce's lane.
func (a Authorization) NonceSubject() record.Subject {
	sum := a.hash()
	return record.Subject(fmt.Sprintf(record.NoncesPrefix+"%s/%x", a.Mailbox, sum[0]%nonceLanes))
}

func (a Authorization) nonceKey(hour int64) record.Key {
	sum := a.hash()
	rest := binary.BigEndian.AppendUint64(nil, uint64(max(hour, 1)))
	return record.Key{Subject: a.NonceSubject(), Table: record.MailboxNonces, Rest: string(append(rest, sum[:16]...))}
}

func hourOf(t time.Time) int64 { return t.Unix() / int64(time.Hour/time.Second) }

// NonceUse is a random value that identifies the request that uses a nonce.
type NonceUse [16]byte

// UseNonce records a nonce, and rejects one that another request has used. It is idempotent for the same use, so it can
// be retried after an unknown outcome.
func UseNonce(tx *txn.Tx, a Authorization, use NonceUse, now time.Time) error {
	for back := range int64(nonceHours) {
		key := a.nonceKey(hourOf(now) - back)
		used, found, err := tx.Get(key)
		switch {
		case err != nil:
			return err
		case found && bytes.Equal(used.Body, use[:]):
			return nil
		case found:
			return Forbidden()
		}
	}
	tx.Put(record.Write{Key: a.nonceKey(hourOf(now)), Body: use[:]})
	sweeper := record.Key{Subject: a.NonceSubject(), Table: record.MailboxNonces}
	if tx.Version(sweeper) == 0 {
		tx.Put(sweep(sweeper, now))
	}
	return nil
}

func sweep(sweeper record.Key, now time.Time) record.Write {
	return record.Write{Key: sweeper, Postings: []record.Posting{record.Due(now.Add(sweepEvery))}}
}

// NonceDue is the timer that deletes a lane's expired nonces. It stops when the lane is empty.
//
// Harmless: a nonce that the scan misses only stays until the lane's next sweep.
func NonceDue(tx *txn.Tx, sweeper record.Key, now time.Time) error {
	oldest := string(binary.BigEndian.AppendUint64(nil, uint64(max(hourOf(now)-nonceHours+1, 1))))
	left := false
	for nonce, err := range tx.Scan(sweeper.Subject, sweeper.Table) {
		switch {
		case err != nil:
			return err
		case nonce.Key.Rest == "":
			continue
		case nonce.Key.Rest < oldest && len(tx.Pending().Writes) < sweepBatch:
			tx.Delete(nonce.Key)
			continue
		}
		left = true
		break
	}
	if left {
		again := sweep(sweeper, now)
		if len(tx.Pending().Writes) == sweepBatch {
			again.Postings = []record.Posting{record.Due(now.Add(minTimerDelay))} // there are more
		}
		tx.Put(again)
	} else {
		tx.Delete(sweeper)
	}
	return nil
}
