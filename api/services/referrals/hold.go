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
	"vertebra/consensus/pacing"
	"vertebra/storage/record"
)

const (
	// holdTime is how long a request may hold a slot. holdWait is how long other requests wait for it.
	holdTime = time.Minute
	holdWait = 2 * time.Second
	// fenceRetention is the lifetime of a fence. No proposal stays in flight that long.
	fenceRetention = 24 * time.Hour
	// retryAfter is the delay before a task is retried that could not reach another shard.
	retryAfter = 2 * time.Second
)

// errHeld means that another request holds the slot.
var errHeld = errors.New("referrals: the slot is held")

// slot is a stored Slot, whose times and holder are in the record's attributes. DESIGN.md describes booking.
type slot struct {
	record     record.Record
	Start, End time.Time
	// Holder is nil for a free slot.
	Holder *holder
}

// holder identifies the booking that occupies or holds a slot.
type holder struct {
	Person, Appointment string
	// Until is when the hold expires. It is zero once the slot is booked.
	Until time.Time
	// Request lets a retry continue the hold.
	Request record.RequestID
}

// slotFormat is the first byte of a slot's stored attributes. They are binary, because a search decodes them for every
// slot in its range.
const slotFormat = 1

// write returns the write that stores the slot's next version.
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
	c := record.Decoder{Rest: rec.Attributes}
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

// loadSlot reads a slot. An absent slot has version 0.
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

// hold reserves the slot of a new booking, and returns the ID that the booking must use. If an earlier attempt of the
// same request has the slot, that is the earlier attempt's ID.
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
	for pause := 10 * time.Millisecond; ; pause = pacing.Double(pause, 250*time.Millisecond) {
		// Try on a view first. Transactions on a slot are queued, so those of waiting requests would delay the
		// holder's.
		err := c.current(ctx, key.Subject, func(r record.Reader) error {
			_, err := txn.Run(r, key.Subject, rule)
			return err
		})
		if err == nil {
			err = c.Store().Update(service.Preparing(ctx), key.Subject, txn.Repeatable(rule))
		}
		if !errors.Is(err, errHeld) {
			return id, err
		}
		if time.Since(began)+pause > holdWait || service.Pause(ctx, pause) != nil {
			return "", conflict("The slot is being booked by another request")
		}
	}
}

// endHold returns the transaction that books or frees a slot. It does nothing unless the appointment has the slot.
func endHold(key record.Key, appointment string, booked bool) txn.Func {
	return txn.Repeatable(func(tx *txn.Tx) error {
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
	})
}

func fenceKey(person record.Subject, appointment string) record.Key {
	return record.Key{Subject: person, Table: record.BookingFences, Rest: appointment}
}

// settle reports whether a booking occupies its slot. If the booking does not exist, settle writes a fence that
// prevents its creation.
func (s *server) settle(ctx context.Context, person record.Subject, appointment string) (booked bool, err error) {
	now := s.env.Now()
	err = s.env.Store.Update(ctx, person, txn.Repeatable(func(tx *txn.Tx) error {
		made, err := loadState(tx, person, appointment)
		booked = made.hasSlot()
		if err != nil || made.Version != 0 {
			return err
		}
		if fence := fenceKey(person, appointment); tx.Version(fence) == 0 {
			tx.Put(record.Write{Key: fence, Postings: due(now.Add(fenceRetention))})
		}
		return nil
	}))
	return booked, err
}

// slotDue is the task that settles an expired hold, or deletes a slot after the retention period.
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
