package prescriptions

import (
	"context"
	"errors"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// updateKept is for how long an update is remembered: as long as the documents of a
// prescription.
const updateKept = documentMonths * 31 * 24 * time.Hour

// Update notes what a pharmacy's app says of an item. Apps also tell of prescriptions
// that are on paper or of another service: what is not known here is remembered, so that
// the same is not taken twice, and changes nothing.
//
// An update is no event of the state machine: it may be said of anything that has been given out. Nor is it in the log: an
// app says more in a year than a prescription may have changes.
func (s Service) Update(ctx context.Context, u *Update, request record.RequestID) (Result, error) {
	result, err := s.at(ctx, u.ID, u.Person, request, func(tx *txn.Tx, p *Prescription) (Result, error) {
		now := s.Shards.Now()
		if p.said(MessageID(u.Task), EventUpdate) != nil {
			return Result{}, Duplicate
		}
		if err := remember(tx, u, now); err != nil {
			return Result{}, err
		}
		k := p.itemPlace(u.Item)
		if k < 0 {
			return Result{}, ItemsDiffer
		}
		place := p.updated(u.At)
		// Apps send later what they could not at once: what was said of a later time stands, unless that
		// is yet to come and so is nobody's.
		if held := &p.Issues[place].Items[k].Update; !held.At.After(u.At) || held.At.After(now) {
			*held = ItemUpdate{Status: u.Status, Terminal: u.Terminal, At: u.At}
		}
		p.save(tx)
		return Result{At: now, Prescription: p, Issue: number(place), Item: k}, nil
	})
	if !errors.Is(err, NotFound) {
		return result, err
	}
	return s.decide(ctx, u.Person, request, func(tx *txn.Tx) (Result, error) {
		now := s.Shards.Now()
		return Result{At: now, Item: -1}, remember(tx, u, now)
	})
}

// updated is the place of the issue that something was said of: the last that had been given out by then, or
// else the last that has been. Clocks differ, and some say only the day, so a day before is by then.
func (p *Prescription) updated(said time.Time) int {
	place := p.Current
	for i := p.Current; i >= 0; i-- {
		issue := &p.Issues[i]
		switch {
		case issue.Release == "":
		case !said.Before(issue.Released.AddDate(0, 0, -1)):
			return i
		case p.Issues[place].Release == "":
			place = i
		}
	}
	return place
}

// remember is the rule that takes an update once.
func remember(tx *txn.Tx, u *Update, now time.Time) error {
	key := record.Key{Subject: tx.Subject(), Table: record.PrescriptionUpdates, Rest: u.ID.Key() + "/" + u.Task}
	if tx.Version(key) != 0 {
		return Duplicate
	}
	tx.Put(record.Write{Key: key, Body: []byte(u.Status), Postings: []record.Posting{record.Due(now.Add(updateKept))}})
	return nil
}
