package referrals

import (
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"vertebra/api/framework/alias"
	"vertebra/api/framework/txn"
)

// The states of an e-referral.
const (
	stateNotBooked           = "NOT_BOOKED"
	stateBooked              = "BOOKED"
	stateRejected            = "REJECTED"
	stateCancelledByProvider = "APPT_CANCELLED_BY_PROVIDER"
	stateCancelledByPatient  = "APPT_CANCELLED_BY_PATIENT"
	stateDidNotAttend        = "DID_NOT_ATTEND"
	stateCancelled           = "CANCELLED_REFERRAL"
)

// cancellationListed is how long a cancelled e-referral stays on the referrer's worklist.
const cancellationListed = 30 * 24 * time.Hour

// priorities are in the order of a worklist. Their indexes are stored in postings.
var priorities = []string{"TWO_WEEK_WAIT", "URGENT", "ROUTINE"}

// choice is the part of a state that only an e-referral has. The state's Sender is the referrer, and its Receiver the
// service of the latest booking.
type choice struct {
	// UBRN is the unique booking reference number.
	UBRN      string  `json:"ubrn"`
	Priority  string  `json:"priority"`
	Specialty string  `json:"specialty,omitempty"`
	Shortlist []party `json:"shortlist"`
	State     string  `json:"state"`
	// Decision explains a rejection or a cancellation.
	Decision decision `json:"decision,omitzero"`
	// Booking is the ID of the latest booking. Start and End are its times, as the slot spells them.
	Booking string `json:"booking,omitempty"`
	Start   string `json:"start,omitempty"`
	End     string `json:"end,omitempty"`
	// Accepted is set once the provider has accepted that booking.
	Accepted bool `json:"accepted,omitempty"`
	// ListedUntil is set while a cancelled referral is on the referrer's worklist.
	ListedUntil time.Time `json:"listedUntil,omitzero"`
}

// decision says why an e-referral was rejected or cancelled. By is 0 at a death.
type decision struct {
	By       side   `json:"by,omitempty"`
	Reason   string `json:"reason,omitempty"`
	Comments string `json:"comments,omitempty"`
}

// hasChoice reports whether the state is that of an e-referral, as opposed to one of its bookings.
func (s state) hasChoice() bool { return s.EReferral && s.Kind == referral }

// shortlisted returns the shortlist's entry for a service number.
func (c choice) shortlisted(number string) (entry party, found bool) {
	if i := slices.IndexFunc(c.Shortlist, func(p party) bool { return p.Service == number }); i >= 0 {
		return c.Shortlist[i], true
	}
	return party{}, false
}

// worklist returns the worklist that an e-referral is on, or "".
func (s state) worklist() string {
	switch c := s.Choice; {
	case !c.ListedUntil.IsZero():
		return listReturned
	case !s.current() || c.State == stateBooked && c.Accepted:
		return ""
	case c.State == stateBooked:
		return listForReview
	case c.State == stateRejected:
		return listRejected
	case c.State == stateDidNotAttend:
		return listReturned
	}
	return listAwaitingBooking
}

// checkBookable returns the error for an e-referral that a side cannot book now.
func (s state) checkBookable(by side) error {
	switch {
	case !s.current():
		return invalidState("The referral has ended")
	case s.Choice.State == stateBooked:
		return invalidState("The referral has a booking. Cancel that first")
	case s.Choice.State == stateRejected && by != sender:
		return invalidState("Only the referrer can book a rejected referral")
	case s.changes() >= maxVersions:
		return inappropriateValue("incomingReferral", "has changed too often to be booked again").
			WithLimit(maxVersions, "versions of a referral")
	}
	return nil
}

// checkUnderReview returns the error for an e-referral that cannot be accepted or rejected.
func (s state) checkUnderReview() error {
	if s.worklist() != listForReview {
		return invalidState("The referral is not under review")
	}
	return nil
}

// cancel ends an e-referral.
func (s *state) cancel(d decision, now time.Time) {
	s.Status, s.Choice.State, s.Choice.Decision = "revoked", stateCancelled, d
	if d.By != sender {
		s.Choice.ListedUntil = now.Add(cancellationListed)
	}
}

// followBooking updates an e-referral in the transaction in which a side changes its booking.
func (n Config) followBooking(tx *txn.Tx, booking state, by side, now time.Time) error {
	old, err := loadState(tx, booking.person(), booking.BasedOn)
	if err != nil || old.Choice.Booking != booking.ID {
		return err
	}
	next := old
	switch {
	case !old.current(): // a death leaves a past booking open
	case booking.Status == "fulfilled":
		next.Status = "completed"
	case booking.Status == "noshow":
		next.Choice.State = stateDidNotAttend
	case booking.hasSlot():
	case by&receiver != 0:
		next.Choice.State = stateCancelledByProvider
	default:
		next.Choice.State = stateCancelledByPatient
	}
	next.touch(now)
	return n.save(tx, old, &next, now)
}

func ubrnName(ubrn string) alias.Name { return alias.Name{Kind: "ubrn", ID: ubrn} }

// addUBRN draws an unused booking reference in the slot of the transaction's patient, and adds its alias. That takes
// 4,096 tries on average. Twelve digits are too few to ignore collisions, as a UUID can.
func addUBRN(tx *txn.Tx, seed [32]byte) (string, error) {
	rng, home := rand.New(rand.NewChaCha8(seed)), tx.Subject().Slot()
	for range 1 << 18 {
		name := ubrnName(strconv.FormatUint(1e11+rng.Uint64N(9e11), 10))
		if name.Subject().Slot() != home {
			continue
		}
		if err := alias.Add(tx, name, tx.Subject()); !errors.Is(err, alias.ErrContended) {
			return name.ID, err
		}
	}
	return "", alias.ErrContended
}
