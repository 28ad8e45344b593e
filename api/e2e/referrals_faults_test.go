package e2e

import (
	"context"
	"flag"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/cluster/base"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

var (
	bookingRounds  = flag.Int("booking.rounds", 40, "slots that TestOneBookingForASlot has booked")
	bookingClients = flag.Int("booking.clients", 8, "clients that want each of them")
)

// meetAtDecision returns a fault that blocks each call's nth mutation until all calls reach theirs. The first mutation
// claims the request ID, and a booking's second holds the slot.
func meetAtDecision(nth int32, all *sync.WaitGroup) func(context.Context, func()) error {
	var decisions sync.Map
	return func(ctx context.Context, _ func()) error {
		if count, _ := decisions.LoadOrStore(ctx.Done(), new(atomic.Int32)); count.(*atomic.Int32).Add(1) == nth {
			all.Done()
			all.Wait()
		}
		return nil
	}
}

// TestAHoldIsSettled crashes a booking's node at each mutation. The mutation is lost, applied, or applied after the
// hold has expired. It also covers a node that stalls and resumes after the expiry.
func TestAHoldIsSettled(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		// at selects the mutation: claim, hold, book or take.
		at            int
		fate          string
		retry, booked bool
	}{
		{2, "lost", false, false}, {2, "applied", false, false}, {2, "applied", true, true},
		{3, "lost", false, false}, {3, "late", false, false}, {3, "late", true, true}, {3, "applied", false, true}, {3, "applied", true, true},
		{4, "lost", false, true}, {4, "late", false, true},
		{3, "slow", false, false}, {3, "slow", true, true}, {4, "slow", false, true},
	} {
		r := newBarsRig(t)
		slot, request, count, late := r.offer(), []string{"X-Request-Id", uuid.NewString()}, 0, func() {}
		r.stepped.fault = func(_ context.Context, apply func()) error {
			switch count++; {
			case count == c.at && c.fate == "slow":
				r.advance(time.Minute)
				return nil
			case count < c.at || c.fate == "slow":
				return nil
			case count == c.at && c.fate == "applied":
				apply()
			case count == c.at && c.fate == "late":
				late = apply
			}
			return base.ErrOutcomeUnknown
		}
		book := func(number string, headers ...string) personaResponse {
			return r.as("X27", centre, "POST", "/Appointment", appointmentBody(number, slot), headers...)
		}
		switch resp := book(self, request...); {
		case c.at == 4:
			resp.is(200)
		case c.fate == "slow":
			resp.is(503)
		default:
			resp.is(504)
		}
		r.stepped.fault = nil
		if c.retry {
			book(self, request...).is(200)
		}
		r.advance(59 * time.Second)
		r.as("X27", centre, "GET", slotsQuery("free"), "").is(200, "total", map[bool]string{true: "1", false: "0"}[!c.booked && (c.fate == "slow" || c.at == 2 && c.fate == "lost")])
		r.advance(time.Second)
		late()
		book(someone).is(map[bool]int{true: 409, false: 200}[c.booked])
		r.as("X27", centre, "GET", "/Appointment?patient:identifier="+self, "").is(200, "total", map[bool]string{true: "1", false: "0"}[c.booked])
		r.mailed("X26ABC1 booking-request|new|booked")
	}
}

func TestEveryStepOfABookingCanOutlastItsLeader(t *testing.T) {
	t.Parallel()
	r := newBarsRig(t)
	slot, step := r.offer(), 0
	r.stepped.applied = func(m record.Mutation) {
		step++
		if !m.Repeatable && m.Request.IsZero() {
			t.Errorf("step %d would not run again after an unknown outcome", step)
		}
	}
	r.as("X27", centre, "POST", "/Appointment", appointmentBody(self, slot)).is(200)
}

// TestOneBookingForASlot has many clients book one slot concurrently, and some winners cancel. A fifth of the mutations
// are lost, applied without a response or applied late, and may crash the node. Clock jumps expire the holds of running
// calls. The slot must never have two bookings, and no partial state may remain at the end.
//
// For a longer run, pass -booking.rounds 1000 -booking.clients 200.
func TestOneBookingForASlot(t *testing.T) {
	t.Parallel()
	ended := map[string]int{}
	for round := range *bookingRounds {
		r := newBarsRig(t)
		slot := r.offer()
		booked, changes := map[string]bool{}, 0
		r.stepped.applied = func(m record.Mutation) {
			for _, w := range m.Writes {
				if w.Key.Table != record.Referrals || w.Key.Rest == "" {
					continue
				}
				changes++
				booked[w.Key.Rest] = true
				if gjson.GetBytes(w.Body, "status").Str != "booked" {
					delete(booked, w.Key.Rest)
				}
				if len(booked) > 1 {
					t.Errorf("round %d: two bookings of one slot", round)
				}
			}
		}

		var mu sync.Mutex // guards kept
		kept := map[string]bool{}
		// ask sends a request until its outcome is known; some clients give up sooner.
		ask := func(tries int, method, path, body string) (resp personaResponse) {
			request := []string{"X-Request-Id", uuid.NewString(), "If-Match", `W/"1"`}
			for range tries {
				if resp = r.as("X27", centre, method, path, body, request...); resp.Code < 500 {
					break
				}
			}
			return resp
		}
		r.underFaults(uint64(round), func(i int) {
			resp := ask(1+i%3*4, "POST", "/Appointment", appointmentBody([]string{self, someone}[i%2], slot))
			switch id := resp.get("id"); {
			case resp.Code == 200 && (i+round)%2 == 0:
				ask(3, "PUT", "/Appointment/"+id, `{"resourceType":"Appointment","status":"cancelled"}`)
			case resp.Code == 200:
				mu.Lock()
				defer mu.Unlock()
				kept[id] = true
			case resp.Code != 409 && resp.Code != 503 && resp.Code != 504:
				t.Errorf("round %d: %d %s", round, resp.Code, resp.Body)
			}
		})
		for id := range kept {
			if !booked[id] {
				t.Errorf("round %d: a booking that was answered 200 is gone", round)
			}
		}
		busy := r.as("X27", centre, "GET", slotsQuery("busy"), "").is(200).get("total")
		pointers := r.pointers(self).get("total") + r.pointers(someone).get("total")
		notices, _ := r.mail()
		if (busy == "1") != (len(booked) == 1) || strings.Trim(pointers, "0") != strings.Trim(busy, "0") || len(notices) != changes {
			t.Errorf("round %d: %d bookings, %s busy slots, pointers %s; %d messages of %d changes", round, len(booked), busy, pointers, len(notices), changes)
		}
		for key, at := range r.stepped.due {
			if key.Table != record.ReferralRequests && at.Before(r.stepped.Now().Add(time.Hour)) {
				t.Errorf("round %d: a record of table %d is still to be settled", round, key.Table)
			}
		}
		ended["busy "+busy]++
		ended["changes"] += changes
	}
	t.Log(ended)
	if *bookingRounds >= 40 && (ended["busy 1"] == 0 || ended["changes"] <= *bookingRounds) {
		t.Errorf("the rounds try too little: %v", ended)
	}
}

// underFaults runs concurrent clients while mutations fail and the clock jumps, and then lets all holds settle.
func (r *barsRig) underFaults(seed uint64, client func(i int)) {
	var mu sync.Mutex // guards the variables below
	random := rand.New(rand.NewPCG(seed, 0))
	var late []func()
	dead := map[<-chan struct{}]bool{}
	r.stepped.fault = func(ctx context.Context, apply func()) error {
		mu.Lock()
		slow := random.IntN(8) == 0 && ctx.Done() != r.Context().Done() // timers have the test's context
		mu.Unlock()
		if slow && r.stepped.ahead.Load() < int64(20*time.Hour) {
			r.advance(time.Minute)
		}
		mu.Lock()
		defer mu.Unlock()
		if len(late) > 0 && random.IntN(6) == 0 {
			late[0]()
			late = late[1:]
		}
		switch fate := random.IntN(15); {
		case dead[ctx.Done()], fate == 0:
		case fate == 1:
			apply()
		case fate == 2:
			late = append(late, apply)
		default:
			return nil
		}
		dead[ctx.Done()] = ctx.Done() != r.Context().Done() && (dead[ctx.Done()] || random.IntN(2) == 0)
		return base.ErrOutcomeUnknown
	}
	var clients, timers sync.WaitGroup
	for i := range *bookingClients {
		clients.Go(func() { client(i) })
	}
	running, stop := context.WithCancel(r.Context())
	timers.Go(func() {
		tick := time.NewTicker(time.Millisecond)
		defer tick.Stop()
		for ; running.Err() == nil && r.stepped.ahead.Load() < int64(20*time.Hour); <-tick.C {
			r.advance(20 * time.Second)
		}
	})
	clients.Wait()
	stop()
	timers.Wait()

	r.stepped.fault = nil
	for _, apply := range late {
		apply()
	}
	r.advance(time.Minute)
}

// A patient can collect any number of unanswered referrals. Her death ends each once, although most mutations that follow
// it fail as they do when a leader is lost: before or after they are applied.
func TestADeathEndsALongHistoryOfReferrals(t *testing.T) {
	t.Parallel()
	r, total := newBarsRig(t), testenv.Size(200, 600)
	for i := range total {
		refer := func(contact int) personaResponse {
			start := testDate().Add(-time.Duration(contact) * time.Minute).Format(time.RFC3339)
			return r.send(referralMessage(self, "entry.3.resource.period.start", strconv.Quote(start)))
		}
		refer(i).is(200)
		if i%100 == 99 {
			refer(total).is(422, "issue.0.code", "too-costly")
			r.stepped.ahead.Add(int64(30 * 24 * time.Hour))
		}
	}
	r.advance(0)
	r.mail()
	r.stepped.applied = func(m record.Mutation) {
		if len(m.Events) > 2*110 { // each referral and its pointer have one
			t.Errorf("a mutation has %d events", len(m.Events))
		}
	}
	r.recordDeath()
	attempts := 0
	r.stepped.fault = func(_ context.Context, apply func()) error {
		attempts++
		switch attempts % 3 {
		case 0:
			return nil
		case 2:
			apply()
		}
		return base.ErrOutcomeUnknown
	}
	for range total / 50 {
		r.advance(time.Minute)
	}
	r.pointers(self).is(200, "total", "0")
	if notices, line := r.mail(); len(notices) != 2*total || strings.Count(line, "revoked") != 2*total {
		t.Errorf("%d messages about %d referrals", len(notices), total)
	}
}
