package referrals

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

const (
	// workflow is the mailbox workflow of the service's messages.
	workflow = "BARS_MESSAGE"

	// The body of an eventMessage is the Key.Rest of a stored message. That of an eventEnded is the ID of a referral or
	// booking that ended because the patient died.
	eventMessage = "referral-message"
	eventEnded   = "referral-ended"

	// partBytes is the size of the parts of a message that is larger than service.MaxNoticeBytes.
	partBytes = 256 << 10
	// partWait is how long parts are kept if their message is never committed.
	partWait = 24 * time.Hour
)

// outboundMessage is a message for one mailbox. The Bundle is the record's body, and the exported fields are its attributes.
type outboundMessage struct {
	key    record.Key
	bundle []byte

	Mailbox string `json:"mailbox,omitempty"`
	LocalID string `json:"localId"`
	Subject string `json:"subject"`
	Parts   int    `json:"parts,omitempty"`
	// Headers holds the request headers that identify the sender and the purpose.
	Headers map[string]string `json:"headers,omitempty"`
}

func (l outboundMessage) parts() service.Parts {
	return service.Parts{Table: l.key.Table, ID: l.key.Rest, Count: l.Parts}
}

// prepare redacts a Bundle and addresses it. If it is large, prepare also stores it in parts.
func (s *server) prepare(ctx context.Context, c *call, t *transition, bundle *fhir.Value, to party) (outboundMessage, error) {
	name, err := service.NewUUID(s.env.Random)
	if err != nil {
		return outboundMessage{}, err
	}
	l := outboundMessage{
		key:     record.Key{Subject: t.next.person(), Table: record.ReferralMessages, Rest: t.next.ID + "/" + name},
		Mailbox: to.Mailbox, LocalID: bundle.Get("id").Str(), Subject: t.event + "|" + t.reason + "|" + t.status, Headers: map[string]string{},
	}
	for _, name := range [...]string{"X-Request-Id", "X-Correlation-Id", "NHSD-Requesting-Practitioner", "NHSD-Requesting-Software", "use-context"} {
		if value := c.Request().Header(name); value != "" {
			l.Headers[name] = value
		}
	}
	l.bundle, err = t.person.Restrictions.ForParty().JSON(bundle.JSON())
	if err != nil || len(l.bundle) <= service.MaxNoticeBytes {
		return l, err
	}
	for part := range slices.Chunk(l.bundle, partBytes) {
		write := record.Write{Key: l.parts().Key(l.key.Subject, l.Parts), Version: 1, Body: part, Postings: due(c.now.Add(partWait))}
		err := s.env.Store.Update(ctx, l.key.Subject, txn.Repeatable(func(tx *txn.Tx) error {
			tx.BlindWrite(write)
			return nil
		}))
		if err != nil {
			return l, err
		}
		l.Parts++
	}
	l.bundle = nil
	return l, nil
}

// send stores the message and emits the event that delivers it.
func (l outboundMessage) send(tx *txn.Tx) {
	tx.BlindWrite(record.Write{Key: l.key, Version: 1, Attributes: encode(l), Body: l.bundle})
	if l.Mailbox != "" {
		tx.Emit(record.Event{Type: eventMessage, Subject: l.key.Subject, Body: []byte(l.key.Rest)})
	}
}

// recoverFirstRequests fills in FirstRequest where it is not stored, if t is a response that matches none of the
// patient's referrals without it.
func (c *call) recoverFirstRequests(ctx context.Context, t *transition, p person) error {
	if t.event != referralResponse || t.recordAmong(p, c.target.party).Version != 0 {
		return nil
	}
	for i, s := range p.states {
		if s.Kind != referral || s.FirstRequest != "" || s.Version == 1 || !s.Receiver.is(t.source.party) {
			continue
		}
		subject := s.person()
		if s.Adopted { // its first messages stay under the placeholder
			subject = record.Subject(placeholderOf(s.ID))
		}
		err := c.current(ctx, subject, func(r record.Reader) (err error) {
			p.states[i].FirstRequest, err = firstRequest(r, subject, s.ID)
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// firstRequest returns the Bundle.id of the stored message that created a referral, or "".
func firstRequest(r record.Reader, subject record.Subject, id string) (string, error) {
	for rec, err := range r.ScanFrom(subject, record.ReferralMessages, id+"/") {
		if err != nil || !strings.HasPrefix(rec.Key.Rest, id+"/") {
			return "", err
		}
		var l outboundMessage // the parts of a large message have no attributes
		if decode(rec.Attributes, &l) == nil && strings.HasPrefix(l.Subject, referralRequest+"|new|") {
			return l.LocalID, nil
		}
	}
	return "", nil
}

// sweepPart is the timer that deletes a part whose message was never committed.
func sweepPart(tx *txn.Tx, key record.Key, now time.Time) error {
	message := key
	message.Rest = key.Rest[:max(0, strings.LastIndexByte(key.Rest, '/'))]
	if _, sent, err := tx.Untracked().Get(message); err != nil {
		return err
	} else if !sent {
		return deleteExpired(tx, key, now)
	}
	part, _, err := tx.Get(key)
	tx.Put(record.Write{Key: key, Body: bytes.Clone(part.Body)})
	return err
}

// notifications is the Notify hook. It skips a corrupt record, because an error would block the shard's later events.
func notifications(r record.Reader, e service.Event) (notices []service.Notice, err error) {
	notice := service.Notice{ID: "referrals/" + e.Position, Workflow: workflow, ContentType: contentType, Parts: service.Parts{Table: record.ReferralMessages}}
	switch e.Type {
	case eventMessage:
		l := outboundMessage{key: record.Key{Subject: e.Subject, Table: record.ReferralMessages, Rest: string(e.Body)}}
		rec, found, err := r.Get(l.key)
		if err != nil || !found || decode(rec.Attributes, &l) != nil {
			return nil, err
		}
		notice.Mailbox, notice.LocalID, notice.Subject, notice.Body, notice.Parts = l.Mailbox, l.LocalID, l.Subject, bytes.Clone(rec.Body), l.parts()
		return []service.Notice{notice}, nil
	case eventEnded:
		var s state // an ended record no longer changes
		rec, found, err := r.Get(stateKey(e.Subject, string(e.Body)))
		if err != nil || !found || decode(rec.Body, &s) != nil {
			return nil, err
		}
		event := referralRequest
		if s.Kind == appointment {
			event = bookingRequest
		}
		for _, side := range s.sides() {
			if side.to.Mailbox == "" {
				continue
			}
			side.id, side.event, side.reason = derivedID(s.ID, "ended", side.to.name()), event, "update"
			notice.ID = "referrals/" + e.Position + "/" + side.to.name()
			notice.Mailbox, notice.LocalID, notice.Subject = side.to.Mailbox, side.id, event+"|update|"+s.Status
			notice.Body = s.message(side, s.applyTo(s.outline())).JSON() // both sides already have the full content
			notices = append(notices, notice)
		}
	}
	return notices, nil
}

// outline builds a minimal resource from the state, which is enough to identify the referral or booking.
func (s state) outline() *fhir.Value {
	patient := patientReference(fhir.Number(s.Number))
	if s.Kind == referral {
		return fhir.Object("resourceType", referral, "intent", "plan", "subject", patient,
			"category", fhir.Array(concept(coding(categorySystem, s.Category), coding(useCaseSystem, s.UseCase))))
	}
	return fhir.Object("resourceType", appointment, "start", timestamp(s.Start), "end", timestamp(s.End),
		"slot", fhir.Array(fhir.Object("reference", "Slot/"+s.Slot)), "participant", fhir.Array(fhir.Object("actor", patient, "status", "accepted")))
}

// sides returns an envelope for each party, with the other as its sender. The receiver's comes first.
func (s state) sides() []envelope {
	both := []envelope{{from: s.Sender, to: s.Receiver}, {from: s.Receiver, to: s.Sender}}
	if s.Sender.is(s.Receiver) {
		return both[:1]
	}
	return both
}

// message returns the Bundle for a change that no client sent as a message. It modifies focus.
func (s state) message(e envelope, focus *fhir.Value) *fhir.Value {
	patient := fhir.Object("resourceType", "Patient", "id", derivedID(e.id, "patient"))
	if !s.unidentified() {
		patient.Set("identifier", fhir.Array(identifier(people.NumberSystem, s.Number)))
	}
	for _, reference := range patientReferences(focus) {
		if isPatientReference(reference) {
			reference.Set("reference", fhir.NewString("urn:uuid:"+patient.Get("id").Str()))
		}
	}
	return e.message(timestamp(s.Changed), focus, patient)
}

// patientReferences returns the references in a ServiceRequest or Appointment that may refer to the patient.
func patientReferences(focus *fhir.Value) []*fhir.Value {
	all := []*fhir.Value{focus.Get("subject")}
	for _, participant := range focus.Get("participant").List() {
		all = append(all, participant.Get("actor"))
	}
	return fhir.Array(all...).Items
}
