package simulation

import (
	"fmt"
	"net/http"
	"time"

	"vertebra/bench/care"
	"vertebra/bench/workloads"
)

// bookings is a workload in which three clients compete for each slot, for different patients. Exactly one must win.
// Its patient is then referred, and the referral revoked. Finally half of the bookings are cancelled. The receiver's
// mailbox must get each change once, in order per patient.
type bookings struct {
	Slots                []wantedSlot
	Acknowledged, Mailed []care.Change
}

// wantedSlot holds the response statuses. Stands is the expected final number of bookings, and Busy the number of slots
// at that time that were reported as busy.
type wantedSlot struct {
	Told         []int
	Stands, Busy int
}

const (
	bookingRivals = 3
	// maxBookings keeps every patient below the limit on open bookings.
	maxBookings = 90
)

func (b *bookings) work(w *world, ready func()) {
	steps := workloads.NewBookings(func(change care.Change) { b.Acknowledged = append(b.Acknowledged, change) })
	var rivals [bookingRivals]*client
	var senders []workloads.Sender
	number := func(i int) string { return patient{Place: firstBooked + i}.number() }
	for i := range rivals {
		rivals[i] = w.client(fmt.Sprint("booker ", i), http.Header{})
		defer rivals[i].Close()
		senders = append(senders, rivals[i].sender())
		rivals[i].load(patient{Place: firstBooked + i}.resource("P99999"))
	}
	c := rivals[0]
	c.openMailbox(steps.From.Mailbox)
	c.openMailbox(steps.To.Mailbox)
	ready() // an older release rejects the service until the upgrade is over
	if !c.passed(steps.Register(c.sender())) {
		return
	}
	var slots []care.Slot
	var booked []care.Change
	for len(slots) < maxBookings && c.rest(time.Minute) {
		slot, err := steps.Offer(c.sender(), today.AddDate(0, 1, 0).Add(time.Duration(len(slots))*time.Minute))
		if !c.passed(err) {
			return
		}
		booking, statuses := steps.Compete(senders, slot, number)
		b.Slots = append(b.Slots, wantedSlot{Told: statuses})
		if booking.ID == "" {
			return
		}
		slots, booked = append(slots, slot), append(booked, booking)
		c.passed(steps.Refer(c.sender(), booking.Number))
	}
	// Wait for the cluster to heal. A duplicate of a rejected request could still be in flight, and take the freed
	// slot.
	<-w.healed
	for n, slot := range slots {
		b.Slots[n].Stands = n % 2
		if n%2 == 0 {
			c.passed(steps.Cancel(c.sender(), slot, booked[n]))
		}
	}
	c.until("all messages to the clinic", func(*machine) error {
		c.empty(steps.To.Mailbox, func(message []byte) { b.Mailed = append(b.Mailed, care.ParseChange(message)) })
		if len(b.Mailed) < len(b.Acknowledged) {
			return fmt.Errorf("%d of %d have come", len(b.Mailed), len(b.Acknowledged))
		}
		return nil
	})
	for n, slot := range slots {
		if busy, err := workloads.CountSlots(c.sender(), slot, "busy"); c.passed(err) {
			b.Slots[n].Busy = busy
		}
	}
}

func (b *bookings) check(v *verdict) {
	v.checked = len(b.Mailed)
	for n, slot := range b.Slots {
		v.checked += len(slot.Told)
		if err := workloads.CheckOneWinner(slot.Told); err != nil {
			v.report("slot not booked once", "slot %d: %v", n, err)
		}
		if slot.Busy != slot.Stands {
			v.report("slot shown wrongly", "slot %d has %d bookings, and %d of its time are busy", n, slot.Stands, slot.Busy)
		}
	}
	for _, wrong := range care.CheckDelivery(b.Acknowledged, b.Mailed) {
		v.report("not once and in order", "%s", wrong)
	}
}
