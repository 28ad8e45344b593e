package simulation

import (
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/bench/call"
	"vertebra/bench/care"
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
	from, to := care.Service{Number: "helpline", Mailbox: "HELPLINE"}, care.Service{Number: "clinic", Mailbox: "CLINIC"}
	var rivals [bookingRivals]*client
	number := func(i int) string { return patient{Place: firstBooked + i}.number() }
	for i := range rivals {
		rivals[i] = w.client(fmt.Sprint("booker ", i), http.Header{})
		defer rivals[i].Close()
		rivals[i].load(patient{Place: firstBooked + i}.resource("P99999"))
	}
	c := rivals[0]
	c.openMailbox(from.Mailbox)
	c.openMailbox(to.Mailbox)
	ready() // an older release rejects the service until the upgrade is over
	for _, r := range append(from.Register(), to.Register()...) {
		if !c.expect(http.StatusCreated, "an entry of the register", c.send(httpPort, r)) {
			return
		}
	}
	change := func(what string, r call.Request, idAt string, made care.Change) care.Change {
		if a := c.send(httpPort, r); c.expect(http.StatusOK, what, a) {
			made.ID = gjson.GetBytes(a.Body, idAt).Str
			b.Acknowledged = append(b.Acknowledged, made)
		}
		return made
	}
	var slots []care.Slot
	var booked []care.Change
	for len(slots) < maxBookings && c.rest(time.Minute) {
		slot := care.Slot{Service: to, Start: today.AddDate(0, 1, 0).Add(time.Duration(len(slots)) * time.Minute)}
		offered := c.send(httpPort, slot.Offer(1))
		if slot.ID = gjson.GetBytes(offered.Body, "entry.0.resource.id").Str; !c.expect(http.StatusOK, "an offer", offered) {
			return
		}
		var answers [bookingRivals]call.Response
		var all sync.WaitGroup
		for i, rival := range rivals {
			all.Go(func() { answers[i] = rival.send(httpPort, slot.Book(number(i))) })
		}
		all.Wait()
		wanted, booking := wantedSlot{}, care.Change{}
		for i, a := range answers {
			if wanted.Told = append(wanted.Told, a.Status); a.Status == http.StatusOK {
				booking = care.Change{Number: number(i), ID: gjson.GetBytes(a.Body, "id").Str, Status: "booked"}
			}
		}
		if b.Slots = append(b.Slots, wanted); booking.ID == "" {
			return
		}
		slots, booked, b.Acknowledged = append(slots, slot), append(booked, booking), append(b.Acknowledged, booking)
		referral := care.Referral{Number: booking.Number, From: from, To: to}
		sent := change("a referral", referral.Send(), care.FocusID, care.Change{Number: booking.Number, Status: "active"})
		change("a revocation", referral.Revoke(sent.ID), care.FocusID, care.Change{Number: booking.Number, Status: "revoked"})
	}
	// Wait for the cluster to heal. A duplicate of a rejected request could still be in flight, and take the freed
	// slot.
	<-w.healed
	for n, slot := range slots {
		if b.Slots[n].Stands = n % 2; n%2 == 0 {
			change("a cancellation", slot.Cancel(booked[n].ID), "id", care.Change{Number: booked[n].Number, Status: "cancelled"})
		}
	}
	c.until("all messages to the clinic", func(*machine) error {
		if c.empty(to.Mailbox, func(message []byte) { b.Mailed = append(b.Mailed, care.ParseChange(message)) }); len(b.Mailed) < len(b.Acknowledged) {
			return fmt.Errorf("%d of %d have come", len(b.Mailed), len(b.Acknowledged))
		}
		return nil
	})
	for n, slot := range slots {
		b.Slots[n].Busy = int(gjson.GetBytes(c.send(httpPort, slot.Search("busy")).Body, "total").Int())
	}
}

func (b *bookings) check(v *verdict) {
	v.checked = len(b.Mailed)
	for n, slot := range b.Slots {
		told := map[int]int{}
		for _, status := range slot.Told {
			told[status]++
		}
		if v.checked += len(slot.Told); told[http.StatusOK] != 1 || told[http.StatusConflict] != len(slot.Told)-1 {
			v.report("slot not booked once", "slot %d was answered %v", n, slot.Told)
		}
		if slot.Busy != slot.Stands {
			v.report("slot shown wrongly", "slot %d has %d bookings, and %d of its time are busy", n, slot.Stands, slot.Busy)
		}
	}
	for _, wrong := range care.CheckDelivery(b.Acknowledged, b.Mailed) {
		v.report("not once and in order", "%s", wrong)
	}
}
