package delivery

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"vertebra/api/framework/directory"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/services/events"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/storage/record"
)

// Outbox supplies the cluster's outbox with the rules for routing and delivering events. It is created before the edge,
// and is safe for concurrent use.
type Outbox struct {
	// Withheld is shared with the node's Deliverer.
	Withheld WithheldCounter
	// IsCopy is backend.Topology.IsCopy. It must be set before the node starts.
	IsCopy func() bool

	book      events.Registry
	systems   *systemsMirror
	mailboxes *mailboxDirectory
	notifiers []NotifyFunc
	post      service.Mailboxes
	log       *slog.Logger
	// links is the base URL for links in events, or nil if it is not known yet.
	links atomic.Pointer[string]
}

// SetBaseURL sets the base URL for links in events, such as https://spine.example. Until then, links are relative.
func (o *Outbox) SetBaseURL(url string) {
	url = strings.TrimRight(url, "/")
	o.links.Store(&url)
}

// SetLog sets the log for warnings. Call it before the node starts.
func (o *Outbox) SetLog(log *slog.Logger) { o.log = cmp.Or(log, o.log) }

// NewOutbox returns an Outbox with no subscriptions. notify holds the services' notification hooks.
func NewOutbox(post service.Mailboxes, notify ...NotifyFunc) *Outbox {
	mailboxes := &mailboxDirectory{post: post}
	mailboxes.Reset()
	return &Outbox{
		notifiers: notify,
		post:      post,
		book: events.Registry{
			Index: events.NewIndex(), Areas: events.NewAreas(), Stages: &events.StageCache{}, Closures: &directory.Closures{},
			DeletedLists: &events.DeletedLists{},
		},
		log:       slog.New(slog.DiscardHandler),
		systems:   &systemsMirror{Authorities: events.NewAuthorities()},
		Withheld:  newWithheldCounter(),
		mailboxes: mailboxes,
	}
}

// NotifyFunc returns the notifications that a service sends for an event.
type NotifyFunc func(record.Reader, service.Event) ([]service.Notice, error)

// Rules returns the callbacks for the cluster's outbox.
func (o *Outbox) Rules() *jobapi.Outbox {
	return &jobapi.Outbox{
		Match: o.Match, Deliver: o.Deliver, Withheld: o.withholds, Readdress: o.readdress, Urgent: isUrgent,
		Note: o.pauseNote,
	}
}

// isUrgent reports whether an event is a service's own, such as a laboratory result, and not one for subscribers. Its
// targets are mailboxes, which recognise a repeated message by its ID.
func isUrgent(e record.Event) bool { return !events.IsFact(e.Type) && e.Type != events.DeadLetterEvent }

// Followers returns the in-memory mirrors of the control group tables that routing needs.
func (o *Outbox) Followers() map[record.Table]jobapi.TableCache {
	return map[record.Table]jobapi.TableCache{
		record.Subscriptions: o.book.Index,
		record.Areas:         o.book.Areas,
		record.EventStages:   o.book.Stages,
		record.PatientLists:  o.book.DeletedLists,
		record.Systems:       o.systems,
		record.Mailboxes:     o.mailboxes,

		record.DirectoryOrganisations: o.book.Closures,
	}
}

// mailboxDirectory mirrors the mailbox registry. It is safe for concurrent use.
type mailboxDirectory struct {
	post service.Mailboxes
	mu   sync.RWMutex
	ids  map[record.Subject]service.Addressee
	// owned lists the keys of ids by their organisation's ODS code in upper case.
	owned map[string][]record.Subject
}

// Reset implements jobapi.TableCache.
func (m *mailboxDirectory) Reset() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ids, m.owned = map[record.Subject]service.Addressee{}, map[string][]record.Subject{}
}

// Put implements jobapi.TableCache. A mailbox with a corrupt registration exists, but matches no organisation.
func (m *mailboxDirectory) Put(key record.Key, body []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if old, found := m.ids[key.Subject]; found {
		owner := strings.ToUpper(old.Organisation)
		m.owned[owner] = slices.DeleteFunc(m.owned[owner], func(s record.Subject) bool { return s == key.Subject })
	}
	if body == nil {
		delete(m.ids, key.Subject)
		return
	}
	a := m.post.Addressee(body)
	owner := strings.ToUpper(a.Organisation)
	m.ids[key.Subject], m.owned[owner] = a, append(m.owned[owner], key.Subject)
}

func (m *mailboxDirectory) find(id string) (service.Addressee, bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	a, found := m.ids[m.post.Registration(id)]
	return a, found
}

// of returns the sorted IDs of an organisation's mailboxes that accept a workflow.
func (m *mailboxDirectory) of(organisation, workflow string) (ids []string) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, subject := range m.owned[strings.ToUpper(organisation)] {
		if a := m.ids[subject]; a.Accepts(workflow) {
			ids = append(ids, a.Mailbox)
		}
	}
	slices.Sort(ids)
	return ids
}

// The kinds of delivery.
const (
	// kindMessage goes into a mailbox as it is.
	kindMessage = "message"
	// kindTransfer is a message that is too large to deliver inline.
	kindTransfer = "transfer"
	// kindRelay is a fact for another shard.
	kindRelay = "relay"
	// kindHook is a signal for a webhook.
	kindHook = "hook"
)

// Match returns the deliveries for an event.
func (o *Outbox) Match(v record.Reader, e jobapi.Event) ([]jobapi.Delivery, error) {
	if e.Type == events.DeadLetterEvent {
		if e.Replayed {
			return nil, nil // the replay matches the original event
		}
		n, err := events.DecodeNotice(e.Body)
		if err != nil {
			return nil, nil // an undecodable event must not block the outbox
		}
		return o.deliveries([]events.Notice{n})
	}
	book := o.book
	if links := o.links.Load(); links != nil {
		book.BaseURL = *links
	}
	notices, err := book.Match(v, events.Event{Event: e.Event, Index: e.Index, Time: e.Time,
		ID: fmt.Sprintf("%d/%d/%d/%d", e.Shard, e.Index, e.Ordinal, e.Time)})
	if err != nil {
		return nil, err
	}
	all := notices
	for _, notify := range o.notifiers {
		of, err := notify(v, service.Event{Event: e.Event, Position: fmt.Sprintf("%d/%d/%d", e.Shard, e.Index, e.Ordinal)})
		if err != nil {
			return nil, err
		}
		for _, n := range of {
			copies := o.addressed(n, e.Subject, time.UnixMicro(e.Time))
			if len(copies) == 0 && !e.Replayed {
				o.Withheld.count(noEndpoint)
			}
			all = append(all, copies...)
		}
	}
	if len(all) == 0 {
		return nil, nil
	}
	erased, err := isErased(string(e.Subject), func(key record.Key) (record.Record, error) {
		rec, _, err := v.Get(key)
		return rec, err
	})
	if err != nil || erased {
		return nil, err
	}
	for i := range all {
		o.complete(&all[i], e)
	}
	return o.deliveries(all)
}

// complete adds to a matched notification what its later checks and its dead letter need.
func (o *Outbox) complete(n *events.Notice, e jobapi.Event) {
	n.AuditPatients = peopleOf(e.Subject, n.RecheckPatients)
	n.Letter = letterName(e.Time, e.Ordinal, n.ID)
	if len(n.Subscribers) > 0 && n.Subscribers[0].Organisation != "" {
		to, _ := o.mailboxes.find(n.Mailbox)
		if len(n.Subscribers) > 1 || to.Organisation != n.Subscribers[0].Organisation {
			n.Recipient = to.Organisation
		}
	}
	if revoked, _ := isRevoked(*n, o.systems.revocation); revoked || n.Grant != nil {
		n.NeedsRecheck = true // so that the outbox can withhold it
	}
	if n.Queue != "" && !e.Replayed {
		o.Withheld.count(noEndpoint)
	}
}

// peopleOf returns the patients that a notice discloses: the event's subject and any others that it names.
func peopleOf(subject record.Subject, about []string) (people []string) {
	if len(subject) == 10 && strings.Trim(string(subject), "0123456789") == "" {
		people = append(people, string(subject))
	}
	for _, number := range about {
		if !slices.Contains(people, number) {
			people = append(people, number)
		}
	}
	return people
}

// addressed returns a copy of a service's notice for each recipient mailbox. If there is none, it returns the notice
// that becomes a dead letter, unless the notice is optional.
func (o *Outbox) addressed(n service.Notice, about record.Subject, at time.Time) (all []events.Notice) {
	notice := events.Notice{ID: n.ID, Workflow: n.Workflow, ContentType: n.ContentType, LocalID: n.LocalID, Subject: n.Subject, Body: n.Body}
	if n.Parts.Table != 0 {
		notice.OrderingGroup = fmt.Sprintf("%d/%x", n.Parts.Table, sha256.Sum256([]byte(about))) // hashed because it becomes part of a key
	}
	if n.Parts.Count > 0 {
		notice.Parts = &events.Parts{Of: string(about), Table: n.Parts.Table, ID: n.Parts.ID, Count: n.Parts.Count}
	}
	notice.Redact = n.RedactParts
	if n.WithholdIfRestricted {
		notice.RecheckPatients, notice.NeedsRecheck = []string{string(about)}, true
	}
	notice.Authority, notice.Organisation, notice.FirstMailbox = n.Authority, n.Organisation, n.FirstMailbox
	to := []string{n.Mailbox}
	if n.Mailbox == "" {
		to = o.recipients(notice, at)
	}
	if len(to) == 0 && !n.Optional && n.Authority+n.Organisation != "" {
		to = []string{missingMailbox(notice)}
	}
	for _, notice.Mailbox = range to {
		all = append(all, notice)
	}
	return all
}

// The limits of jobapi.Outbox: maxDeliveryBytes for one delivery, and portionBytes for one batch to a target.
const (
	maxDeliveryBytes = 64 << 10
	portionBytes     = 256 << 10
)

// errBehindTransfer makes the outbox retry later, to preserve the order of a patient's messages.
var errBehindTransfer = errors.New("a large message about the same person is still on its way")

// deliveries addresses notifications to their targets.
func (o *Outbox) deliveries(notices []events.Notice) ([]jobapi.Delivery, error) {
	all := make([]jobapi.Delivery, 0, len(notices))
	for _, n := range notices {
		if n.Queue != "" {
			continue // queue endpoints are not supported; see package events
		}
		d, err := newDelivery(n)
		if err == nil && len(d.Body) > maxDeliveryBytes && d.Kind == kindMessage {
			d, err = newDelivery(withoutContent(n, "the message is too large in the subscription's format"))
		}
		if err != nil {
			return nil, err
		}
		switch {
		case len(d.Body) > maxDeliveryBytes: // signals and relayed facts have lower limits
			o.log.Error("a notification is too large, and is not delivered", "kind", d.Kind, "bytes", len(d.Body))
			continue
		case n.Relay != nil:
			d.To = n.Relay.Subject
		case n.Hook != "":
			d.To = events.HookSubject(n.Hook)
		default:
			d.To = o.post.Subject(n.Mailbox)
		}
		all = append(all, d)
	}
	return all, nil
}

// newDelivery encodes a notification. The caller must set the target.
func newDelivery(n events.Notice) (jobapi.Delivery, error) {
	body, err := n.Encode()
	if err != nil {
		return jobapi.Delivery{}, err
	}
	d := jobapi.Delivery{Kind: kindMessage, Body: body, NeedsCheck: n.NeedsRecheck}
	if n.Relay == nil {
		n.Body = body[len(body)-len(n.Body):] // the original may not outlive its view
		d.Decoded = n
	}
	switch {
	case n.Relay != nil:
		d.Kind = kindRelay
	case n.Hook != "":
		d.Kind = kindHook
	case n.Parts != nil:
		d.Kind = kindTransfer
	case n.Packed:
		d.ExpandedSize = events.UnpackedSize(n.Body)
	}
	transferred := d.Kind == kindTransfer || needsRedaction(n)
	if transferred && n.OrderingGroup != "" {
		d.ExpandedSize = portionBytes // fill the batch, so that later deliveries see this transfer
	}
	return d, nil
}

// noticeOf reverses newDelivery.
func noticeOf(d jobapi.Delivery) (events.Notice, error) {
	if n, ok := d.Decoded.(events.Notice); ok {
		return n, nil
	}
	return events.DecodeNotice(d.Body)
}

// needsRedaction reports whether a notification is a dead letter whose content follows the patient's restriction. Only a
// transfer can read the patient's shard.
func needsRedaction(n events.Notice) bool { return n.Redact && n.FailureReason != "" }

// Deliver returns the mutation that applies deliveries to one target. They are all of one kind, except that a mailbox
// can receive both messages and transfers.
func (o *Outbox) Deliver(v record.Reader, to record.Subject, given []jobapi.Delivery, now time.Time) (record.Mutation, error) {
	tx := txn.Begin(v, to)
	var drafts []service.Message
	var refused []events.Abandoned
	for _, d := range given {
		n, err := noticeOf(d)
		if err != nil {
			return record.Mutation{}, fmt.Errorf("%w: %w", jobapi.ErrUndeliverable, err)
		}
		why, err := o.refusal(d, n)
		if err != nil {
			return record.Mutation{}, err
		}
		if why != "" {
			n.FailureReason = why
			refused = append(refused, events.Abandoned{Notice: n, Since: now.UnixMicro()})
			continue
		}
		if d.Resent {
			n.ID += "/" + now.UTC().Format(time.RFC3339Nano) // a redelivery must not be deduplicated
			dropLetter(tx, n)
		}
		switch overtakes, err := events.Overtakes(v, to, n); {
		case err != nil:
			return record.Mutation{}, err
		case overtakes:
			return record.Mutation{}, errBehindTransfer
		}
		switch {
		case d.Kind == kindRelay:
			tx.Emit(n.Relay.Event())
		case d.Kind == kindHook:
			err = events.QueueHook(tx, n, d.Body, now)
		case d.Kind == kindTransfer, needsRedaction(n):
			err = events.BeginTransfer(tx, to, n, now)
		default:
			var draft service.Message
			draft, err = newDraft(n)
			drafts = append(drafts, draft)
		}
		if err != nil {
			return record.Mutation{}, err
		}
	}
	if err := abandon(tx, now, refused...); err != nil {
		return record.Mutation{}, err
	}
	if len(drafts) == 0 {
		return tx.End(nil)
	}
	return tx.End(o.post.Deliver(tx, now, drafts))
}

// refusal returns the reason, if any, for which a delivery becomes a dead letter at once. A missing mailbox is an error
// instead, so that the outbox looks for it again.
func (o *Outbox) refusal(d jobapi.Delivery, n events.Notice) (string, error) {
	if n.FailureReason != "" && !d.Resent {
		return n.FailureReason, nil
	}
	if d.Kind == kindRelay || d.Kind == kindHook {
		return "", nil
	}
	to, found := o.mailboxes.find(n.Mailbox)
	switch {
	case n.Mailbox == missingMailbox(n):
		return missingMailboxReason(n), nil
	case !found:
		return "", fmt.Errorf("%w: no such mailbox", jobapi.ErrNoneDeliverable)
	case to.Strict && !to.Accepts(n.Workflow):
		return "the mailbox is strict, and does not receive the workflow " + n.Workflow, nil
	}
	return "", nil
}

// newDraft converts a notice to a mailbox message.
func newDraft(n events.Notice) (service.Message, error) {
	m, err := noticeMessage(n)
	m.Body = n.Body
	if err == nil && n.Packed {
		m.Body, err = events.Unpack(n.Body)
	}
	if err != nil {
		return service.Message{}, fmt.Errorf("%w: %w", jobapi.ErrUndeliverable, err)
	}
	return m, nil
}
