package referrals

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/fhir/params"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// Limits of slots.
const (
	maxSlotsAtOnce = 500
	maxSlots       = 200_000
	maxSlotBytes   = 1500
	maxSlotDays    = 31
	maxSlotRange   = maxSlotDays * 24 * time.Hour
	slotKept       = 90 * 24 * time.Hour
)

// slotKey returns the key of a service's slot. The record with an empty ID holds the number of slots.
func slotKey(of party, id string) record.Key {
	return record.Key{Subject: record.Subject("slots/" + of.Organisation + "/" + of.Service), Table: record.TimeSlots, Rest: id}
}

// slotID returns a version 7 UUID whose timestamp is the slot's start, so that IDs sort by time.
func slotID(start time.Time, random [10]byte) string {
	var id uuid.UUID
	binary.BigEndian.PutUint64(id[:], uint64(start.UnixMilli())<<16)
	copy(id[6:], random[:])
	id[6], id[8] = id[6]&0x0f|0x70, id[8]&0x3f|0x80
	return id.String()
}

// countSlots adjusts a service's number of slots, and enforces maxSlots.
func countSlots(tx *txn.Tx, more int) error {
	key := record.Key{Subject: tx.Subject(), Table: record.TimeSlots}
	counter, _, err := tx.Get(key)
	count, _ := binary.Varint(counter.Body)
	if count += int64(more); err == nil && more > 0 && count > maxSlots {
		return unprocessable("too-costly", fmt.Sprintf("A service may have %d slots", maxSlots))
	}
	tx.Put(record.Write{Key: key, Body: binary.AppendVarint(nil, count)})
	return err
}

// parseSlots validates the body of POST /Slot, and returns the slots as they are stored. Their ids are derived from the
// request. late is the error for a slot that has already begun; it applies to a first request, but not to its retry.
func parseSlots(body []byte, of party, request record.RequestID, now time.Time) (slots []slot, late, err error) {
	bundle, err := parseResource(body, "Bundle")
	if err != nil {
		return nil, nil, err
	}
	slots, late, err = readSlots(bundle, of, request, now)
	if faults := contentRules.Check(bundle); faults != nil {
		return nil, nil, faults.Reject(cmp.Or(err, late), invalidContent)
	}
	return slots, late, err
}

// readSlots is parseSlots without the validation of the fields that the service does not read.
func readSlots(bundle *fhir.Value, of party, request record.RequestID, now time.Time) (slots []slot, late, err error) {
	entries := bundle.Get("entry").List()
	switch {
	case bundle.Get("type").Str() != "collection" || len(entries) == 0:
		return nil, nil, badContent("structure", "The body must be a Bundle of type collection with at least one Slot")
	case len(entries) > maxSlotsAtOnce:
		return nil, nil, unprocessable("too-costly", fmt.Sprintf("A request may offer %d slots", maxSlotsAtOnce))
	}
	for i, entry := range entries {
		sent, at := entry.Get("resource"), fmt.Sprintf("entry[%d]: ", i)
		start, hasStart := instant(sent.Get("start").Str())
		end, hasEnd := instant(sent.Get("end").Str())
		switch {
		case sent.Get("resourceType").Str() != "Slot":
			return nil, nil, badContent("structure", at+"the resource must be a Slot")
		case sent.Get("status") == nil || sent.Get("start") == nil || sent.Get("end") == nil:
			return nil, nil, badContent("required", at+"a Slot has status, start and end")
		case sent.Get("status").Str() != "free":
			return nil, nil, badContent("value", at+"status must be free")
		case !hasStart || !hasEnd:
			return nil, nil, badContent("value", at+"start and end must be times with an offset, such as 2026-11-04T10:20:00+00:00")
		case !start.Before(end):
			return nil, nil, badContent("invariant", at+"start must come before end")
		case !start.After(now) && late == nil:
			late = badContent("invariant", at+"start must be in the future")
		}
		random := sha256.Sum256(binary.AppendUvarint(request[:], uint64(i)))
		id := slotID(start, [10]byte(random[:]))
		stored := fhir.Object("resourceType", "Slot", "id", id, "serviceCategory", sent.Get("serviceCategory"), "appointmentType", sent.Get("appointmentType"),
			"schedule", fhir.Object("reference", "Schedule/"+of.Service), "status", "free", "start", sent.Get("start"), "end", sent.Get("end"), "comment", sent.Get("comment")).JSON()
		if len(stored) > maxSlotBytes {
			return nil, nil, tooLong(at + fmt.Sprintf("a Slot has at most %d bytes", maxSlotBytes))
		}
		slots = append(slots, slot{record: record.Record{Key: slotKey(of, id), Body: stored}, Start: start, End: end})
	}
	return slots, late, nil
}

// OfferSlots implements vertebrav1.ReferralsServer.
func (s *server) OfferSlots(ctx context.Context, r *vertebrav1.ReferralsBodyRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, operation{name: "OfferSlots", writes: true, body: service.Body(r.GetBody())}, func(ctx context.Context, c *call) (fhir.Response, error) {
		if c.target.Organisation != c.organisation {
			return fhir.Response{}, forbidden("Only the organisation that provides a service may offer its slots")
		}
		slots, late, err := parseSlots(c.body, c.target.party, c.request, c.now)
		if err != nil {
			return fhir.Response{}, err
		}
		offered := fhir.Bundle{Type: "collection", OmitTotal: true}
		for _, one := range slots {
			url := s.url("Slot/"+one.record.Key.Rest, nil)
			offered.Entries = append(offered.Entries, fhir.Entry{FullURL: url, Resource: one.record.Body})
		}
		return c.write(ctx, slots[0].record.Key.Subject, func(tx *txn.Tx, _ *record.Outcome) error {
			if late != nil {
				return late
			}
			added := 0
			for _, one := range slots {
				// The slot exists if the request is retried after its outcome has expired. It may have been booked
				// since.
				if tx.Version(one.record.Key) == 0 {
					tx.Put(one.write())
					added++
				}
			}
			return countSlots(tx, added)
		}, func(record.Outcome) fhir.Response {
			return fhir.Response{Status: 200, Body: offered.JSON()}
		})
	})
}

// DeleteSlot implements vertebrav1.ReferralsServer.
func (s *server) DeleteSlot(ctx context.Context, r *vertebrav1.ReferralsIDRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, operation{name: "DeleteSlot", writes: true, id: r.GetId()}, func(ctx context.Context, c *call) (fhir.Response, error) {
		if c.target.Organisation != c.organisation {
			return fhir.Response{}, forbidden("Only the organisation that provides a service may take its slots back")
		}
		key := slotKey(c.target.party, r.GetId())
		return c.write(ctx, key.Subject, func(tx *txn.Tx, _ *record.Outcome) error {
			switch old, err := loadSlot(tx, key); {
			case err != nil:
				return err
			case old.record.Version == 0:
				return notFound("slot")
			case old.Holder != nil:
				return conflict("The slot is busy")
			}
			tx.Delete(key)
			return countSlots(tx, -1)
		}, func(record.Outcome) fhir.Response { return deleted("Slot") })
	})
}

// slotQuery holds the parameters of GET /Slot.
type slotQuery struct {
	free, busy bool
	from, to   time.Time
	// after is the ID of the last slot on the previous page.
	after string
}

func parseSlotQuery(p parameters, target string) (q slotQuery, err error) {
	status, err := p.one("status", true)
	if err != nil {
		return q, err
	}
	for value := range strings.SplitSeq(status, ",") {
		switch strings.TrimSpace(value) {
		case "free":
			q.free = true
		case "busy":
			q.busy = true
		default:
			return q, badRequest("value", "The parameter status must be free, busy, or both with a comma between them")
		}
	}
	for _, value := range p["start"] {
		bound, text := params.CutPrefix(value)
		at, ok := instant(withPlus(text))
		switch {
		case ok && bound == params.Ge && q.from.IsZero():
			q.from = at
		case ok && bound == params.Le && q.to.IsZero():
			q.to = at
		default:
			return q, badRequest("value", "The parameter start must come once with ge and once with le, each before a time with an offset")
		}
	}
	includes := params.List(p["_include"])
	actor, err := p.one("Schedule.actor:HealthcareService", false)
	if err == nil {
		q.after, err = p.one("_after", false)
	}
	switch {
	case err != nil:
		return q, err
	case q.from.IsZero() || q.to.IsZero():
		return q, badRequest("required", "The parameter start is needed twice, with ge and with le")
	case !slices.Contains(includes, "Slot:schedule") || !slices.Contains(includes, "Schedule:actor:HealthcareService"):
		return q, badRequest("required", "The parameter _include is needed with Slot:schedule and with Schedule:actor:HealthcareService")
	case actor != "" && actor != target && tokenIn(actor, serviceSystem) != target:
		return q, badRequest("value", "The parameter Schedule.actor:HealthcareService must be the number of the target service")
	case q.to.Before(q.from):
		return q, badRequest("value", "The range of start ends before it begins")
	case q.to.Sub(q.from) > maxSlotRange && q.to.After(calendar.AddDays(q.from, maxSlotDays)):
		// The hour that is gained when the clocks go back does not count.
		return q, unprocessable("too-costly", "The range of start may be 31 days")
	}
	return q, nil
}

// SearchSlots implements vertebrav1.ReferralsServer. A slot that is held is shown as busy. Patients see only free ones.
func (s *server) SearchSlots(ctx context.Context, r *vertebrav1.SearchSlotsRequest) (*httpbody.HttpBody, error) {
	return s.serve(ctx, operation{name: "SearchSlots", selfBooking: true}, func(ctx context.Context, c *call) (fhir.Response, error) {
		set := searchset{kind: "Slot", query: service.Parameters(r)}
		q, err := parseSlotQuery(parameters(set.query), c.target.Service)
		if err != nil {
			return fhir.Response{}, err
		}
		q.busy = q.busy && !c.byPatient()
		const timeBytes = len("00000000-0000") // the timestamp in an ID
		first, last := slotKey(c.target.party, slotID(q.from, [10]byte{})[:timeBytes]), slotID(q.to, [10]byte{})[:timeBytes]
		err = c.current(ctx, first.Subject, func(r record.Reader) error {
			for rec, err := range r.ScanFrom(first.Subject, record.TimeSlots, first.Rest) {
				if err != nil || rec.Key.Rest[:timeBytes] > last {
					return err
				}
				one, err := decodeSlot(rec)
				if err != nil {
					return err
				}
				if one.Holder == nil && !q.free || one.Holder != nil && !q.busy {
					continue
				}
				switch set.total++; {
				case rec.Key.Rest <= q.after || set.next != nil:
				case len(set.matches) == maxSlotsAtOnce:
					set.next = maps.Clone(set.query)
					set.next.Set("_after", set.matches[len(set.matches)-1].Get("id").Str())
				default:
					resource, err := one.resource()
					if err != nil {
						return err
					}
					set.matches = append(set.matches, resource)
				}
			}
			return nil
		})
		if err != nil {
			return fhir.Response{}, err
		}
		if set.matches != nil {
			actor := fhir.Object("reference", services.kind+"/"+c.target.resource.Get("id").Str())
			set.includes = []*fhir.Value{fhir.Object("resourceType", "Schedule", "id", c.target.Service, "active", true, "actor", fhir.Array(actor)), c.target.resource}
		}
		return s.searchResponse(set), nil
	})
}
