package delivery

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"io"
	"net/url"
	"regexp"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/server/registry"
	"vertebra/api/services/events"
	"vertebra/storage/record"
)

// pageRecords is the number of records that are read for one page of a list.
const pageRecords = 1000

// scanCursor is the first record of a page. It does not depend on shards, so it survives splits and merges.
type scanCursor struct {
	Slot    record.Slot `json:"slot"`
	Subject []byte      `json:"subject,omitempty"`
	Rest    []byte      `json:"rest,omitempty"`
}

func (c scanCursor) encode() (string, error) {
	text, err := json.Marshal(c)
	return base64.RawURLEncoding.EncodeToString(text), err
}

func parseScanCursor(from string) (c scanCursor, err error) {
	if from == "" {
		return c, nil
	}
	text, err := base64.RawURLEncoding.DecodeString(from)
	if err != nil || json.Unmarshal(text, &c) != nil || c.Slot > record.ControlSlot {
		return c, badOperation("from must come from the previous page")
	}
	return c, nil
}

// errPageFull ends the walk of scanPage.
var errPageFull = errors.New("delivery: the page is full")

// scanPage visits about limit records of a table in all shards, and returns the cursor of the next page or "". A cursor
// must not name a patient, so a page of patients' records ends only with a slot.
func (d *Deliverer) scanPage(
	ctx context.Context, table record.Table, from string, limit int, visit func(record.Record) error,
) (string, error) {
	first, err := parseScanCursor(from)
	if err != nil {
		return "", err
	}
	snapshots := d.Cluster.Snapshots()
	if snapshots == nil {
		return "", d.NoOutbox
	}
	next := scanCursor{Slot: first.Slot}
	scan := func(subject record.Subject, r record.Reader) error {
		if subject.Slot() == first.Slot && string(subject) < string(first.Subject) {
			return nil
		}
		newSlot := subject.Slot() != next.Slot
		next.Slot = subject.Slot()
		if limit <= 0 && newSlot {
			return errPageFull
		}
		rest := ""
		if string(subject) == string(first.Subject) {
			rest = string(first.Rest)
		}
		_, isPatient := fhir.ParseNumber(string(subject))
		for rec, err := range r.ScanFrom(subject, table, rest) {
			if err != nil {
				return err
			}
			if limit <= 0 && !isPatient {
				next.Subject, next.Rest = []byte(subject), []byte(rec.Key.Rest)
				return errPageFull
			}
			limit--
			if err := visit(rec); err != nil {
				return err
			}
		}
		return nil
	}
	moment, err := snapshots.Moment(ctx)
	for at := (record.Cursor{Slot: first.Slot}); err == nil && at.Slot <= record.ControlSlot; {
		at, err = snapshots.Walk(ctx, moment, at, []record.Table{table}, scan)
	}
	if errors.Is(err, errPageFull) {
		return next.encode()
	}
	return "", err
}

// numberInCriteria matches an NHS number, with any percent-encoding in it or beside it.
var numberInCriteria = regexp.MustCompile(`(?:\d|%3\d){10,}`)

// subscriptions lists a page of the message and signal subscriptions, or of those to one mailbox. It masks NHS numbers,
// because a subscriber may reveal where a restricted patient is treated.
func (d *Deliverer) subscriptions(ctx context.Context, query url.Values, _ io.Reader) (any, error) {
	var found []events.Subscription
	mailbox := query.Get("mailbox")
	next, err := d.scanPage(ctx, record.Subscriptions, query.Get("from"), pageRecords, func(rec record.Record) error {
		s, err := txn.DecodeJSON[events.Subscription](rec)
		wanted := mailbox == "" || s.Mailbox() == mailbox
		if wanted && s.Service != events.Hooks {
			found = append(found, s)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	a := Response{Next: next}
	for _, s := range found {
		summary := summarise(s)
		summary.Criteria = numberInCriteria.ReplaceAllString(s.Criteria, "**********")
		if summary.State, err = d.stateOf(ctx, s); err != nil {
			return nil, err
		}
		a.Subscriptions = append(a.Subscriptions, summary)
	}
	return a, nil
}

// stateOf returns a subscription's SubscriptionSummary.State.
func (d *Deliverer) stateOf(ctx context.Context, s events.Subscription) (state string, err error) {
	if s.End != 0 && s.End <= d.Cluster.Now().UnixMicro() {
		return "expired", nil
	}
	if s.IsForQueue() {
		return "unsupported", nil
	}
	withheld, err := d.WithholdsSubscription(ctx, s)
	if err != nil {
		return "", err
	}
	if withheld {
		return "withheld", nil
	}
	owner := registry.ApplicationSignals
	if s.Service == events.Messages {
		owner = registry.OrganisationMessages
	}
	registration, err := d.getter(ctx)(owner.RegistrationKey(s.Owner))
	if registration.Version == 0 {
		return "owner-unknown", err
	}
	return "active", err
}

// unsubscribe ends a message or signal subscription.
func (d *Deliverer) unsubscribe(ctx context.Context, r Request) (Response, error) {
	service.AdminAudit(ctx).SetTarget(r.ID)
	return d.update(ctx, events.SubjectOf(r.ID), func(tx *txn.Tx) error {
		found, err := events.EndSubscription(tx, r.ID)
		if err == nil && !found {
			return &service.NoSuchObjectError{Reason: "there is no such subscription"}
		}
		return err
	})
}
