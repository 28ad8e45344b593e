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
	// After probeFailures failures of a signal that has waited for probeAge, a later one is tried as well.
	probeFailures = 5
	probeAge      = 30 * time.Minute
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

// HookSettings describes a webhook.
type HookSettings struct {
	Criteria, URL string
	Secret        []byte
	// If set, Application is the owner of the list that the criteria name. Signals about pointers need its grant for
	// Organisation.
	Application, Organisation string
}

// checkHook rejects a webhook that lacks the application or the grant that its criteria need.
func checkHook(r record.Reader, s Subscription, f Filter) error {
	switch {
	case f.Type == PointerSignal && (s.Application == "" || s.Organisation == ""):
		return NewSignalError(400, PointerSignal+" needs the application and the organisation whose grant applies")
	case f.list() != "" && s.Application == "":
		return NewSignalError(400, "a condition on list needs the application to which the list belongs")
	}
	return checkPointerSubscription(r, s, f)
}

// NewHook creates a webhook.
func NewHook(tx *txn.Tx, id string, with HookSettings, now time.Time) error {
	filter, err := ParseFilter(with.Criteria)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrBadHook, err)
	}
	if err := checkSignal(tx.Untracked(), filter.Type); err != nil {
		return err
	}
	s := Subscription{
		ID: id, Service: Hooks, Owner: hookOwner, Created: microseconds(now), Criteria: with.Criteria, Endpoint: with.URL,
		Payload: payloadEvent, Secret: with.Secret, Application: with.Application, Organisation: with.Organisation,
	}
	if err := checkHook(tx.Untracked(), s, filter); err != nil {
		return err
	}
	create(tx, s, "")
	return startTestSignals(tx, filter, now)
}

// ReplaceHook gives a webhook a new secret, and the other settings that are not empty. Its queue stays.
func ReplaceHook(tx *txn.Tx, id string, with HookSettings, now time.Time) error {
	h, found, err := findHook(tx, id)
	if err != nil {
		return err
	}
	if !found {
		return fmt.Errorf("%w: no such webhook", ErrBadHook)
	}
	before, _ := ParseFilter(h.Criteria)
	h.Criteria, h.Endpoint, h.Secret = cmp.Or(with.Criteria, h.Criteria), cmp.Or(with.URL, h.Endpoint), with.Secret
	h.Application, h.Organisation = cmp.Or(with.Application, h.Application), cmp.Or(with.Organisation, h.Organisation)
	filter, err := ParseFilter(h.Criteria)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrBadHook, err)
	}
	if filter.Type != before.Type {
		if err := checkSignal(tx.Untracked(), filter.Type); err != nil {
			return err
		}
	}
	if err := checkHook(tx.Untracked(), h.Subscription, filter); err != nil {
		return err
	}
	subscriptionTable.Put(tx, h.key, h.Subscription)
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
	// Overtaken reports that the receiver accepted a later signal just after it refused the first.
	Overtaken bool `json:"overtaken,omitempty"`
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
// expired signals are being removed. It is also empty until the queue is marked as waiting, because a new signal would
// reschedule the task, which discards the result of the attempt.
func NextHookBatch(r record.Reader, key record.Key) (first []Notice, err error) {
	s, _, err := hookTable.Get(r, key)
	if err != nil {
		return nil, err
	}
	if s.Over || !s.Waiting {
		return nil, nil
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

// HookStatus describes a webhook's queue.
type HookStatus struct {
	Hook string
	// Oldest is when the first signal was queued, or zero for an idle queue.
	Oldest time.Time
	// Failing is when requests began to fail, and Reason why the last one did. Both stay until a request succeeds.
	Failing time.Time
	Reason  string
	// Failures counts the consecutive failures of the first signal.
	Failures  int
	overtaken bool
}

// ShouldProbe reports whether the first signal has failed for so long that a later one should be tried as well.
func (s HookStatus) ShouldProbe(now time.Time) bool {
	return !s.overtaken && s.Failures >= probeFailures && now.Sub(s.Oldest) >= probeAge
}

// ReadHookStatus reads the status of the queue under a HookSubject.
func ReadHookStatus(r record.Reader, queue record.Subject) (HookStatus, error) {
	s, _, err := hookTable.Get(r, hookKey(queue))
	status := HookStatus{Hook: s.Hook, Reason: s.Why, Failures: s.Failures, overtaken: s.Overtaken}
	if s.Waiting {
		status.Oldest = time.UnixMicro(s.Since)
	}
	if s.Failing != 0 {
		status.Failing = time.UnixMicro(s.Failing)
	}
	return status, err
}

// ScheduleHook forgets the backoff of the queue under the transaction's subject, and sets its next attempt. The result
// of an attempt in progress is discarded, so its signals are sent again.
func ScheduleHook(tx *txn.Tx, at time.Time) error {
	key := hookKey(tx.Subject())
	s, _, err := hookTable.Get(tx, key)
	s.Failures, s.Overtaken = 0, false
	hookTable.Put(tx, key, s, record.Due(at))
	return err
}

// SendResult is the result of sending a batch.
type SendResult struct {
	// Accepted counts the first signals that are finished, of which Withheld needed no request. Failed reports that the
	// next one failed.
	Accepted, Withheld int
	Failed             bool
	// If set, Reason is the receiver's failure.
	Reason string
	// If set, Probe is the position of a later signal that was accepted after the first had failed. Superseded reports
	// that both are about one patient, so that the first can no longer arrive in order.
	Probe      int
	Superseded bool
	// Delay is the pause that the receiver asked for.
	Delay time.Duration
}

// apply records an attempt, and reports whether the first signal is to be abandoned because it alone is refused.
func (s *hookState) apply(sent SendResult, now time.Time) (refused bool) {
	refusedAgain := s.Overtaken && sent.Accepted == 0 && sent.Reason != "" && sent.Delay == 0
	refused = refusedAgain || sent.Superseded
	s.Overtaken = sent.Probe > 0 && !refused
	if sent.Accepted > sent.Withheld || refused {
		s.Failing, s.Why = 0, ""
	}
	if sent.Accepted > 0 || !sent.Failed || refused {
		s.Failures = 0
	}
	if refused {
		return true
	}
	if sent.Failed {
		s.Failures++
	}
	if sent.Reason != "" {
		s.Failing, s.Why = cmp.Or(s.Failing, now.UnixMicro()), sent.Reason
	}
	return false
}

// Abandoned is a notification that must become a dead letter, for its FailureReason.
type Abandoned struct {
	Notice
	// Since is when it began to wait, in Unix microseconds.
	Since int64
}

// RecordHookResult stores the result of a batch, and schedules the next attempt. It removes the finished signals, and
// those that are refused or have expired, which it returns.
//
// Later pass: a newly emptied queue is checked again, because a concurrent QueueHook saw Waiting and set no timer.
func RecordHookResult(tx *txn.Tx, key record.Key, sent SendResult, now time.Time) (abandoned []Abandoned, err error) {
	s, _, err := hookTable.Get(tx, key)
	if err != nil {
		return nil, err
	}
	refused := false
	if !s.Over { // otherwise nothing was sent
		refused = s.apply(sent, now)
	}
	if now.UnixMicro()-s.Tried > hookPause.Microseconds() {
		s.Resumed = now.UnixMicro()
	}
	s.Waiting, s.Over, s.Tried = false, false, now.UnixMicro()
	size, at := 0, -1
	abandon := func(rec record.Record, reason string) {
		tx.BlindDelete(rec.Key)
		size += len(rec.Body)
		s.Overtaken = false
		if n, err := DecodeNotice(rec.Body); err == nil {
			n.FailureReason = reason
			abandoned = append(abandoned, Abandoned{n, rec.Time})
		}
	}
	for rec, err := range tx.Untracked().Scan(key.Subject, record.HookQueues) {
		if err != nil {
			return nil, err
		}
		at++
		expired := now.UnixMicro()-max(rec.Time, s.Resumed) > hookMaxAge.Microseconds()
		switch {
		case at < sent.Accepted, at > 0 && at == sent.Probe:
			tx.BlindDelete(rec.Key)
		case s.Waiting: // the scan goes on only to find the probe
		case at == 0 && refused:
			abandon(rec, "the webhook accepts other signals, but not this one: "+sent.Reason)
		case expired && size+len(rec.Body) <= deadLetterBatchBytes:
			abandon(rec, "the webhook did not accept it within three days")
		default:
			s.Waiting, s.Since, s.Over = true, rec.Time, expired
		}
		if s.Waiting && at >= sent.Probe {
			break
		}
	}
	switch {
	case at < 0:
		hookTable.Put(tx, key, s)
	case s.Failures == 0 || s.Over || s.Overtaken:
		hookTable.Put(tx, key, s, record.Due(now))
	default:
		hookTable.Put(tx, key, s, record.Due(now.Add(max(hookBackoff(s.Failures), min(sent.Delay, hookMaxBackoff)))))
	}
	return abandoned, nil
}

// DeadLetterEvent is the type of the event with which releases before 0.7 abandoned a notification at its target.
const DeadLetterEvent = "given-up"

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
