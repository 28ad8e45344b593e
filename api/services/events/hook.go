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
	"vertebra/storage/record"
)

// Webhooks are this system's own addition: signals to a URL, signed as
// https://www.standardwebhooks.com has it. No public channel leads to them; operators
// make them. What waits for a URL is in the shard of its subscription, in order, and one
// request at a time is on its way.

const (
	// hookFirst and hookMost are the waits after a URL failed; hookPatience is for how long
	// a signal waits, be the URL down or only slow, and givenUpBytes how much is given up at a time.
	// hookPause without a try is no fault of the URL's: it is tried at least every hookMost.
	// hookCount and hookBytes bound what is sent before it is written down that it was.
	hookFirst    = time.Second
	hookMost     = time.Hour
	hookPatience = 3 * 24 * time.Hour
	hookPause    = 2 * hookMost
	givenUpBytes = 256 << 10
	hookCount    = 64
	hookBytes    = 256 << 10
	// secretBytes is the length of a key, and secretPrefix how it is written.
	secretBytes  = 24
	secretPrefix = "whsec_"
)

// NewSecret draws a key and its written form.
func NewSecret() (key []byte, written string) {
	key = make([]byte, secretBytes)
	_, _ = rand.Read(key) // never fails
	return key, secretPrefix + base64.StdEncoding.EncodeToString(key)
}

// hookOwner is whose all webhooks are.
const hookOwner = "operator"

// ListHooks returns the webhooks behind an id, in the order of their ids: PageSize at most.
func ListHooks(r record.Reader, behind string) ([]Subscription, error) {
	page, _, err := ownedBy(r, Hooks, hookOwner, behind)
	return page, err
}

// NewHook decides a subscription to signals that are sent to a URL.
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

// ErrBadHook: a webhook that an operator cannot have.
var ErrBadHook = errors.New("events: bad webhook")

// EndHook decides that a webhook is no more.
func EndHook(tx *txn.Tx, id string) error {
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

// findHook is find for webhooks. None is about a person: those would be in other shards.
func findHook(r record.Reader, id string) (h held, found bool, err error) {
	if Personal(id) {
		return held{}, false, nil
	}
	h, found, err = find(r, id)
	return h, found && h.Service == Hooks, err
}

// SignHook is the headers of a webhook: its id, when it is sent, and the signature over
// both and the body.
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

// hookState is how sending to a URL stands: record.Hooks. While signals wait it comes due,
// and who adds one leaves it alone: then a try that is under way is not disturbed by
// what happens meanwhile, nor a rest after a failure made longer.
type hookState struct {
	Hook string `json:"hook"`
	// Waiting: it comes due, and who adds a signal need not see to that.
	Waiting bool `json:"waiting,omitempty"`
	// Failures since the last success, and since when the first that waits does.
	Failures int   `json:"failures,omitempty"`
	Since    int64 `json:"since,omitempty"`
	// Failing is since when the URL has taken nothing, and Why the reason that it last had.
	Failing int64  `json:"failing,omitempty"`
	Why     string `json:"why,omitempty"`
	// Over: others have waited for too long. They are given up before anything is sent: each try may
	// take longer than as many come.
	Over bool `json:"over,omitempty"`
	// Tried is when it was last written down what came of sending, or the first of a queue was added. Resumed
	// is when that went on after a pause, as of a cluster that stood still: what waited has waited since then.
	Tried   int64 `json:"tried,omitempty"`
	Resumed int64 `json:"resumed,omitempty"`
}

var hookTable = txn.Table[hookState]{ID: record.Hooks}

func hookKey(subject record.Subject) record.Key {
	return record.Key{Subject: subject, Table: record.Hooks}
}

// QueueHook adds a notice, encoded, to what waits for its URL. m may hold earlier ones
// of the same batch.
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

// hookWait is how long a URL is left alone after so many failures.
func hookWait(failures int) time.Duration {
	wait := hookFirst
	for range min(failures-1, 20) {
		if wait *= 2; wait >= hookMost {
			return hookMost
		}
	}
	return wait
}

// FirstOfHook is what is to be sent next, in order; several, since what came of them is one decision. What
// cannot be read is a zero Notice. There is nothing while some are yet to be given up.
func FirstOfHook(r record.Reader, key record.Key) (first []Notice, err error) {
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

// HookWaits returns the webhook of a queue, and since when the first of it waits: the zero time when
// none is known to.
func HookWaits(r record.Reader, key record.Key) (hook string, since time.Time, err error) {
	s, _, err := hookTable.Get(r, key)
	if err != nil || !s.Waiting {
		return s.Hook, time.Time{}, err
	}
	return s.Hook, time.UnixMicro(s.Since), nil
}

// HookFails returns since when the URL of a webhook has taken nothing, and why: the zero time where it has, or
// where nobody has noted it.
func HookFails(r record.Reader, id string) (since time.Time, why string, err error) {
	s, _, err := hookTable.Get(r, hookKey(HookSubject(id)))
	if err != nil || s.Failing == 0 {
		return time.Time{}, "", err
	}
	return time.UnixMicro(s.Failing), s.Why, nil
}

// Sent is what came of sending the first.
type Sent struct {
	// Taken is how many the URL took. Failed: it did not take the next.
	Taken  int
	Failed bool
	// Why is the reason of the failure; "" where none is to be noted.
	Why string
	// Rest is for how long the URL is left alone though it has not failed: it is slow.
	Rest time.Duration
}

// HookSent decides what came of sending the first: those that were taken go. The others are sent later
// but for those that have waited for days, which are given up.
func HookSent(tx *txn.Tx, key record.Key, sent Sent, now time.Time) error {
	s, _, err := hookTable.Get(tx, key)
	if err != nil {
		return err
	}
	if !s.Over { // or else nothing was sent, and it is as bad as it was
		if sent.Taken > 0 || !sent.Failed {
			s.Failures, s.Failing, s.Why = 0, 0, ""
		}
		if sent.Failed {
			s.Failures++
		}
		if sent.Why != "" {
			s.Failing, s.Why = cmp.Or(s.Failing, now.UnixMicro()), sent.Why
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
		if removed >= sent.Taken {
			size += len(rec.Body)
			s.Over = now.UnixMicro()-max(rec.Time, s.Resumed) > hookPatience.Microseconds()
			if !s.Over || size > givenUpBytes {
				s.Waiting, s.Since = true, rec.Time
				break
			}
			tx.Emit(givenUp(key.Subject, rec.Body, "the URL did not take it for three days")...)
		}
		tx.BlindDelete(rec.Key)
		removed++
	}
	s.Over = s.Over && s.Waiting
	due := now
	if !s.Over {
		due = now.Add(sent.Rest)
		if s.Failures > 0 {
			due = now.Add(max(hookWait(s.Failures), sent.Rest))
		}
	}
	// A queue that was emptied is looked at once more: what was added while this was decided left
	// the state alone, and from now on it does not.
	if !s.Waiting && removed == 0 {
		hookTable.Put(tx, key, s)
	} else {
		hookTable.Put(tx, key, s, record.Due(due))
	}
	return nil
}

// GivenUp is the type of an event that makes a dead letter: its body is a notice that the
// outbox had delivered, and that then came to nothing.
const GivenUp = "given-up"

// givenUp is the event of a notice; none where that cannot be read.
func givenUp(to record.Subject, encoded []byte, reason string) []record.Event {
	n, err := DecodeNotice(encoded)
	if err != nil {
		return nil
	}
	n.GivenUp = reason
	if encoded, err = n.Encode(); err != nil {
		return nil
	}
	return []record.Event{{Type: GivenUp, Subject: to, Body: encoded}}
}

// A transfer is a published message too large for a delivery, on its way into a mailbox:
// a record in the mailbox's shard, which names the parts in the person's.

// transferPrefix begins the Rest of transfers among record.Hooks.
const transferPrefix = "transfer/"

// IsTransfer reports whether a due record is one, or else a webhook's.
func IsTransfer(key record.Key) bool { return len(key.Rest) > len(transferPrefix) }

// transferKey names the transfer of a notice. A line has one at a time.
func transferKey(to record.Subject, n Notice) record.Key {
	return record.Key{Subject: to, Table: record.Hooks, Rest: transferPrefix + cmp.Or(n.Line, n.ID)}
}

// Overtakes reports whether a notice would arrive before a large message of its line that is still on its way.
func Overtakes(r record.Reader, to record.Subject, n Notice) (bool, error) {
	if n.Line == "" {
		return false, nil
	}
	_, found, err := r.Get(transferKey(to, n))
	return found, err
}

// BeginTransfer adds a transfer to what a mailbox's shard does.
func BeginTransfer(tx *txn.Tx, to record.Subject, n Notice, now time.Time) error {
	encoded, err := n.Encode()
	if err != nil {
		return err
	}
	key := transferKey(to, n)
	// The transfers of a line share a key. With the same version, a late end of one would end the next.
	version := max(tx.Version(key)+1, uint64(now.UnixMicro()))
	tx.Put(record.Write{Key: key, Version: version, Body: encoded, Postings: []record.Posting{record.Due(now)}})
	return nil
}

// Transfer reads one.
func Transfer(r record.Reader, key record.Key) (Notice, error) {
	rec, _, err := r.Get(key)
	if err != nil {
		return Notice{}, err
	}
	return DecodeNotice(rec.Body)
}

// EndTransfer decides that a transfer has ended. One that is lost, since the parts of its
// message are gone, is given up.
func EndTransfer(tx *txn.Tx, key record.Key, lost bool) error {
	tx.BlindDelete(key)
	if !lost {
		return nil
	}
	rec, _, err := tx.Get(key)
	tx.Emit(givenUp(key.Subject, rec.Body, "the message is not kept any more: thirty days are over")...)
	return err
}
