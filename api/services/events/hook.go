package events

import (
	"cmp"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"strconv"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/consensus/pacing"
	"vertebra/storage/record"
)

// Webhooks deliver signals to a URL, signed as https://www.standardwebhooks.com specifies. They are not part of the
// national API, and only operators can create them. Each has an ordered queue, with one request in flight at a time.

const (
	// hookMinBackoff and hookMaxBackoff bound the backoff after a failure. A signal is dead-lettered after hookMaxAge, in
	// batches of deadLetterBatchBytes. A gap of hookPause between attempts means that delivery itself was stopped. hookCount
	// and hookBytes limit the signals sent before progress is stored.
	hookMinBackoff       = time.Second
	hookMaxBackoff       = time.Hour
	hookMaxAge           = 3 * 24 * time.Hour
	hookPause            = 2 * hookMaxBackoff
	deadLetterBatchBytes = 256 << 10
	hookCount            = 64
	hookBytes            = 256 << 10
	// The length of a signing key, and the prefix of its text form.
	secretBytes  = 24
	secretPrefix = "whsec_"
)

// NewSecret generates a signing key and its text form.
func NewSecret() (key []byte, written string) {
	key = make([]byte, secretBytes)
	_, _ = rand.Read(key) // never fails
	return key, secretPrefix + base64.StdEncoding.EncodeToString(key)
}

// hookOwner is the owner of all webhooks.
const hookOwner = "operator"

// ListHooks returns up to PageSize webhooks after an ID, in order.
func ListHooks(r record.Reader, behind string) ([]Subscription, error) {
	page, _, err := ownedBy(r, Hooks, hookOwner, behind)
	return page, err
}

// NewHook creates a webhook.
func NewHook(tx *txn.Tx, id, criteria, url string, secret []byte, now time.Time) error {
	filter, ok := ParseFilter(criteria)
	if !ok {
		return fmt.Errorf("%w: criteria", ErrBadHook)
	}
	if err := checkSignal(tx.Untracked(), filter.Type); err != nil {
		return err
	}
	create(tx, Subscription{ID: id, Service: Hooks, Owner: hookOwner, Created: microseconds(now), Criteria: criteria,
		Endpoint: url, Payload: payloadEvent, Secret: secret}, "")
	return startTestSignals(tx, filter, now)
}

// ErrBadHook means that a webhook is invalid or does not exist.
var ErrBadHook = errors.New("events: bad webhook")

// DeleteHook deletes a webhook.
func DeleteHook(tx *txn.Tx, id string) error {
	h, found, err := findHook(tx, id)
	if err != nil {
		return err
	}
	if !found {
		return fmt.Errorf("%w: no such webhook", ErrBadHook)
	}
	remove(tx, h)
	return nil
}

// FindHook reads a webhook in the control group.
func FindHook(r record.Reader, id string) (Subscription, bool, error) {
	h, found, err := findHook(r, id)
	return h.Subscription, found, err
}

// findHook is like find, for webhooks. It does not look up a patient's subscription, which is in another shard.
func findHook(r record.Reader, id string) (h storedSubscription, found bool, err error) {
	if IsExplicitID(id) {
		return storedSubscription{}, false, nil
	}
	h, found, err = find(r, id)
	return h, found && h.Service == Hooks, err
}

// SignHook returns the headers of a webhook request: the ID, the timestamp, and a signature of both and the body.
func SignHook(key []byte, id string, at time.Time, body []byte) map[string]string {
	stamp := strconv.FormatInt(at.Unix(), 10)
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(id + "." + stamp + "."))
	mac.Write(body)
	return map[string]string{
		"webhook-id": id, "webhook-timestamp": stamp,
		"webhook-signature": "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil)),
	}
}

// hookState is the delivery state of a webhook. Adding to a waiting queue does not modify it, so new signals neither
// conflict with a running attempt nor change the backoff. Times are in Unix microseconds.
type hookState struct {
	Hook string `json:"hook"`
	// Waiting reports that signals are queued and the task is scheduled.
	Waiting bool `json:"waiting,omitempty"`
	// Failures counts consecutive failures. Since is when the oldest signal was queued.
	Failures int   `json:"failures,omitempty"`
	Since    int64 `json:"since,omitempty"`
	// Failing is the time of the first of those failures, and Why the reason for the last.
	Failing int64  `json:"failing,omitempty"`
	Why     string `json:"why,omitempty"`
	// Over reports that more expired signals remain. They are removed before the next request, because signals could
	// otherwise expire faster than they are removed.
	Over bool `json:"over,omitempty"`
	// Tried is when progress was last stored, or the queue became non-empty. Resumed is when delivery resumed after a
	// pause; the age of earlier signals counts from then.
	Tried   int64 `json:"tried,omitempty"`
	Resumed int64 `json:"resumed,omitempty"`
}

var hookTable = txn.Table[hookState]{ID: record.Hooks}

func hookKey(subject record.Subject) record.Key {
	return record.Key{Subject: subject, Table: record.Hooks}
}

// QueueHook appends an encoded notification to its webhook's queue. One transaction may queue several for a webhook.
func QueueHook(tx *txn.Tx, n Notice, encoded []byte, now time.Time) error {
	key := hookKey(HookSubject(n.Hook))
	tx.Append(record.Key{Subject: key.Subject, Table: record.HookQueues}, encoded)
	if len(tx.Pending().Appends) > 1 {
		return nil
	}
	s, _, err := hookTable.Get(tx, key)
	if err != nil {
		return err
	}
	if s.Waiting {
		return nil
	}
	s.Hook, s.Waiting, s.Failures, s.Since, s.Tried = n.Hook, true, 0, microseconds(now), microseconds(now)
	hookTable.Put(tx, key, s, record.Due(now))
	return nil
}

// hookBackoff returns the backoff after a number of failures.
func hookBackoff(failures int) time.Duration {
	return pacing.Backoff(hookMinBackoff, hookMaxBackoff, failures-1)
}

// NextHookBatch returns the next batch to send, in which a corrupt entry is a zero Notice. The batch is empty while
// expired signals are being removed.
func NextHookBatch(r record.Reader, key record.Key) (first []Notice, err error) {
	s, _, err := hookTable.Get(r, key)
	if err != nil || s.Over {
		return nil, err
	}
	size := 0
	for rec, err := range r.Scan(key.Subject, record.HookQueues) {
		if err != nil {
			return nil, err
		}
		if size += len(rec.Body); len(first) == hookCount || len(first) > 0 && size > hookBytes {
			break
		}
		n, unreadable := DecodeNotice(rec.Body)
		if unreadable != nil {
			n = Notice{}
		}
		first = append(first, n)
	}
	return first, nil
}

// HookBacklog returns a queue's webhook, and the time of its oldest signal, which is zero for an idle queue.
func HookBacklog(r record.Reader, key record.Key) (hook string, since time.Time, err error) {
	s, _, err := hookTable.Get(r, key)
	if err != nil || !s.Waiting {
		return s.Hook, time.Time{}, err
	}
	return s.Hook, time.UnixMicro(s.Since), nil
}

// HookFailure returns when a webhook started failing, and the last reason. The time is zero if no failure is recorded.
func HookFailure(r record.Reader, id string) (since time.Time, why string, err error) {
	s, _, err := hookTable.Get(r, hookKey(HookSubject(id)))
	if err != nil || s.Failing == 0 {
		return time.Time{}, "", err
	}
	return time.UnixMicro(s.Failing), s.Why, nil
}

// SendResult is the result of sending a batch.
type SendResult struct {
	// Accepted counts the accepted signals. Failed reports that the next one failed.
	Accepted int
	Failed   bool
	// If set, Reason is the failure reason to store.
	Reason string
	// Delay is the delay before the next batch for a slow endpoint.
	Delay time.Duration
}

// RecordHookResult stores the result of a batch. It removes the accepted signals, dead-letters the expired ones, and schedules
// the next attempt.
func RecordHookResult(tx *txn.Tx, key record.Key, sent SendResult, now time.Time) error {
	s, _, err := hookTable.Get(tx, key)
	if err != nil {
		return err
	}
	if !s.Over { // otherwise nothing was sent
		if sent.Accepted > 0 || !sent.Failed {
			s.Failures, s.Failing, s.Why = 0, 0, ""
		}
		if sent.Failed {
			s.Failures++
		}
		if sent.Reason != "" {
			s.Failing, s.Why = cmp.Or(s.Failing, now.UnixMicro()), sent.Reason
		}
	}
	if now.UnixMicro()-s.Tried > hookPause.Microseconds() {
		s.Resumed = now.UnixMicro()
	}
	s.Waiting, s.Over, s.Tried = false, false, now.UnixMicro()
	size, removed := 0, 0
	for rec, err := range tx.Untracked().Scan(key.Subject, record.HookQueues) {
		if err != nil {
			return err
		}
		if removed >= sent.Accepted {
			size += len(rec.Body)
			s.Over = now.UnixMicro()-max(rec.Time, s.Resumed) > hookMaxAge.Microseconds()
			if !s.Over || size > deadLetterBatchBytes {
				s.Waiting, s.Since = true, rec.Time
				break
			}
			tx.Emit(deadLetterEvents(key.Subject, rec.Body, "the webhook did not accept it within three days")...)
		}
		tx.BlindDelete(rec.Key)
		removed++
	}
	s.Over = s.Over && s.Waiting
	due := now
	if !s.Over {
		due = now.Add(sent.Delay)
		if s.Failures > 0 {
			due = now.Add(max(hookBackoff(s.Failures), sent.Delay))
		}
	}
	// Later pass: a newly emptied queue is checked again, because a concurrent QueueHook saw Waiting and set no timer.
	if !s.Waiting && removed == 0 {
		hookTable.Put(tx, key, s)
	} else {
		hookTable.Put(tx, key, s, record.Due(due))
	}
	return nil
}

// DeadLetterEvent is the type of the event that dead-letters a notification that failed after it left the outbox.
const DeadLetterEvent = "given-up"

// deadLetterEvents returns the dead-letter event for a notification, or nothing if it is corrupt.
func deadLetterEvents(to record.Subject, encoded []byte, reason string) []record.Event {
	n, err := DecodeNotice(encoded)
	if err != nil {
		return nil
	}
	n.FailureReason = reason
	if encoded, err = n.Encode(); err != nil {
		return nil
	}
	return []record.Event{{Type: DeadLetterEvent, Subject: to, Body: encoded}}
}

// A transfer copies a message that is too large for the outbox into a mailbox. Its record is in the mailbox's shard,
// and refers to parts in the patient's shard.

// transferPrefix starts the keys of transfers in record.Hooks.
const transferPrefix = "transfer/"

// IsTransfer reports whether a key in record.Hooks belongs to a transfer and not to a webhook.
func IsTransfer(key record.Key) bool { return len(key.Rest) > len(transferPrefix) }

// transferKey returns the key of a notification's transfer. Each ordering group has one transfer at a time.
func transferKey(to record.Subject, n Notice) record.Key {
	return record.Key{Subject: to, Table: record.Hooks, Rest: transferPrefix + cmp.Or(n.OrderingGroup, n.ID)}
}

// Overtakes reports whether a notification must wait for a transfer in its ordering group.
func Overtakes(r record.Reader, to record.Subject, n Notice) (bool, error) {
	if n.OrderingGroup == "" {
		return false, nil
	}
	_, found, err := r.Get(transferKey(to, n))
	return found, err
}

// BeginTransfer schedules a transfer in a mailbox's shard.
func BeginTransfer(tx *txn.Tx, to record.Subject, n Notice, now time.Time) error {
	encoded, err := n.Encode()
	if err != nil {
		return err
	}
	key := transferKey(to, n)
	// Successive transfers share a key. Their versions must differ, or a late completion could delete the next one.
	version := max(tx.Version(key)+1, uint64(now.UnixMicro()))
	tx.Put(record.Write{Key: key, Version: version, Body: encoded, Postings: []record.Posting{record.Due(now)}})
	return nil
}

// Transfer reads the notification that [BeginTransfer] stored under key for delivery to a mailbox.
func Transfer(r record.Reader, key record.Key) (Notice, error) {
	rec, _, err := r.Get(key)
	if err != nil {
		return Notice{}, err
	}
	return DecodeNotice(rec.Body)
}

// EndTransfer deletes a transfer. If lost is set, its parts have expired and it becomes a dead letter.
func EndTransfer(tx *txn.Tx, key record.Key, lost bool) error {
	tx.BlindDelete(key)
	if !lost {
		return nil
	}
	rec, _, err := tx.Get(key)
	tx.Emit(deadLetterEvents(key.Subject, rec.Body, "the message expired after thirty days")...)
	return err
}
