package prescriptions

import (
	"context"
	"errors"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// updateKept is the retention period of a status update, which matches that of the documents.
const updateKept = documentMonths * 31 * 24 * time.Hour

// Update stores a pharmacy's progress report for an item. Pharmacies also report on paper prescriptions, so for an
// unknown ID it stores the update only to detect duplicates.
//
// Updates are valid in any status. They are not logged, because a year of them could exceed MaxChanges.
func (s Service) Update(ctx context.Context, u *Update, request record.RequestID) (Result, error) {
	ctx = prefetch.With(ctx, u.ID.stateHint(u.key(""), u.ID.documentKey(documentProgress+u.Item)))
	result, err := s.updatePrescription(ctx, u.ID, u.Person, request, func(tx *txn.Tx, p *Prescription) (Result, error) {
		now := s.Shards.Now()
		if p.findChange(MessageID(u.Task), EventUpdate) != nil {
			return Result{}, Duplicate
		}
		if err := storeUpdateID(tx, u, now); err != nil {
			return Result{}, err
		}
		k := p.itemIndex(u.Item)
		if k < 0 {
			return Result{}, ItemsDiffer
		}
		place := p.issueAtTime(u.At)
		if err := applyUpdate(tx, p, place, k, u, now); err != nil {
			return Result{}, err
		}
		p.save(tx)
		return Result{At: now, Prescription: p, Issue: number(place), Item: k}, nil
	})
	if !errors.Is(err, NotFound) {
		return result, err
	}
	return s.transact(ctx, u.Person, request, func(tx *txn.Tx) (Result, error) {
		now := s.Shards.Now()
		return Result{At: now, Item: -1}, storeUpdateID(tx, u, now)
	})
}

// applyUpdate records an update of the k-th item of an issue, for the tracker and for the patient.
func applyUpdate(tx *txn.Tx, p *Prescription, place, k int, u *Update, now time.Time) error {
	g, err := loadProgress(tx, p, k)
	if err != nil {
		return err
	}
	update, issue := ItemUpdate{Status: u.Status, Terminal: u.Terminal, At: u.At}, &p.Issues[place]
	// Updates can arrive out of order. Keep the one with the later time, unless that time is in the future.
	if held := &issue.Items[k].Update; !held.At.After(u.At) || held.At.After(now) {
		*held = update
	}
	if p.Course == RepeatDispensing {
		return nil
	}
	g.add(sentUpdate{update, u.By.Organisation}, issue.Dispenser.Organisation, now)
	return saveProgress(tx, p, k, g)
}

// issueAtTime returns the index of the latest issue that was released by the given time, or else of the latest released
// one. It allows a day of slack, because clocks differ and some systems send only a date.
func (p *Prescription) issueAtTime(stated time.Time) int {
	place := p.Current
	for i := p.Current; i >= 0; i-- {
		issue := &p.Issues[i]
		switch {
		case issue.Release == "":
		case !stated.Before(issue.Released.Add(-day)):
			return i
		case p.Issues[place].Release == "":
			place = i
		}
	}
	return place
}

// key returns the key under which the update's ID is stored.
func (u *Update) key(person record.Subject) record.Key {
	return record.Key{Subject: person, Table: record.PrescriptionUpdates, Rest: u.ID.Key() + "/" + u.Task}
}

// storeUpdateID stores an update's ID, or returns Duplicate if it is known.
func storeUpdateID(tx *txn.Tx, u *Update, now time.Time) error {
	key := u.key(tx.Subject())
	if tx.Version(key) != 0 {
		return Duplicate
	}
	tx.Put(record.Write{Key: key, Body: []byte(u.Status), Postings: []record.Posting{record.Due(now.Add(updateKept))}})
	return nil
}
