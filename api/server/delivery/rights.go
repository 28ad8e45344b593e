package delivery

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/server/backend"
	"vertebra/api/server/pauses"
	"vertebra/api/server/registry"
	"vertebra/api/services/events"
	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/storage/record"
)

// reason says why a notification is withheld. The empty reason permits it.
type reason string

const (
	patientRestricted reason = "patient-restricted" // or invalidated
	patientErased     reason = "patient-erased"
	subscriberRemoved reason = "subscriber-removed"
	webhookEnded      reason = "webhook-ended"
	typeNotGranted    reason = "type-not-granted" // of a pointer
	// noEndpoint means that an organisation has no mailbox for an optional notice, or that the endpoint is an SQS queue.
	noEndpoint reason = "no-endpoint"
)

// getFunc reads a record of any shard. It returns the zero Record for an absent one.
type getFunc = func(record.Key) (record.Record, error)

// checkRight returns the reason, if any, for which a notification may not be handed over now. Every download and every
// request to a webhook passes this check. The outbox and transfers also make it, to save work.
func checkRight(n events.Notice, revocation, get getFunc) (reason, error) {
	revoked, err := isRevoked(n, revocation)
	if err != nil {
		return "", err
	}
	if revoked {
		return subscriberRemoved, nil
	}
	granted, err := isGranted(n, get)
	if err != nil {
		return "", err
	}
	if !granted {
		return typeNotGranted, nil
	}
	hidden, err := n.ShouldWithhold(get)
	if err != nil {
		return "", err
	}
	if !hidden && slices.Contains(n.RecheckPatients, n.Patient()) {
		return "", nil // an erased patient is invalidated
	}
	erased, err := isErased(n.Patient(), get)
	switch {
	case err != nil:
		return "", err
	case erased:
		return patientErased, nil
	case hidden:
		return patientRestricted, nil
	}
	return "", nil
}

// isGranted reports whether a notification needs no grant of a pointer type, or still has it.
func isGranted(n events.Notice, get getFunc) (bool, error) {
	if n.Grant == nil {
		return true, nil
	}
	rec, err := get(n.Grant.Key())
	if err != nil {
		return false, err
	}
	return n.Grant.IsGivenBy(rec)
}

// isRevoked reports whether a notification has subscribers, and none of them has the right to it any more.
func isRevoked(n events.Notice, get getFunc) (revoked bool, err error) {
	lost := func(right registry.Right, holder string) bool {
		if holder == "" || err != nil {
			return false
		}
		var rec record.Record
		rec, err = get(right.RevocationKey(holder))
		return rec.Version != 0
	}
	entitled := func(s events.Subscriber) bool {
		if s.Organisation == "" {
			return !lost(registry.ApplicationSignals, s.Application)
		}
		return !lost(registry.ApplicationMessages, s.Application) &&
			!lost(registry.OrganisationMessages, s.Organisation) && !lost(registry.OrganisationMessages, n.Recipient)
	}
	revoked = len(n.Subscribers) > 0 && !slices.ContainsFunc(n.Subscribers, entitled)
	return revoked, err
}

// systemsMirror mirrors the local authorities and the revocations in record.Systems. It is safe for concurrent use.
type systemsMirror struct {
	*events.Authorities
	revoked sync.Map // its keys are the records' Rest
}

// Reset implements jobapi.TableCache.
func (m *systemsMirror) Reset() {
	m.Authorities.Reset()
	m.revoked.Clear()
}

// Put implements jobapi.TableCache.
func (m *systemsMirror) Put(key record.Key, body []byte) {
	switch {
	case key.Subject != registry.RevocationSubject:
		m.Authorities.Put(key, body)
	case body == nil:
		m.revoked.Delete(key.Rest)
	default:
		m.revoked.Store(key.Rest, true)
	}
}

// revocation is the getFunc for revocations. It never fails.
func (m *systemsMirror) revocation(key record.Key) (rec record.Record, _ error) {
	if _, found := m.revoked.Load(key.Rest); found {
		rec.Version = 1
	}
	return rec, nil
}

// WithheldCounter counts the notifications that a node withholds. The zero value counts nothing.
type WithheldCounter struct{ byReason *prometheus.CounterVec }

func newWithheldCounter() WithheldCounter {
	byReason := prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "vertebra_api_deliveries_withheld_total",
		Help: "Notifications that were deliberately not handed over. A repeated attempt counts again.",
	}, []string{"reason"})
	for _, why := range [...]reason{patientRestricted, patientErased, subscriberRemoved, typeNotGranted, webhookEnded, noEndpoint} {
		byReason.WithLabelValues(string(why))
	}
	return WithheldCounter{byReason}
}

func (c WithheldCounter) count(why reason) {
	if why != "" && c.byReason != nil {
		c.byReason.WithLabelValues(string(why)).Inc()
	}
}

// withholds implements jobapi.Outbox.Withheld. An abandoned delivery becomes a dead letter unless its patient is erased,
// and is checked in full if an operator resends it.
func (o *Outbox) withholds(d jobapi.Delivery, get getFunc) (bool, error) {
	n, err := noticeOf(d)
	if err != nil {
		return false, nil // Deliver reports the error
	}
	if n.FailureReason != "" && !d.Resent {
		return isErased(n.Patient(), get)
	}
	why, err := checkRight(n, o.systems.revocation, get)
	o.Withheld.count(why)
	return why != "", err
}

// rightsAge is the maximum staleness of the check at a hand-over, which lets it avoid the leaders.
const rightsAge = time.Second

// getter returns the getFunc for a look-up that only reports the state of a right.
func (d *Deliverer) getter(ctx context.Context) getFunc {
	return getThrough(ctx, backend.ViewFunc(d.Cluster, base.Recent(rightsAge)))
}

func getThrough(ctx context.Context, view people.ViewFunc) getFunc {
	return func(key record.Key) (rec record.Record, err error) {
		err = view(ctx, key.Subject, func(r record.Reader) (err error) {
			rec, _, err = r.Get(key)
			rec.Attributes, rec.Body = slices.Clone(rec.Attributes), slices.Clone(rec.Body) // they outlive the view
			return err
		})
		return rec, err
	}
}

// reasonToWithhold applies checkRight at a hand-over.
func (d *Deliverer) reasonToWithhold(ctx context.Context, n events.Notice) (why reason, err error) {
	err = pauses.Confirmed(ctx, func(ctx context.Context) (err error) {
		get := getThrough(ctx, pauses.Permissions(d.Cluster, rightsAge))
		why, err = checkRight(n, get, get)
		return err
	})
	if err != nil {
		return "", err
	}
	return why, nil
}

// withholds reports whether a notification may no longer be handed over, and if so counts it.
func (d *Deliverer) withholds(ctx context.Context, n events.Notice) (bool, error) {
	why, err := d.reasonToWithhold(ctx, n)
	d.Withheld.count(why)
	return why != "", err
}

// WithholdsMessage reports whether a notification in an inbox may no longer be downloaded, and if so counts it.
func (d *Deliverer) WithholdsMessage(ctx context.Context, m service.Message) (bool, error) {
	n, err := messageNotice(m)
	if err != nil {
		return false, err
	}
	return d.withholds(ctx, n)
}

// WithholdsSubscription reports whether a subscription's notifications are withheld, because its subscriber has lost
// the right to them.
func (d *Deliverer) WithholdsSubscription(ctx context.Context, s events.Subscription) (withheld bool, err error) {
	n := events.Notice{Subscribers: []events.Subscriber{s.Subscriber()}}
	if s.Service == events.Messages {
		recent := backend.ViewFunc(d.Cluster, base.Recent(rightsAge))
		if n.Recipient, err = d.Post.Owner(ctx, recent, s.Mailbox()); err != nil {
			return false, err
		}
	}
	return isRevoked(n, d.getter(ctx))
}
