package referrals

import (
	"context"
	"slices"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// errand is a follow-up task that a mutation on a patient's shard leaves for other shards. The zero errand ends the
// records that a patient who has died has under merged numbers.
type errand struct {
	// Free is the slot of the cancelled booking whose id is the errand's key, and Of its service.
	Free string `json:"free,omitempty"`
	Of   party  `json:"of,omitzero"`
	// Move completes the move of the record whose placeholder is the errand's subject.
	Move bool `json:"move,omitempty"`
	// Purge removes what an expired record left under its placeholder. The errand's key ends in the record's id.
	Purge bool `json:"purge,omitempty"`
}

// add adds the errand to a mutation. The same errand twice is one, so it has no condition.
func (e errand) add(m *record.Mutation, person record.Subject, name string, at time.Time) {
	key := record.Key{Subject: person, Table: record.ReferralErrands, Rest: name}
	m.Writes = append(m.Writes, record.Write{Key: key, Version: uint64(at.UnixMicro()), Body: encode(e), Postings: due(at)})
}

// Tasks implements service.Worker.
func (s *server) Tasks() map[record.Table]service.OldTask {
	return map[record.Table]service.OldTask{record.TimeSlots: s.slotDue, record.ReferralErrands: s.errandDue}
}

func (s *server) errandDue(r record.Reader, key record.Key, now time.Time) (service.OldJob, error) {
	var e errand
	rec, _, err := r.Get(key)
	if err == nil {
		err = decode(rec.Body, &e)
	}
	return func(ctx context.Context) service.OldTimer {
		var err error
		if slot := slotKey(e.Of, e.Free); e.Free != "" {
			err = s.env.Store.OldChange(ctx, slot.Subject, endHold(slot, key.Rest, false))
		} else if e.Move {
			err = s.finishMove(ctx, s.env.Store, lastPart(string(key.Subject)))
		} else if e.Purge {
			left := stateKey(record.Subject(placeholderOf(lastPart(key.Rest))), lastPart(key.Rest))
			err = s.env.Store.OldChange(ctx, left.Subject, func(r record.Reader) (record.Mutation, error) {
				if _, found, err := r.Get(left); err != nil || !found {
					return record.Mutation{}, err
				}
				return s.expire(r, left, now)
			})
		} else {
			var numbers []fhir.Number
			dead := false // the death may have been taken back
			err = s.env.Store.Within(0).Each(ctx, fhir.Number(key.Subject), func(r record.Reader, holder people.Holder) error {
				patient, _, err := r.Get(people.Key(holder.Number))
				numbers, dead = append(numbers, holder.Number), dead || holder.Into == "" && people.DeathOf(patient.Body).Dead
				return err
			})
			for i := 0; err == nil && dead && i < len(numbers); i++ {
				err = s.env.Store.OldChange(ctx, record.Subject(numbers[i]), func(r record.Reader) (record.Mutation, error) {
					m := record.Mutation{Subject: record.Subject(numbers[i])}
					return m, s.endAll(r, &m, m.Subject, now)
				})
			}
		}
		if err == nil {
			return forget
		}
		return func(_ record.Reader, key record.Key, now time.Time) (record.Mutation, error) {
			m := record.Mutation{Subject: key.Subject}
			e.add(&m, key.Subject, key.Rest, now.Add(retryAfter))
			return m, nil
		}
	}, err
}

// endAtDeath is service.OldService.Follow: the mutation that records a death ends the person's referrals and bookings (contract 7).
func (n Node) endAtDeath(r record.Reader, m *record.Mutation, now time.Time) error {
	i := slices.IndexFunc(m.Writes, func(w record.Write) bool { return w.Key.Table == record.Demographics && people.DeathOf(w.Body).Dead })
	if i < 0 {
		return nil
	}
	person := m.Writes[i].Key.Subject
	merged, err := people.NoteOf(r, fhir.Number(person))
	if err != nil {
		return err
	}
	if len(merged.Numbers) > 0 {
		errand{}.add(m, person, "death", now)
	}
	return n.endAll(r, m, person, now)
}

// endAll adds to a mutation that the open referrals under a number are revoked, and the bookings to come cancelled.
func (n Node) endAll(r record.Reader, m *record.Mutation, person record.Subject, now time.Time) error {
	all, err := statesOf(r, m, person)
	if err != nil {
		return err
	}
	for _, old := range all {
		if !old.current() || old.Kind == appointment && !old.Start.After(now) {
			continue
		}
		next := old
		if next.Status = "revoked"; old.Kind == appointment {
			next.Status = "cancelled"
		}
		next.touch(now)
		m.Reads = append(m.Reads, record.Read{Key: stateKey(person, old.ID), Version: old.Version})
		if err := n.save(r, m, old, &next, now); err != nil {
			return err
		}
		m.Events = append(m.Events, record.Event{Type: eventEnded, Subject: person, Body: []byte(old.ID)})
	}
	return nil
}
