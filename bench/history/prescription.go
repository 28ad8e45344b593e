package history

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"vertebra/api/services/prescriptions"
	"vertebra/bench/prescribing"
)

// MessageKind is the kind of a prescription's message.
type MessageKind string

// The kinds of message.
const (
	Order        MessageKind = "order"
	Cancellation MessageKind = "cancellation"
	Release      MessageKind = "release"
	Return       MessageKind = "return"
	Notification MessageKind = "notification"
	Withdrawal   MessageKind = "withdrawal"
	Claim        MessageKind = "claim"
)

// Message is a request body of the prescription service, and the time of its arrival.
type Message struct {
	Kind MessageKind
	At   time.Time
	Body []byte
}

// Prescription is a prescription with its messages in order of arrival.
type Prescription struct {
	ID            string
	Items, Issues int
	Messages      []Message
}

// The courses of therapy.
var (
	acute           = term{"acute", "Short course (acute) therapy"}
	continuous      = term{"continuous", "Continuous long term therapy"}
	repeatDispensed = term{"continuous-repeat-dispensing", "Continuous long term (repeat dispensing)"}
)

// step is something that happens to a prescription.
type step func(*script)

// fates lists what happens to a prescription with one issue, per 1,000. A fate that stops early ends in an expiry.
var fates = [...]struct {
	share int
	steps []step
}{
	{790, []step{(*script).order, (*script).release, (*script).dispense, (*script).claim}},
	{40, []step{(*script).order, (*script).release, (*script).owe, (*script).dispense, (*script).claim}},
	{20, []step{(*script).order, (*script).release, (*script).giveBack, (*script).release, (*script).dispense,
		(*script).claim}},
	{10, []step{(*script).order, (*script).release, (*script).dispense, (*script).withdraw, (*script).dispense,
		(*script).claim}},
	{10, []step{(*script).order, (*script).release, (*script).dispense, (*script).claim, (*script).amendClaim}},
	{15, []step{(*script).postDate, (*script).release, (*script).dispense, (*script).claim}},
	{20, []step{(*script).order, (*script).release, (*script).dispense}},
	{20, []step{(*script).order, (*script).release, (*script).decline}},
	{10, []step{(*script).order, (*script).release, (*script).owe}},
	{10, []step{(*script).order, (*script).release}},
	{25, []step{(*script).order, (*script).cancel}},
	{25, []step{(*script).order}},
	{5, []step{(*script).cancel}}, // the order was lost
}

// script writes the messages of one prescription. Each step advances the clock, and then sends its message.
type script struct {
	*Patient
	Prescription
	rng   *rand.Rand
	now   time.Time
	until time.Time
	err   error

	long           string
	course         term
	lines          []line
	prescriber     *worker
	written, start time.Time
	nominated      bool
	// dispenser is the pharmacy that has the prescription, and issue the index of the current issue.
	dispenser *site
	issue     int
	// released, notified and claimed are the IDs of the latest release response, notification and claim.
	released, notified, claimed string
	// owing is set if the first item has been dispensed in part.
	owing bool
}

// line is an item of a prescription.
type line struct {
	medicine
	id, note string
	// supply is the ID of its latest MedicationDispense.
	supply string
}

// Prescriptions yields the prescriptions that were written in the span, with their messages until its end. A patient
// who has died has none, because the service accepts no order after it has learnt of a death.
func (p *Patient) Prescriptions(span Span) iter.Seq2[Prescription, error] {
	return func(yield func(Prescription, error) bool) {
		if p.dead {
			return
		}
		var today time.Time
		ordinal := 0
		for at, rng := range p.events(streamPrescriptions, p.use, Span{span.From.Truncate(day), span.Until}) {
			ordinal++
			if !at.Truncate(day).Equal(today) {
				today, ordinal = at.Truncate(day), 0
			}
			if at.Before(span.From) {
				continue
			}
			s := p.newScript(rng, at, span.Until, ordinal)
			s.run()
			if (len(s.Messages) > 0 || s.err != nil) && !yield(s.Prescription, s.err) {
				return
			}
		}
	}
}

// prescriptionID returns the ID of the prescription with the given place among the patient's on one day. Random IDs
// would collide in a nation. These have 27 bits for the patient, 12 for the day and 5 for the place, and are then
// scrambled by a multiplication that is one to one.
func (p *Patient) prescriptionID(at time.Time, ordinal int) string {
	days := uint64(at.Unix()) / uint64(day/time.Second)
	n := (p.index<<17 | days%(1<<12)<<5 | uint64(ordinal)) + p.generator.rng(streamPrescriptions, 0, 0).Uint64()
	n = n * 0x9e3779b97f4a7c15 % (1 << 44)
	key := fmt.Sprintf("%06X-%s-%05X", n>>20, (strings.ToUpper(p.practice.ods) + "000000")[:6], n%(1<<20))
	return key + string(prescriptions.CheckCharacter(key))
}

func (p *Patient) newScript(rng *rand.Rand, at, until time.Time, ordinal int) *script {
	s := &script{
		Patient: p, rng: rng, now: at, until: until, written: at, start: at, dispenser: p.pharmacy,
		long: p.practice.uuid(rng), course: acute, nominated: rng.IntN(10) > 0,
		prescriber: &p.practice.staff[rng.IntN(1+rng.IntN(staffSize))],
	}
	s.ID, s.Issues = p.prescriptionID(at, ordinal), 1
	switch draw := rng.IntN(100); {
	case p.use < 50 || draw < 20:
	case draw < 96:
		s.course = continuous
	default:
		s.course, s.Issues = repeatDispensed, pick(rng, 3, 6, 6)
	}
	s.Items = pick(rng, 1, 1, 1, 1, 2, 2, 2, 3, 3, 4)
	if s.course != acute {
		s.Items = min(s.Items, len(p.regular))
	}
	for len(s.lines) < s.Items {
		m := pick(rng, p.regular...)
		if s.course == acute {
			m = common(rng, acuteMedicines[:])
		}
		if !slices.ContainsFunc(s.lines, func(l line) bool { return l.medicine == m }) {
			note := pick(rng, "", "", "", "", "", "Delivery requested", "Monitored dosage system",
				"Brand as before if possible")
			s.lines = append(s.lines, line{medicine: m, id: p.practice.uuid(rng), note: note})
		}
	}
	return s
}

func (s *script) run() {
	if s.course == repeatDispensed {
		s.order()
		for ; s.issue < s.Issues; s.issue++ {
			s.waitUntil(s.start.Add(time.Duration(s.issue) * period))
			s.release()
			s.dispense()
			s.claim()
		}
		return
	}
	draw, fate := s.rng.IntN(1000), 0
	for ; draw >= fates[fate].share; fate++ {
		draw -= fates[fate].share
	}
	for _, step := range fates[fate].steps {
		step(s)
	}
}

func (s *script) wait(low, high time.Duration) { s.now = s.now.Add(between(s.rng, low, high)) }

func (s *script) waitUntil(t time.Time) {
	if t.After(s.now) {
		s.now = t
	}
}

// send adds a message, unless the span has ended.
func (s *script) send(kind MessageKind, body []byte) {
	if s.now.Before(s.until) {
		s.Messages = append(s.Messages, Message{kind, s.now, body})
	}
}

func (s *script) order() {
	signer := s.signers[s.prescriber]
	if signer == nil {
		signer, s.err = prescribing.SelfSigned(s.generator.key(), s.practice.certificate(s.prescriber))
		if s.err != nil {
			return
		}
		s.signers[s.prescriber] = signer
	}
	var body []byte
	body, s.err = signer.Sign(s.practice.encode(s.orderMessage()), s.now)
	s.send(Order, body)
}

func (s *script) postDate() {
	s.start = s.start.Add(between(s.rng, 7*day, period))
	s.order()
	s.waitUntil(s.start)
}

func (s *script) cancel() {
	s.wait(time.Minute, 6*time.Hour)
	for _, l := range s.lines {
		s.wait(time.Second, time.Minute)
		s.send(Cancellation, s.practice.encode(s.cancellationMessage(l)))
	}
}

func (s *script) release() {
	s.wait(5*time.Minute, 2*day)
	s.send(Release, s.dispenser.encode(s.releaseMessage()))
}

// giveBack returns the prescription, and the patient goes to another pharmacy.
func (s *script) giveBack() {
	s.wait(time.Hour, 3*day)
	s.send(Return, s.dispenser.encode(s.returnMessage()))
	s.dispenser = s.generator.pharmacy(s.rng.IntN(pharmacies))
}

func (s *script) notify(status term) {
	s.wait(10*time.Minute, 5*day)
	s.send(Notification, s.dispenser.encode(s.notificationMessage(status)))
	s.owing = status == active
}

func (s *script) dispense() { s.notify(dispensed) }
func (s *script) owe()      { s.notify(active) }
func (s *script) decline()  { s.notify(notDispensed) }

func (s *script) withdraw() {
	s.wait(time.Minute, day)
	s.send(Withdrawal, s.dispenser.encode(s.withdrawalMessage()))
}

func (s *script) claim() {
	s.wait(time.Minute, 10*day)
	s.send(Claim, s.dispenser.encode(s.claimMessage("")))
}

func (s *script) amendClaim() {
	s.wait(time.Hour, 3*day)
	s.send(Claim, s.dispenser.encode(s.claimMessage(s.claimed)))
}
