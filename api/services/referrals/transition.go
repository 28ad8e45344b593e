package referrals

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base32"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/ordering"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

const (
	// These limits bound the size of a transaction. maxOpen applies to a patient's open records of each kind, maxStates
	// to all records under one number, and maxVersions to the updates that leave a record open.
	maxOpen     = 100
	maxStates   = 5000
	maxVersions = 500
	// countedFor is how long an open referral counts towards maxOpen. Many never get a response, and so never end.
	countedFor = 30 * 24 * time.Hour
	// maxContentBytes leaves room in a mutation for the other records of a transition.
	maxContentBytes = 900 << 10
	// requestKept is how long a request ID is remembered.
	requestKept = 24 * time.Hour
)

// transition is a request to create or change a referral or booking. It is not safe for concurrent use. Its steps are:
//
//  1. Read the patient and claim the request ID. A retry gets its original response here.
//  2. Find the workflow step and the record, and validate the content.
//  3. For a new booking, hold the slot.
//  4. Prepare the messages for the other party.
//  5. Check the status and write everything, in one transaction on the patient's shard.
//  6. Book or free the slot.
type transition struct {
	// sent is nil for a POST or PUT. focus is the resource as it was sent, and content as it will be stored.
	sent                        *message
	focus, content, encounter   *fhir.Value
	kind, event, reason, status string
	id, lastUpdated             string
	number                      fhir.Number
	source                      provider
	person                      person
	// claimant is the patient whose NHS number the transition supplies for an unidentified record, or nil.
	claimant *person
	// faults are those of the body as it was sent. They are reported after the checks of the workflow.
	faults validate.Faults
	// fromStore is set if content is the stored booking, rather than the body of a request that only changes its status.
	fromStore bool

	step step
	by   side
	// next is the state that was read, with the content's changes. basis is the referral that a booking newly refers
	// to.
	next, basis state
	messages    []outboundMessage
}

// runTransition executes a transition and returns the response. If the record moves from its placeholder to a patient, it
// starts again on that patient's shard.
func (s *server) runTransition(ctx context.Context, c *call, parsed *transition) (fhir.Response, error) {
	return ordering.Run(ctx, s.env, c.Call, c.request, func(ch *ordering.Change) (fhir.Response, error) {
		t := *parsed
		if t.creates() && t.number != "" {
			c.change = ch
		}
		return s.execute(ctx, c, &t)
	})
}

// execute takes a transition through its steps.
func (s *server) execute(ctx context.Context, c *call, t *transition) (resp fhir.Response, err error) {
	if err := s.findPatient(ctx, c, t); err != nil {
		return resp, err
	}
	if err := s.findBasis(ctx, c, t); err != nil {
		return resp, err
	}
	retry, err := c.claim(ctx)
	if err != nil {
		return resp, err
	}
	if retry {
		if resp, err := s.replayResponse(ctx, c, t); err != nil || resp.Status != 0 {
			return resp, err
		}
	}
	resp, err = s.attempt(ctx, c, t)
	if issue := new(fhir.Issue); errors.As(err, &issue) && issue.Status == 409 {
		// The conflict may be with a concurrent attempt of the same request.
		if first, unread := s.replayResponse(ctx, c, t); unread != nil || first.Status != 0 {
			return first, unread
		}
	}
	return resp, err
}

// claim binds the X-Request-Id to this request, and reports whether it is a retry. It rejects reuse of the ID.
func (c *call) claim(ctx context.Context) (retry bool, err error) {
	caller := c.Caller()
	sum := sha256.Sum256([]byte(caller.Application + "\x00" + c.organisation + caller.Patient + "\x00" + strings.ToLower(c.Request().Header("X-Request-Id"))))
	key := record.Key{Subject: record.Subject("referral-request/" + hex.EncodeToString(sum[:])), Table: record.ReferralRequests}
	err = c.Store().Update(ctx, key.Subject, txn.Repeatable(func(tx *txn.Tx) error {
		old, _, err := tx.Get(key)
		switch retry = old.Version != 0; {
		case err != nil:
		case !retry:
			tx.Put(record.Write{Key: key, Body: c.request[:], Postings: due(c.now.Add(requestKept))})
		case !bytes.Equal(old.Body, c.request[:]):
			err = reject(409, "REC_CONFLICT", "duplicate", "The X-Request-Id was used for another message")
		}
		return err
	}))
	return retry, err
}

// replayResponse returns the response that the request has already received, or the zero Answer.
func (s *server) replayResponse(ctx context.Context, c *call, t *transition) (resp fhir.Response, err error) {
	numbers := slices.Clone(t.person.numbers)
	for _, moved := range t.person.states {
		if moved.Adopted && (t.event == referralResponse || strings.EqualFold(moved.ID, t.id)) {
			numbers = append(numbers, placeholderOf(moved.ID))
		}
	}
	for _, n := range numbers {
		resp, err = s.write(ctx, c, t, record.Subject(n), func(*txn.Tx) (fhir.Response, error) { return fhir.Response{}, nil })
		if err != nil || resp.Status != 0 {
			break
		}
	}
	return resp, err
}

// write runs a deduplicated transaction, whose stored outcome is the resulting state.
func (s *server) write(ctx context.Context, c *call, t *transition, person record.Subject, rule service.WriteFunc) (fhir.Response, error) {
	return c.Write(ctx, person, c.request, rule, func(r record.Reader, o record.Outcome) (fhir.Response, error) {
		var made state
		if err := decode(o.Note, &made); err != nil {
			return fhir.Response{}, err
		}
		resource, err := made.resource(r)
		if err != nil {
			return fhir.Response{}, err
		}
		return s.response(c, t, made, resource), nil
	})
}

// attempt takes steps 2 to 6.
func (s *server) attempt(ctx context.Context, c *call, t *transition) (resp fhir.Response, err error) {
	if t.creates() {
		err = cmp.Or(t.person.checkAlive(), s.checkNotClosed(ctx, c))
	}
	if err == nil {
		err = t.plan(c)
	}
	if err == nil && len(t.content.JSON()) > maxContentBytes {
		err = tooLong("The " + t.kind + " itself may have 900 KiB of the message")
	}
	if err := t.faults.Reject(err, invalidContent); err != nil {
		return resp, err
	}
	if t.claimant != nil {
		return resp, s.identify(ctx, c, t)
	}
	if t.event == referralRequest && t.number == "" {
		if err := c.indexRequest(ctx, t); err != nil {
			return resp, err
		}
	}
	if t.by == patient {
		if err := t.keepPatientsFields(ctx, c); err != nil {
			return resp, err
		}
	}
	if c.change != nil {
		if err := c.change.Claim(ctx, t.number); err != nil {
			return resp, err
		}
	}
	books := t.creates() && t.kind == appointment
	if t.creates() {
		err := s.assignIDs(&t.next)
		if err == nil {
			err = t.admit(t.person.states, c.now) // avoids holding a slot needlessly
		}
		if err == nil && books {
			t.next.ID, err = s.hold(ctx, c, t.next)
		}
		if err != nil {
			return resp, err
		}
	}

	var made state
	if err = s.address(ctx, c, t); err == nil {
		resp, err = s.write(ctx, c, t, t.next.person(), c.change.Deciding(func(tx *txn.Tx) (a fhir.Response, err error) {
			var resource *fhir.Value
			if made, resource, err = s.apply(tx, c, t); err == nil {
				a = s.response(c, t, made, resource)
			}
			return a, err
		}))
	}

	// If the rest fails, the slot's timer or the cancellation's follow-up task completes it.
	slot := t.next.slotKey()
	switch {
	case books:
		s.finishHold(ctx, c, t.next, resp, err)
	case err == nil && made.Kind == appointment && !made.hasSlot():
		_ = c.Store().Update(ctx, slot.Subject, endHold(slot, made.ID, false))
	}
	return resp, err
}

// finishHold books or frees a held slot, given the result of the transaction that was to create its booking.
func (s *server) finishHold(ctx context.Context, c *call, booking state, resp fhir.Response, err error) {
	booked, unsettled := true, error(nil)
	if err != nil || !bytes.Contains(resp.Body, []byte(booking.ID)) { // failed, or replayed another attempt
		booked, unsettled = s.settle(ctx, booking.person(), booking.ID)
	}
	slot := booking.slotKey()
	if unsettled == nil {
		_ = c.Store().Update(ctx, slot.Subject, endHold(slot, booking.ID, booked))
	}
}

// checkNotClosed rejects a new record for a service whose organisation has closed. It is not redirected, because the
// successor's services have their own numbers, use cases and slots.
func (s *server) checkNotClosed(ctx context.Context, c *call) error {
	o, _, err := directory.Lookup(ctx, s.env.Store.Within(directory.MaxAge), c.target.Organisation)
	if err == nil && o.Inactive(c.now) {
		return unprocessable("not-supported", "The service takes no new referrals or bookings: its organisation has closed")
	}
	return err
}

// assignIDs draws the ids of a new record and of its pointer. An unidentified record has its id, and needs no pointer.
func (s *server) assignIDs(next *state) error {
	if next.unidentified() {
		return nil
	}
	id, err := alias.NewIDInSlot(s.env.Random, idName("").Kind, "", next.person())
	next.ID = id.ID
	if err == nil && !next.EReferral {
		next.Pointer, err = s.Pointers.NewID(s.env.Random, next.Receiver.Organisation, next.person())
	}
	return err
}

// address prepares the transition's messages for the parties' currently registered mailboxes.
func (s *server) address(ctx context.Context, c *call, t *transition) error {
	for _, p := range [...]*party{&t.next.Sender, &t.next.Receiver} {
		registered := c.target
		if p.is(t.source.party) {
			registered = t.source
		} else if !p.is(registered.party) && p.Service != "" {
			var err error
			if registered, err = c.provider(ctx, p.Service, nil); err != nil {
				return err
			}
		}
		if p.is(registered.party) && registered.Mailbox != "" {
			p.Mailbox = registered.Mailbox
		}
	}

	sides := t.next.sides()
	switch by := t.by & t.step.by; {
	case by == patient:
	case len(sides) == 1:
		sides[0].to.Mailbox = "" // a service is not notified of its own message
	case by == receiver, by == sender|receiver && c.target.is(t.next.Sender):
		sides = sides[1:]
	default:
		sides = sides[:1]
	}
	for _, e := range sides {
		var bundle *fhir.Value
		if t.sent != nil {
			t.focus.SetFirst("id", fhir.NewString(t.next.ID))
			bundle = t.sent.bundle
		} else {
			e.id, e.event, e.reason = derivedID(string(c.request[:]), e.to.name()), t.event, t.reason
			focus, about := t.content.Clone(), t.next
			focus.SetFirst("id", fhir.NewString(t.next.ID))
			for _, p := range t.next.outline().Properties { // a PUT that only changes the status need not repeat these, and cannot change them
				if !t.step.replaces && !t.fromStore && (p.Name != "participant" || focus.Get(p.Name) == nil) {
					focus.Set(p.Name, p.Value)
				}
			}
			about.Changed = c.now
			bundle = about.message(e, focus)
		}
		l, err := s.prepare(ctx, c, t, bundle, e.to)
		if err != nil {
			return err
		}
		t.messages = append(t.messages, l)
	}
	return nil
}

// admit checks a new record against the patient's others. Most referrals never get a response, so an open referral
// blocks a new one only if both come from the same contact with the same sender.
func (t *transition) admit(others []state, now time.Time) error {
	next := t.next
	repeats := func(other state) bool {
		return other.Kind == referral && other.current() && other.Sender.is(next.Sender) && other.Receiver.is(next.Receiver) &&
			other.UseCase == next.UseCase && other.EncounterStart == next.EncounterStart
	}
	switch {
	case next.unidentified() && slices.ContainsFunc(others, func(other state) bool { return other.ID == next.ID }):
		return reject(409, "REC_CONFLICT", "duplicate", "This message has already been accepted")
	case next.EncounterStart != "" && slices.ContainsFunc(others, repeats):
		return conflict("The person has an active referral to this service for this use case. Cancel it first")
	case next.SelfBooked && countSelfBooked(others, next.Receiver, now) >= maxSelfBooked:
		return tooMany(maxSelfBooked, "open bookings that a patient has made at one service")
	case countOpen(others, t.kind, now) >= maxOpen:
		return tooManyOpen(t.kind)
	}
	return nil
}

// countOpen counts the bookings to come, or the recent open referrals.
func countOpen(states []state, kind string, now time.Time) (open int) {
	for _, s := range states {
		counts := kind == appointment || now.Sub(s.Created) < countedFor
		if counts && s.Kind == kind && s.open(now) {
			open++
		}
	}
	return open
}

func tooManyOpen(kind string) error {
	return tooMany(maxOpen, "open records of the type "+kind+" for one person")
}

// forward delivers a response to a referral that is already completed, without changing the referral.
//
// Harmless: concurrent responses can only exceed the limit slightly.
func (t *transition) forward(tx *txn.Tx, completed state) (*fhir.Value, error) {
	kept := 0
	for rec, err := range tx.Untracked().ScanFrom(completed.person(), record.ReferralMessages, completed.ID+"/") {
		if err != nil {
			return nil, err
		}
		if !strings.HasPrefix(rec.Key.Rest, completed.ID+"/") {
			break
		}
		if strings.Count(rec.Key.Rest, "/") == 1 { // not a part of a large message
			kept++
		}
	}
	if kept > maxVersions {
		return nil, tooMany(maxVersions, "messages about one "+t.kind)
	}
	for _, l := range t.messages {
		l.send(tx)
	}
	return completed.resource(tx.Untracked())
}

// outcome returns the stored outcome of the request that produced the state.
func (s state) outcome() record.Outcome {
	return record.Outcome{Status: 200, Version: s.Version, Subject: s.person(), Note: encode(s)}
}

// apply is the transaction function of a transition. It returns the new state and its resource.
func (s *server) apply(tx *txn.Tx, c *call, t *transition) (next state, resource *fhir.Value, err error) {
	person := t.next.person()
	old, err := loadState(tx, person, t.next.ID)
	if err != nil {
		return next, nil, err
	}
	if t.event == referralResponse && old.Status == "completed" && old.Owner == "" {
		tx.SetOutcome(c.request, old.outcome())
		resource, err = t.forward(tx, old)
		return old, resource, err
	}
	next = t.next
	if t.creates() {
		next.LastUpdated = t.lastUpdated
		err = s.create(tx, c, t)
	} else {
		next, err = t.advance(old, c)
	}
	if err != nil {
		return next, nil, err
	}
	next.Status = t.status
	if next.LastUpdated == "" {
		next.touch(c.now)
	}
	if t.event == referralRequest && t.sent != nil {
		next.Request = t.sent.bundle.Get("id").Str()
		if t.creates() {
			next.FirstRequest = next.Request
		}
	}

	if next.Unnoted && !next.unidentified() && t.step.replaces {
		next.Unnoted = false
		if err := t.noteEncounter(tx, c.now); err != nil {
			return next, nil, err
		}
	}
	if t.basis.person() == person {
		if basis, err := loadState(tx, person, t.basis.ID); err != nil {
			return next, nil, err
		} else if basis.Status != "active" {
			return next, nil, conflict("The referral that basedOn names is not active")
		}
	}
	if t.creates() {
		others, err := guardedStates(tx, person)
		if err != nil {
			return next, nil, err
		}
		if len(others) >= maxStates {
			return next, nil, tooMany(maxStates, "referrals and bookings of one person")
		}
		// Update the guard record, so that concurrent inserts conflict.
		tx.Put(record.Write{Key: stateKey(person, "")})
		elsewhere := slices.DeleteFunc(slices.Clone(t.person.states), func(s state) bool { return s.person() == person })
		if err := t.admit(append(others, elsewhere...), c.now); err != nil {
			return next, nil, err
		}
	}

	if t.step.replaces {
		next.Content = old.Version + 1
		// An update may name another of the patient's numbers, which an unmerge would give to another patient.
		numbers := append([]fhir.Number{fhir.Number(person)}, t.person.numbers...)
		content := people.WithSurvivingNumber(t.content.JSON(), slices.Compact(numbers))
		tx.BlindWrite(record.Write{Key: next.contentKey(), Version: 1, Body: content})
	}
	if err := s.save(tx, old, &next, c.now); err != nil {
		return next, nil, err
	}
	if old.EReferral {
		if err := s.followBooking(tx, next, t.by, c.now); err != nil {
			return next, nil, err
		}
	}
	for _, l := range t.messages {
		l.send(tx)
	}
	tx.SetOutcome(c.request, next.outcome())
	if t.step.replaces {
		return next, next.applyTo(t.content), nil
	}
	resource, err = next.resource(tx.Untracked())
	return next, resource, err
}

// create adds the alias of a new record. If the record has an NHS number, it also adds the pointer and, for a referral,
// the encounter. E-referrals have neither.
func (s *server) create(tx *txn.Tx, c *call, t *transition) error {
	next, person := t.next, t.next.person()
	// Reading the Patient makes a concurrent death or merge either visible here, or later than the new record.
	patient, _, err := tx.Get(people.Key(fhir.Number(person)))
	switch _, merged := people.SupersededBy(patient); {
	case err != nil:
	case merged != (person != record.Subject(t.person.Number)), !merged && people.DeathOf(patient.Body).Dead:
		err = staleRequest()
	case merged: // a death is recorded in the survivor's shard, so check for one again after the commit
		followUpTask{}.schedule(tx, person, "death/"+next.ID, c.now)
	}
	if err == nil {
		err = alias.Add(tx, idName(next.ID), person)
	}
	if errors.Is(err, alias.ErrContended) && next.unidentified() { // a concurrent try of the same request was first
		err = conflict("This message has already been accepted")
	}
	if err != nil {
		return err
	}
	if t.kind == appointment {
		if tx.Version(fenceKey(person, next.ID)) != 0 {
			err = staleRequest()
		}
	} else if !next.unidentified() && !next.EReferral {
		err = t.noteEncounter(tx, c.now)
	}
	if err != nil || next.Pointer == "" {
		return err
	}
	return s.Pointers.Add(tx, s.pointerTo(next), c.now)
}

// noteEncounter adds the referral's Encounter to the patient's recent contacts.
func (t *transition) noteEncounter(tx *txn.Tx, now time.Time) error {
	return addContacts(tx, now, contactAt(t.source, t.encounter, derivedID(t.next.ID, "encounter"), t.next.UseCase, now))
}

// pointerTo returns the record locator's pointer to a referral or booking.
func (s *server) pointerTo(target state) service.Pointer {
	snomed, event := "3457005", referralRequest
	if target.Kind == appointment {
		snomed, event = "749001000000101", bookingRequest
	}
	return service.Pointer{ID: target.Pointer, Person: fhir.Number(target.Number), Custodian: target.Receiver.Organisation, Type: snomed,
		URL: s.url(target.Kind+"/"+target.ID, nil), ContentType: contentType, Format: fhir.Coding{System: eventSystem, Code: event}}
}

// advance returns the state after an update or a response, except for the new status.
func (t *transition) advance(old state, c *call) (state, error) {
	next := old
	next.Sender, next.Receiver = t.next.Sender, t.next.Receiver
	if t.step.replaces {
		next.Category, next.UseCase, next.BasedOn = t.next.Category, t.next.UseCase, t.next.BasedOn
		next.EncounterStart = t.next.EncounterStart
	}
	stored, _ := instant(old.LastUpdated)
	sent, dated := instant(t.lastUpdated)
	match := c.Request().Header("If-Match")
	switch {
	case old.Version == 0:
		return next, notFound(t.kind)
	case old.Owner != "":
		return next, errMoved
	case !among(t.step.from, old.Status):
		return next, conflict("The " + t.kind + " is " + old.Status + ", and cannot become " + t.status)
	case old.changes() >= maxVersions && among(t.step.from, t.status):
		return next, tooMany(maxVersions, "changes of one "+t.kind+" that do not end it")
	case t.event == referralResponse:
		next.FirstRequest = cmp.Or(old.FirstRequest, t.next.FirstRequest)
		if !next.hasRequest(t.respondsTo()) {
			return next, conflict("The referral has been updated since the request that this message answers")
		}
	case t.sent == nil && match != "":
		if strings.Trim(strings.TrimPrefix(match, "W/"), `"`) != strings.Trim(fhir.ETag(old.Version), `W/"`) {
			return next, conflict("The Appointment has changed since it was read: If-Match is not its ETag")
		}
	case t.sent == nil && !dated:
		return next, conflict("A PUT needs If-Match, or the newest meta.lastUpdated")
	case dated && sent.Before(stored):
		return next, conflict("The " + t.kind + " has changed since the time of meta.lastUpdated")
	}
	switch {
	case t.by == patient: // the organisations see this time, so it is not the patient's to choose
		next.touch(c.now)
	case dated && (sent.After(stored) || t.sent != nil && sent.Equal(stored)):
		next.LastUpdated = t.lastUpdated
	case t.event != referralResponse:
		next.touch(c.now)
	}
	return next, nil
}

// references encodes references that are read out by phone. It omits I, L, O and U.
var references = base32.NewEncoding("0123456789ABCDEFGHJKMNPQRSTVWXYZ")

// response returns the response to a transition that resulted in the given state.
func (s *server) response(c *call, t *transition, made state, resource *fhir.Value) fhir.Response {
	if t.sent == nil {
		return fhir.Response{Status: 200, Version: made.Version, Body: resource.JSON(), Header: map[string]string{"Location": s.url(appointment+"/"+made.ID, nil)}}
	}
	var encounter *fhir.Value
	if t.creates() && t.kind == referral {
		sum := sha256.Sum256([]byte(made.ID))
		letters := references.EncodeToString(sum[:5])
		encounter = fhir.Object("resourceType", "Encounter", "id", derivedID(made.ID, "planned"),
			"identifier", fhir.Array(fhir.Object("value", "R-"+letters[:4]+"-"+letters[4:])), "status", "planned", "class", classOf(t.encounter),
			"subject", patientReference(t.person.Number), "basedOn", fhir.Array(fhir.Object("reference", "urn:uuid:"+made.ID)))
	}
	e := envelope{id: derivedID(string(c.request[:]), "answer"), event: t.event, reason: t.reason, from: c.target.party, to: t.source.party, answers: t.sent.bundle.Get("id").Str()}
	return fhir.Response{Status: 200, Body: e.message(timestamp(made.Changed), resource, encounter).JSON()}
}
