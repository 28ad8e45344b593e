package referrals

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/alias"
	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/index"
	"vertebra/storage/record"
)

// The two kinds of record, by their resourceType.
const (
	referral    = "ServiceRequest"
	appointment = "Appointment"
)

// yearsKept is the retention period of an ended referral or booking.
const yearsKept = 8

// state holds the fields of a referral or booking that the rules need. The resource is stored separately, to keep this
// small.
type state struct {
	ID   string `json:"id"`
	Kind string `json:"kind"`
	// Number is the NHS number or the placeholder under which the record is stored.
	Number string `json:"number"`
	Status string `json:"status"`
	// Version is 0 for an absent record. Content is the version at which the resource was last replaced.
	Version uint64 `json:"version"`
	Content uint64 `json:"content"`
	// Skipped counts the version numbers that were left out after restores.
	Skipped uint64 `json:"skipped,omitempty"`
	// LastUpdated is meta.lastUpdated, which the client may supply. Created and Changed are in cluster time.
	LastUpdated string    `json:"lastUpdated"`
	Created     time.Time `json:"created"`
	Changed     time.Time `json:"changed"`
	Sender      party     `json:"sender"`
	Receiver    party     `json:"receiver"`
	// Pointer is the ID of the record locator's pointer, if there is one.
	Pointer string `json:"pointer,omitempty"`

	// These fields are set for a referral. Request is the Bundle.id of its latest request, and FirstRequest that of its
	// first. Releases of format 3 do not store FirstRequest; see recoverFirstRequests.
	Category     string `json:"category,omitempty"`
	UseCase      string `json:"useCase,omitempty"`
	Request      string `json:"request,omitempty"`
	FirstRequest string `json:"firstRequest,omitempty"`
	// EncounterStart identifies the contact in which a referral was made. It is empty if the start is not known.
	EncounterStart string `json:"encounterStart,omitempty"`

	// Under a placeholder, Owner is the NHS number once an update has supplied it, and Moved is set once that
	// patient's shard has the record. There, Adopted is set. Unnoted is set until the referral's encounter is noted.
	Owner   string `json:"owner,omitempty"`
	Moved   bool   `json:"moved,omitempty"`
	Adopted bool   `json:"adopted,omitempty"`
	Unnoted bool   `json:"unnoted,omitempty"`

	// These fields are set for a booking. BasedOn is the ID of its referral.
	Slot    string    `json:"slot,omitempty"`
	Start   time.Time `json:"start,omitzero"`
	End     time.Time `json:"end,omitzero"`
	BasedOn string    `json:"basedOn,omitempty"`
	// HeldSlot is set in the copy for a new identity. It is the ID of the slot, and Slot is then what clients see instead.
	HeldSlot string `json:"heldSlot,omitempty"`
	// SelfBooked marks a booking that the patient or a proxy made.
	SelfBooked bool `json:"selfBooked,omitempty"`

	// EReferral marks an e-referral and its bookings. Choice is set for the referral itself.
	EReferral bool   `json:"eReferral,omitempty"`
	Choice    choice `json:"choice,omitzero"`
}

func (s state) person() record.Subject { return record.Subject(s.Number) }

// stateKey returns the key of a state. The record with an empty ID is the guard record that every insert updates.
func stateKey(person record.Subject, id string) record.Key {
	return record.Key{Subject: person, Table: record.Referrals, Rest: id}
}

func (s state) contentKey() record.Key {
	return record.Key{Subject: s.person(), Table: record.ReferralContents, Rest: s.ID + "/" + strconv.FormatUint(s.Content, 10)}
}

// idName returns the name of an ID's alias.
func idName(id string) alias.Name { return alias.Name{Kind: "referral", ID: strings.ToLower(id)} }

// current reports whether a referral is active or on hold, or a booking is booked.
func (s state) current() bool {
	return s.Status == "active" || s.Status == "on-hold" || s.Status == "booked"
}

// open is like current, but excludes a booking whose time has passed.
func (s state) open(now time.Time) bool {
	return s.current() && (s.Kind == referral || s.End.After(now))
}

// hasRequest reports whether a response may name the referral by a Bundle.id.
func (s state) hasRequest(id string) bool {
	return id != "" && (strings.EqualFold(s.Request, id) || strings.EqualFold(s.FirstRequest, id))
}

// hasSlot reports whether a booking keeps its slot busy.
func (s state) hasSlot() bool {
	return slices.Contains([]string{"booked", "arrived", "fulfilled", "noshow"}, s.Status)
}

// slotKey returns the key of a booking's slot.
func (s state) slotKey() record.Key { return slotKey(s.Receiver, cmp.Or(s.HeldSlot, s.Slot)) }

// sidesOf returns the sides of a record for which the caller's organisation acts.
func (c *call) sidesOf(s state) (sides side) {
	actsFor := func(code string) bool {
		return code != "" && code == c.organisation || s.EReferral && slices.Contains(c.actsFor, code)
	}
	if actsFor(s.Sender.Organisation) {
		sides |= sender
	}
	if actsFor(s.Receiver.Organisation) {
		sides |= receiver
	}
	return sides
}

// targets reports whether the target service is one of a record's. For the referrer of an e-referral, that includes its
// own services and the shortlist.
func (c *call) targets(s state) bool {
	target := c.target.party
	return s.Sender.is(target) || s.Receiver.is(target) || s.EReferral && c.sidesOf(s)&sender != 0 &&
		(target.Organisation == c.organisation || slices.ContainsFunc(s.Choice.Shortlist, target.is))
}

// loadState reads a state. It returns the zero state if there is none.
func loadState(r record.Reader, person record.Subject, id string) (state, error) {
	s, _, err := stateTable.Get(r, stateKey(person, id))
	return s, err
}

// guardedStates lists the states under a number.
//
// Guard: the only precondition is the record with an empty Rest, which every insert updates.
func guardedStates(tx *txn.Tx, person record.Subject) ([]state, error) {
	tx.Version(stateKey(person, ""))
	return statesOf(tx.Untracked(), person)
}

// statesOf lists the states under an NHS number or placeholder.
func statesOf(r record.Reader, person record.Subject) (all []state, err error) {
	for rec, err := range r.Scan(person, record.Referrals) {
		if err != nil {
			return nil, err
		}
		if rec.Key.Rest == "" {
			continue
		}
		s, err := stateTable.Value(rec)
		if err != nil {
			return nil, err
		}
		all = append(all, s)
	}
	return all, nil
}

// resource returns the resource as clients see it.
func (s state) resource(r record.Reader) (*fhir.Value, error) {
	content, err := s.content(r)
	if err != nil {
		return nil, err
	}
	return s.applyTo(content), nil
}

// content returns the resource as it was last sent.
func (s state) content(r record.Reader) (*fhir.Value, error) {
	rec, _, err := r.Get(s.contentKey())
	if err != nil {
		return nil, err
	}
	content, err := fhir.ParseJSON(rec.Body)
	if err != nil {
		return nil, txn.ErrCorrupt
	}
	return content, nil
}

// applyTo returns the content with the state's ID, version and status.
func (s state) applyTo(content *fhir.Value) *fhir.Value {
	if s.hasChoice() {
		content = s.serviceRequest(content)
	}
	resource := stamp(content, s.ID, fhir.Object("versionId", strconv.FormatUint(s.Version, 10), "lastUpdated", s.LastUpdated))
	resource.Set("status", fhir.NewString(s.Status))
	return resource
}

// touch sets LastUpdated to now, or just after its old value if that is not earlier.
func (s *state) touch(now time.Time) {
	if last, ok := instant(s.LastUpdated); ok && !now.Truncate(time.Second).After(last) {
		s.LastUpdated = last.Add(time.Millisecond).Format("2006-01-02T15:04:05.000-07:00")
		return
	}
	s.LastUpdated = timestamp(now)
}

// follow gives the state the version after that of old.
func (s *state) follow(tx *txn.Tx, old state) {
	s.Version = tx.NextVersion(stateKey(s.person(), s.ID), old.Version)
	s.Skipped = old.Skipped + s.Version - old.Version - 1
}

// changes returns the number of versions that the record has had.
func (s state) changes() uint64 { return s.Version - s.Skipped }

// save stores next as the version after old. If the new status ends the record, it also removes the pointer and
// schedules the release of the slot.
func (n Config) save(tx *txn.Tx, old state, next *state, now time.Time) error {
	next.follow(tx, old)
	next.Changed = now
	if next.Pointer != "" && !next.current() {
		if err := n.Pointers.Remove(tx, next.person(), next.Pointer); err != nil {
			return err
		}
		next.Pointer = ""
	}
	if old.hasSlot() && !next.hasSlot() {
		followUpTask{Free: next.slotKey().Rest, Of: next.Receiver}.schedule(tx, next.person(), next.ID, now)
	}
	tx.Put(next.write())
	return nil
}

// write returns the write that stores the state, with its search postings and its expiry.
func (s state) write() record.Write {
	write := record.Write{Key: stateKey(s.person(), s.ID), Version: s.Version, Body: encode(s)}
	if s.hasChoice() {
		write.Document, write.Postings = s.worklistEntry()
	} else if s.current() {
		document := index.Document(nil).With(fieldParty, s.Sender.name()).With(fieldParty, s.Receiver.name()).With(fieldID, s.ID)
		if s.Kind == appointment {
			document = document.With(fieldEnd, timestamp(s.End))
		}
		for _, p := range openProfile().Postings(document) {
			write.Postings = append(write.Postings, record.Posting(p))
		}
		write.Document = document
	}
	if until := s.Choice.ListedUntil; !until.IsZero() {
		write.Postings = append(write.Postings, record.Due(until))
	} else if s.Kind == appointment || !s.current() { // a booking that no client has closed ends with its time
		ended := slices.MaxFunc([]time.Time{s.Changed, s.End}, time.Time.Compare)
		write.Postings = append(write.Postings, record.Due(calendar.AddYears(ended, yearsKept)))
	}
	return write
}

// expire is the timer that removes a referral or booking, with its contents and messages, after the retention period.
// Before that, it takes a cancelled e-referral off its worklist.
//
// Guard: contents are written with the state, a precondition. No message is expected years after its last change.
func (n Config) expire(tx *txn.Tx, key record.Key, now time.Time) error {
	s, err := loadState(tx, key.Subject, key.Rest)
	if err == nil && !s.Choice.ListedUntil.IsZero() {
		s.follow(tx, s)
		s.Choice.ListedUntil = time.Time{}
		tx.Put(s.write())
		return nil
	}
	tx.BlindDelete(key)
	if err == nil && s.hasChoice() {
		err = alias.Remove(tx, ubrnName(s.Choice.UBRN), alias.Attempt{})
	}
	if err == nil && s.Pointer != "" {
		err = n.Pointers.Remove(tx, key.Subject, s.Pointer)
	}
	if err != nil {
		return err
	}
	for _, table := range [...]record.Table{record.ReferralContents, record.ReferralMessages} {
		for rec, err := range tx.Untracked().ScanFrom(key.Subject, table, s.ID+"/") {
			if err != nil {
				return err
			}
			if !strings.HasPrefix(rec.Key.Rest, s.ID+"/") {
				break
			}
			tx.BlindDelete(rec.Key)
		}
	}
	if s.Adopted { // the alias and the earlier messages are under the placeholder
		followUpTask{Purge: true}.schedule(tx, key.Subject, "purge/"+s.ID, now)
		return nil
	}
	return alias.Remove(tx, idName(s.ID), alias.Attempt{})
}

// The search for a service's open referrals and bookings, which prevent its deletion.
const (
	openQuery = "referrals/open"

	fieldParty index.Field = 1
	fieldID    index.Field = 2
	fieldEnd   index.Field = 3
)

func (p party) name() string { return p.Organisation + "/" + p.Service }

func openProfile() *index.Profile {
	return &index.Profile{Number: uint8(record.Referrals), Name: "referrals", Composites: []index.Composite{
		{Number: 100 * uint16(record.Referrals), Parts: []index.Part{{Field: fieldParty}}},
		{Number: record.FieldReferralList, Parts: []index.Part{{Field: fieldList}, {Field: fieldOrder}}, Covers: true},
	}}
}

type openArgs struct {
	Of  party     `json:"of"`
	Now time.Time `json:"now"`
}

// openAt is the index.QueryMaker of openQuery.
func openAt(args []byte) (*index.Query, error) {
	var a openArgs
	err := decode(args, &a)
	now := timestamp(a.Now)
	return &index.Query{
		Profile: openProfile(), Limit: 1, Name: openQuery, Args: args,
		Any: [][]index.Criterion{{{Fields: []index.Field{fieldParty}, Op: index.Equal, Values: []string{a.Of.name()}}}},
		Check: func(d index.Document) (index.Match, bool) {
			end := d.First(fieldEnd)
			return index.Match{Subject: strings.Clone(d.First(fieldID)), Score: 1}, end == "" || end > now
		},
	}, err
}

// parties returns the systems that sent and received the record.
func (s state) parties() people.Parties {
	if s.EReferral {
		return people.Parties{Carers: [2]string{s.Sender.Organisation, s.Receiver.Organisation}}
	}
	return people.Parties{Systems: [2]string{s.Sender.Organisation, s.Receiver.Organisation}}
}

// person is a patient, with the referrals and bookings under all of their NHS numbers.
type person struct {
	people.Patient
	numbers []fhir.Number
	dead    bool
	states  []state
}

// personOf reads a patient, and applies their redaction to the response. If set, more is called for each number.
func (c *call) personOf(ctx context.Context, in people.ViewFunc, n fhir.Number, more func(record.Reader, fhir.Number, []state) error) (person, error) {
	p, err := c.readPerson(ctx, in, n, more)
	c.redactFor(p)
	return p, err
}

// redactFor applies a patient's redaction to the response.
func (c *call) redactFor(p person) {
	shown := p.Holder
	if isApplication(c.Caller()) { // it gets only the records that its organisation sent or received
		shown.Restrictions = shown.Restrictions.ForParty()
	}
	c.Redact(careRule, shown)
}

// readPerson is like personOf, but leaves the redaction to the caller.
func (c *call) readPerson(ctx context.Context, in people.ViewFunc, n fhir.Number,
	more func(record.Reader, fhir.Number, []state) error) (p person, err error) {
	c.Audit().AddPatient(record.Subject(n))
	resolved, err := people.Resolve(ctx, in, c.Caller(), n, c.change.Visit(func(r record.Reader, holder people.Holder) error {
		p.numbers = append(p.numbers, holder.Number)
		if holder.Into == "" {
			patient, _, err := r.Get(people.Key(holder.Number))
			if err != nil {
				return err
			}
			p.dead = people.DeathOf(patient.Body).Dead
		}
		states, err := statesOf(r, record.Subject(holder.Number))
		p.states = append(p.states, states...)
		if err != nil || more == nil {
			return err
		}
		return more(r, holder.Number, states)
	}))
	if err == nil && slices.ContainsFunc(p.states, func(s state) bool { return s.EReferral }) {
		err = c.findPredecessors(ctx)
	}
	p.Patient = resolved
	if err != nil || !p.Invalidated {
		return p, err
	}
	// The parties may still end the records of an invalidated number, unless they have been copied to a new identity.
	err = in(ctx, record.Subject(p.Number), func(r record.Reader) error {
		decision, err := people.DecisionOf(r, p.Number)
		if decision.Kind == people.DecidedNewIdentity {
			p.Known, p.states = false, nil
		}
		return err
	})
	return p, err
}

// isCaller reports whether the caller is signed in as this patient.
func (p person) isCaller(c *call) bool {
	return slices.Contains(p.numbers, fhir.Number(c.Caller().Patient))
}

// state returns the patient's referral or booking with an ID, or the zero state.
func (p person) state(kind, id string) state {
	if i := slices.IndexFunc(p.states, func(s state) bool { return s.Kind == kind && strings.EqualFold(s.ID, id) }); i >= 0 {
		return p.states[i]
	}
	return state{}
}

// checkAlive returns the error for a new record of a patient who is unknown or has died.
func (p person) checkAlive() error {
	switch {
	case isPlaceholder(p.Number):
	case !p.Known || p.Invalidated:
		return notFound("person")
	case p.dead:
		return unprocessable("business-rule", "The person has died")
	}
	return nil
}

func tooMany(most int, what string) error {
	return unprocessable("too-costly", fmt.Sprintf("There may be at most %d %s", most, what))
}
