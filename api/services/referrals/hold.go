package referrals

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

const (
	// holdTime is how long a request has to make its booking, and holdWait how long others wait for that (contract 9).
	holdTime = time.Minute
	holdWait = 2 * time.Second
	// refusalKept is longer than any proposal is under way.
	refusalKept = 24 * time.Hour
	// retryAfter is when a task is tried again that could not reach another shard.
	retryAfter = 2 * time.Second
)

// errHeld: the slot is held for another request.
var errHeld = errors.New("referrals: the slot is held")

// slot is a stored Slot. All but the record is in its attributes. DESIGN.md says how it is booked.
type slot struct {
	record     record.Record
	Start, End time.Time
	// Holder is nil for a free slot.
	Holder *holder
}

// holder is the booking that has a slot, or is about to.
type holder struct {
	Person, Appointment string
	// Until is when a hold is settled; zero once the slot is busy.
	Until time.Time
	// Request lets a retry continue the hold.
	Request record.RequestID
}

// slotFormat is the first byte of a slot's attributes; on disk. They are binary since a search reads those of every slot in its range.
const slotFormat = 1

// write is the slot's next version.
func (s slot) write() record.Write {
	b := binary.AppendVarint(binary.AppendVarint([]byte{slotFormat}, s.Start.UnixMicro()), s.End.UnixMicro())
	next := s.End.Add(slotKept)
	if h := s.Holder; h != nil {
		b = record.AppendBytes(record.AppendBytes(b, h.Person), h.Appointment)
		if !h.Until.IsZero() {
			b, next = append(binary.AppendVarint(b, h.Until.UnixMicro()), h.Request[:]...), h.Until
		}
	}
	return record.Write{Key: s.record.Key, Version: s.record.Version + 1, Attributes: b, Body: bytes.Clone(s.record.Body), Postings: due(next)}
}

func decodeSlot(rec record.Record) (slot, error) {
	c := record.Cutter{Rest: rec.Attributes}
	format := c.Byte()
	s := slot{record: rec, Start: time.UnixMicro(c.Varint()), End: time.UnixMicro(c.Varint())}
	if len(c.Rest) > 0 {
		s.Holder = &holder{Person: string(c.Bytes()), Appointment: string(c.Bytes())}
	}
	if len(c.Rest) > 0 {
		s.Holder.Until = time.UnixMicro(c.Varint())
		copy(s.Holder.Request[:], c.Take(len(s.Holder.Request)))
	}
	if c.Bad || format != slotFormat {
		return slot{}, txn.ErrCorrupt
	}
	return s, nil
}

// loadSlot reads a slot, and makes a mutation conditional on it. One that is absent has version 0.
func loadSlot(r record.Reader, key record.Key) (slot, error) {
	if !fhir.IsUUID(key.Rest) {
		return slot{}, nil
	}
	rec, _, err := r.Get(key)
	if err != nil || rec.Version == 0 {
		return slot{}, err
	}
	return decodeSlot(rec)
}

func (s slot) resource() (*fhir.Value, error) {
	resource, err := fhir.ParseJSON(s.record.Body)
	if err != nil {
		return nil, txn.ErrCorrupt
	}
	if s.Holder != nil {
		resource.Set("status", fhir.NewString("busy"))
	}
	return resource, nil
}

// hold holds the slot of a new booking, and returns the id that the booking has to have: that of an earlier try of
// the same request, if that one holds the slot or has it.
func (s *server) hold(ctx context.Context, c *call, booking state) (id string, err error) {
	key := slotKey(booking.Receiver, booking.Slot)
	rule := func(tx *txn.Tx) error {
		one, err := loadSlot(tx, key)
		switch h := one.Holder; {
		case err != nil:
			return err
		case one.record.Version == 0:
			return notFound("slot")
		case !one.Start.Equal(booking.Start) || !one.End.Equal(booking.End):
			return badContent("invariant", "start and end of the Appointment must be those of its slot")
		case h != nil && h.Request == c.request && h.Person == booking.Number:
			id = h.Appointment
			return nil
		case h != nil && h.Until.IsZero():
			return conflict("The slot is taken")
		case h != nil:
			return errHeld
		case !one.End.After(c.now):
			return conflict("The slot is in the past")
		}
		id, one.Holder = booking.ID, &holder{Person: booking.Number, Appointment: booking.ID, Until: c.now.Add(holdTime), Request: c.request}
		tx.Put(one.write())
		return nil
	}
	began := time.Now()
	for pause := 10 * time.Millisecond; ; pause = min(2*pause, 250*time.Millisecond) {
		// A look comes first. Decisions about one slot queue, and those who cannot have it would hold up the one who has.
		err := c.current(ctx, key.Subject, func(r record.Reader) error {
			_, err := txn.Run(r, key.Subject, rule)
			return err
		})
		if err == nil {
			err = c.Store().Update(ctx, key.Subject, rule)
		}
		if !errors.Is(err, errHeld) {
			return id, err
		}
		if time.Since(began)+pause > holdWait || service.Pause(ctx, pause) != nil {
			return "", conflict("The slot is being booked by another request")
		}
	}
}

// endHold is the rule that makes a slot busy, or frees it, if a booking still has it. It changes nothing otherwise.
func endHold(key record.Key, appointment string, booked bool) txn.Func {
	return func(tx *txn.Tx) error {
		one, err := loadSlot(tx, key)
		switch h := one.Holder; {
		case err != nil || h == nil || h.Appointment != appointment || booked && h.Until.IsZero():
			return err
		case booked:
			h.Until = time.Time{}
		default:
			one.Holder = nil
		}
		tx.Put(one.write())
		return nil
	}
}

func refusalKey(person record.Subject, appointment string) record.Key {
	return record.Key{Subject: person, Table: record.BookingRefusals, Rest: appointment}
}

// settle reports whether a booking has its slot. Where it has not been made, it never will be from then on.
func (s *server) settle(ctx context.Context, person record.Subject, appointment string) (booked bool, err error) {
	now := s.env.Now()
	err = s.env.Store.Update(ctx, person, func(tx *txn.Tx) error {
		made, err := loadState(tx, person, appointment)
		if booked = made.hasSlot(); err != nil || made.Version != 0 {
			return err
		}
		if fence := refusalKey(person, appointment); tx.Version(fence) == 0 {
			tx.Put(record.Write{Key: fence, Postings: due(now.Add(refusalKept))})
		}
		return nil
	})
	return booked, err
}

// slotDue is the task of a slot whose hold has run out, or that has been kept long enough.
func (s *server) slotDue(r record.Reader, key record.Key, _ time.Time) (service.Job, error) {
	one, err := loadSlot(r, key)
	if err != nil {
		return nil, err
	}
	h := one.Holder
	return func(ctx context.Context) service.Timer {
		if h == nil || h.Until.IsZero() {
			return func(tx *txn.Tx, key record.Key, now time.Time) error {
				if one.End.Add(slotKept).After(now) {
					return nil
				}
				tx.BlindDelete(key)
				return countSlots(tx, -1)
			}
		}
		booked, unreached := s.settle(ctx, record.Subject(h.Person), h.Appointment)
		return func(tx *txn.Tx, key record.Key, now time.Time) error {
			if unreached == nil {
				return endHold(key, h.Appointment, booked)(tx)
			}
			one, err := loadSlot(tx, key)
			if err == nil && one.Holder != nil && !one.Holder.Until.IsZero() {
				one.Holder.Until = now.Add(retryAfter)
				tx.Put(one.write())
			}
			return err
		}
	}, nil
}
