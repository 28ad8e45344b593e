package e2e

import (
	"context"
	"strconv"
	"sync"
	"testing"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/storage/record"
)

func TestTheLoserOfTwoBookingsFreesItsSlot(t *testing.T) {
	t.Parallel()
	for at := 1; at <= 2; at++ { // the rival overtakes the hold, or the booking
		r := newERSRig(t)
		ubrn, slot, count := r.shortlist(self), r.slotAt(nearClinic), 0
		r.stepped.fault = func(context.Context, func()) error {
			if count++; count == at {
				r.choose(referrer, ubrn, farClinic).is(201)
			}
			return nil
		}
		r.ers(referred, "POST", "/Appointment", slotChoiceBody(self, ubrn, "1", nearClinic, slot)).is(409)
		r.ers(referred, "GET", ersSlots+nearClinic, "").is(200, "total", "1")
		r.mailed("X26ABC3 booking-request|new|booked")
	}
}

// TestOneBookingForAnEReferral has two referrals compete for two slots, each through several clients, while the
// provider rejects some bookings. A fifth of the mutations are lost, applied without a response or applied late, and
// clock jumps expire holds. After every mutation, no slot and no referral may have two bookings, and each referral
// must agree with its booking.
func TestOneBookingForAnEReferral(t *testing.T) {
	t.Parallel()
	bookings := 0
	for round := range *bookingRounds {
		r, numbers := newERSRig(t), []string{self, someone}
		ubrns, slots := []string{r.shortlist(self), r.shortlist(someone)}, []string{r.slotAt(nearClinic), r.slotAt(nearClinic)}
		states, busy := map[string]gjson.Result{}, 0
		r.stepped.applied = func(m record.Mutation) {
			for _, w := range m.Writes {
				if w.Key.Table == record.Referrals {
					states[w.Key.Rest] = gjson.Parse(string(w.Body))
				}
			}
			busy = checkEReferralBookings(t, round, states)
		}
		var kept sync.Map
		r.underFaults(uint64(round), func(i int) {
			ubrn := ubrns[i%2]
			for range 2 {
				version := r.read(referrer, ubrn).get("meta.versionId")
				body, id := slotChoiceBody(numbers[i%2], ubrn, version, nearClinic, slots[i/2%2]), uuid.NewString()
				resp := r.ers(referrer, "POST", "/Appointment", body, "X-Request-ID", id)
				for retries := i % 3 * 4; resp.Code >= 500 && retries > 0; retries-- {
					resp = r.ers(referrer, "POST", "/Appointment", body, "X-Request-ID", id)
				}
				switch code := resp.Code; {
				case code == 201 && (i+round)%3 == 0:
					r.decide(nearProvider, ubrn, "reject", "")
				case code == 201:
					kept.Store(resp.get("id"), true)
				case code != 409 && code != 422 && code != 503 && code != 504:
					t.Errorf("round %d: %d %s", round, code, resp.Body)
				}
			}
		})
		for id := range kept.Range {
			if states[id.(string)].Get("status").Str != "booked" {
				t.Errorf("round %d: an acknowledged booking is gone", round)
			}
		}
		r.as("X26", nearClinic, "GET", slotsQuery("busy"), "").is(200, "total", strconv.Itoa(busy))
		bookings += busy
	}
	if bookings < *bookingRounds/2 {
		t.Errorf("the rounds ended with only %d bookings", bookings)
	}
}

// checkEReferralBookings checks the stored states, and returns the number of current bookings.
func checkEReferralBookings(t *testing.T, round int, states map[string]gjson.Result) int {
	taken := map[string]bool{}
	for id, s := range states {
		if s.Get("choice.state").Str == "BOOKED" && states[s.Get("choice.booking").Str].Get("status").Str != "booked" {
			t.Errorf("round %d: a booked referral has no booking", round)
		}
		if s.Get("status").Str != "booked" {
			continue
		}
		if choice := states[s.Get("basedOn").Str].Get("choice"); choice.Get("booking").Str != id || choice.Get("state").Str != "BOOKED" {
			t.Errorf("round %d: a booking is not its referral's only one", round)
		}
		if taken[s.Get("slot").Str] {
			t.Errorf("round %d: two bookings of one slot", round)
		}
		taken[s.Get("slot").Str] = true
	}
	return len(taken)
}
