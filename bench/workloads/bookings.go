package workloads

import (
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/bench/care"
)

// Bookings sends referrals and bookings from one service to another. It is safe for concurrent use if Acknowledge is.
type Bookings struct {
	From, To care.Service
	// Acknowledge receives each change that the cluster has accepted, for [care.CheckDelivery].
	Acknowledge func(care.Change)
}

// NewBookings returns the bookings of a helpline at a clinic. The runner creates their mailboxes.
func NewBookings(acknowledge func(care.Change)) Bookings {
	return Bookings{
		From:        care.Service{Number: "helpline", Mailbox: "HELPLINE"},
		To:          care.Service{Number: "clinic", Mailbox: "CLINIC"},
		Acknowledge: acknowledge,
	}
}

// Register registers both services.
func (b Bookings) Register(send Sender) error {
	for _, req := range append(b.From.Register(), b.To.Register()...) {
		if resp := send(req); resp.Status != http.StatusCreated {
			return &StatusError{"a service's registration", resp}
		}
	}
	return nil
}

// Offer creates a slot.
func (b Bookings) Offer(send Sender, start time.Time) (care.Slot, error) {
	slot := care.Slot{Service: b.To, Start: start}
	body, err := send.ok("an offer", slot.Offer(1))
	slot.ID = gjson.GetBytes(body, "entry.0.resource.id").Str
	return slot, err
}

// Compete makes all rivals book a slot at once, each for its own patient. It returns the winning booking, if there is
// one, and the statuses for [CheckOneWinner].
func (b Bookings) Compete(rivals []Sender, slot care.Slot,
	patient func(rival int) string) (won care.Change, statuses []int) {
	statuses = make([]int, len(rivals))
	ids := make([]string, len(rivals))
	var all sync.WaitGroup
	for i, send := range rivals {
		all.Go(func() {
			resp := send(slot.Book(patient(i)))
			statuses[i], ids[i] = resp.Status, gjson.GetBytes(resp.Body, "id").Str
		})
	}
	all.Wait()
	for i, status := range statuses {
		if status == http.StatusOK {
			won = care.Change{Number: patient(i), ID: ids[i], Status: "booked"}
			b.Acknowledge(won)
		}
	}
	return won, statuses
}

// CheckOneWinner checks that one rival booked the slot, and that all others got a conflict.
func CheckOneWinner(statuses []int) error {
	counts := map[int]int{}
	for _, status := range statuses {
		counts[status]++
	}
	if counts[http.StatusOK] != 1 || counts[http.StatusConflict] != len(statuses)-1 {
		return fmt.Errorf("%d clients booked it, with the statuses %v", counts[http.StatusOK], statuses)
	}
	return nil
}

// Cancel cancels a booking.
func (b Bookings) Cancel(send Sender, slot care.Slot, booking care.Change) error {
	_, err := send.ok("a cancellation", slot.Cancel(booking.ID))
	booking.Status = "cancelled"
	if err == nil {
		b.Acknowledge(booking)
	}
	return err
}

// Refer sends a referral and revokes it.
func (b Bookings) Refer(send Sender, number string) error {
	referral := care.Referral{Number: number, From: b.From, To: b.To}
	body, err := send.ok("a referral", referral.Send())
	if err != nil {
		return err
	}
	id := gjson.GetBytes(body, care.FocusID).Str
	b.Acknowledge(care.Change{Number: number, ID: id, Status: "active"})
	if _, err = send.ok("a revocation", referral.Revoke(id)); err == nil {
		b.Acknowledge(care.Change{Number: number, ID: id, Status: "revoked"})
	}
	return err
}

// CountSlots returns the number of slots at a slot's time that have a status.
func CountSlots(send Sender, slot care.Slot, status string) (int, error) {
	body, err := send.ok("a search for slots", slot.Search(status))
	return int(gjson.GetBytes(body, "total").Int()), err
}

// Booked returns the IDs of a patient's current bookings.
func (b Bookings) Booked(send Sender, number string) (ids []string, err error) {
	body, err := send.ok("a search for bookings", b.To.SearchPatient(number, "Appointment"))
	for _, id := range gjson.GetBytes(body, `entry.#(resource.status=="booked")#.resource.id`).Array() {
		ids = append(ids, id.Str)
	}
	return ids, err
}
