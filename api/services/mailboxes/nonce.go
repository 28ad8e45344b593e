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

// A used nonce is remembered for as long as its Authorization could be sent again: an
// hour's nonces stand together in front of the next hour's, so that the oldest are found
// without a look at the others. Nonces do not wait for the mailbox's subject: they have
// subjects of their own, several for each mailbox.

// nonceLanes is how many subjects the nonces of one mailbox are spread over: decisions on
// one subject are taken one after the other.
const nonceLanes = 16

// nonceHours is for how many hours back a nonce is looked for: a time may be two hours
// ahead when it is used first and two hours old when it is used last.
const nonceHours = 5

// The sweeper of a lane comes once an hour and takes so many at a time.
const (
	sweepEvery  = time.Hour
	sweptAtOnce = 1000
)

// hash stands for the nonce and its count.
func (a Authorization) hash() [sha256.Size]byte {
	return sha256.Sum256([]byte(a.Mailbox + ":" + a.Nonce + ":" + a.Count))
}

// NonceSubject is whom the use of the nonce is about.
func (a Authorization) NonceSubject() record.Subject {
	sum := a.hash()
	return record.Subject(fmt.Sprintf("mailbox-nonces/%s/%x", a.Mailbox, sum[0]%nonceLanes))
}

func (a Authorization) nonceKey(hour int64) record.Key {
	sum := a.hash()
	rest := binary.BigEndian.AppendUint64(nil, uint64(max(hour, 1)))
	return record.Key{Subject: a.NonceSubject(), Table: record.MailboxNonces, Rest: string(append(rest, sum[:16]...))}
}

func hourOf(t time.Time) int64 { return t.Unix() / int64(time.Hour/time.Second) }

// NonceUse tells the request that uses a nonce from every other; it is random.
type NonceUse [16]byte

// UseNonce notes that the nonce is used, and refuses one that another request used. The
// mutation is empty when this one did: its outcome was lost, and it is decided again.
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

// NonceDue is the timer of table MailboxNonces: it deletes nonces that nobody can use
// again, and ends when a lane is empty.
func NonceDue(tx *txn.Tx, sweeper record.Key, now time.Time) error {
	oldest := string(binary.BigEndian.AppendUint64(nil, uint64(max(hourOf(now)-nonceHours+1, 1))))
	left := false
	for nonce, err := range tx.Scan(sweeper.Subject, sweeper.Table) {
		switch {
		case err != nil:
			return err
		case nonce.Key.Rest == "":
			continue
		case nonce.Key.Rest < oldest && len(tx.Pending().Writes) < sweptAtOnce:
			tx.Delete(nonce.Key)
			continue
		}
		left = true
		break
	}
	if left {
		again := sweep(sweeper, now)
		if len(tx.Pending().Writes) == sweptAtOnce {
			again.Postings = []record.Posting{record.Due(now.Add(atOnce))} // there are more
		}
		tx.Put(again)
	} else {
		tx.Delete(sweeper)
	}
	return nil
}
