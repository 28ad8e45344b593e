package scenarios

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"vertebra/bench/call"
	"vertebra/bench/care"
	"vertebra/bench/faults"
	"vertebra/bench/people"
	"vertebra/bench/workloads"
)

// BookingRun configures [Bookings].
type BookingRun struct {
	// Slots are offered a few at a time, and Clients clients compete for each.
	Slots, Clients int
	// For is the minimum duration of the referrals and faults.
	For time.Duration
}

// BookingResult is the result of [Bookings].
type BookingResult struct {
	Nodes   int    `json:"nodes"`
	Seed    uint64 `json:"seed"`
	Clients int    `json:"clients"`
	// Slots counts the booked slots, and Rebooked those that were cancelled and booked again.
	Slots    int `json:"slots"`
	Rebooked int `json:"rebooked"`
	// Referrals counts the referrals that were sent and revoked.
	Referrals int `json:"referrals"`
	// Requests counts all requests, and Disturbed those that needed a retry.
	Requests  int `json:"requests"`
	Disturbed int `json:"disturbed"`
	// Mailed counts the messages in the receiver's mailbox.
	Mailed   int            `json:"mailed"`
	Faults   []faults.Fault `json:"faults"`
	Took     time.Duration  `json:"took"`
	Findings []string       `json:"findings"`
}

const (
	// referrers is the number of clients that send and revoke referrals, each for its own patient.
	referrers    = 4
	referralRest = 500 * time.Millisecond
	// desks is the number of slots contested at a time, each by its own patients. A single slot would stall during
	// every fault.
	desks = 5
	// One slot in rebookedOneIn is cancelled and booked again.
	rebookedOneIn = 4
	// bookingTimeout is longer than an interrupted request can hold a slot.
	bookingTimeout = 2 * time.Minute
	// bookingsEach is the approximate maximum of bookings per patient, well below the service's limit.
	bookingsEach = 10
)

// Bookings makes clients compete for slots through all nodes, while others send referrals and nodes are killed, paused
// and partitioned. Exactly one client must win each slot. At the end, the slots must be busy, patients must have
// exactly their acknowledged bookings, and the receiver's mailbox must hold each change once, in order for each
// patient.
func Bookings(ctx context.Context, c faults.Config, run BookingRun) (BookingResult, error) {
	b := &bookingBench{
		config: c, run: run, people: people.New(c.Seed), result: BookingResult{Nodes: c.Nodes, Seed: c.Seed, Clients: run.Clients},
		first: time.Now().Truncate(time.Hour).AddDate(0, 0, 7),
	}
	b.steps = workloads.NewBookings(b.acknowledge)
	err := faults.WithLab(ctx, c, "bookings", func(l *faults.Lab) (err error) {
		b.lab = l
		if err := b.prepare(ctx); err != nil {
			return err
		}
		began := time.Now()
		b.result.Faults, err = l.RunWithFaults(ctx, bookingFaults(c.Seed), began, func() {
			referring, stop := context.WithCancel(ctx)
			var others sync.WaitGroup
			for k := range referrers {
				others.Go(func() { b.refer(ctx, referring, k) })
			}
			var booking sync.WaitGroup
			for desk := range desks {
				booking.Go(func() { b.bookAt(ctx, desk) })
			}
			booking.Wait()
			_ = faults.Sleep(ctx, run.For-time.Since(began))
			stop()
			others.Wait()
		})
		if err := errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		b.result.Took = time.Since(began)
		b.audit(ctx)
		l.KeepData = len(b.list()) > 0
		return ctx.Err()
	})
	b.result.Findings = b.list()
	return b.result, err
}

// bookingFaults returns a schedule of one fault at a time, mostly kills. With overlapping faults, a majority would
// rarely last long enough to respond to all clients that compete for a slot.
func bookingFaults(seed uint64) [2][]faults.PlannedFault {
	return [2][]faults.PlannedFault{faults.Plan([]string{"kill", "kill", "kill", "pause", "cut"}, 10*scheduleLength, seed)[0]}
}

// bookingBench is the state of one run of [Bookings]. The first patients are referred, and the others book slots.
type bookingBench struct {
	findings
	lab    *faults.Lab
	config faults.Config
	run    BookingRun
	people *people.Generator
	steps  workloads.Bookings
	// first is the start of the first slot. Every slot starts at a different time.
	first time.Time

	mu           sync.Mutex
	slots        []care.Slot // booked slots
	result       BookingResult
	acknowledged []care.Change
}

// patients returns the number of patients that book slots, a multiple of desks.
func (b *bookingBench) patients() int {
	return desks * (b.run.Clients + b.run.Slots/desks/bookingsEach)
}

func (b *bookingBench) number(place int) string { return string(b.people.Number(place)) }

// prepare loads the patients and registers the services.
func (b *bookingBench) prepare(ctx context.Context) error {
	var lines bytes.Buffer
	for place := range referrers + b.patients() {
		lines.WriteString(plainPerson(b.number(place), practiceOf(place)))
	}
	if _, err := b.lab.Nodes[0].Load(ctx, &lines, nil); err != nil {
		return err
	}
	c := faults.NewClient(faults.RequestTimeout)
	defer c.Close()
	for _, s := range []care.Service{b.steps.From, b.steps.To} {
		if err := b.lab.CreateMailbox(ctx, mailboxOf(s.Mailbox)); err != nil {
			return err
		}
	}
	return b.steps.Register(b.sender(ctx, c))
}

// sender retries a request through random nodes until its outcome is known.
func (b *bookingBench) sender(ctx context.Context, c faults.Client) workloads.Sender {
	return func(r call.Request) call.Response {
		a, again := c.Retry(ctx, r, bookingTimeout, 100*time.Millisecond, func() *faults.Node { return b.lab.Nodes[rand.IntN(len(b.lab.Nodes))] })
		b.mu.Lock()
		defer b.mu.Unlock()
		b.result.Requests, b.result.Disturbed = b.result.Requests+1, b.result.Disturbed+min(again, 1)
		return a
	}
}

func (b *bookingBench) acknowledge(c care.Change) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.acknowledged = append(b.acknowledged, c)
	if c.Status == "revoked" {
		b.result.Referrals++
	}
}

// bookingClient returns a client whose timeout outlasts a node's pause. Otherwise an abandoned request could later take
// a slot that has become free again.
func bookingClient() faults.Client { return faults.NewClient(15 * time.Second) }

// refer sends and revokes referrals for one patient until going is done.
func (b *bookingBench) refer(ctx, going context.Context, place int) {
	c := bookingClient()
	defer c.Close()
	for faults.Sleep(going, referralRest) == nil {
		if !b.passed(ctx, b.steps.Refer(b.sender(ctx, c), b.number(place))) {
			return
		}
	}
}

// bookAt offers and books the slots of one desk, stopping at the first failure.
func (b *bookingBench) bookAt(ctx context.Context, desk int) {
	rivals := make([]workloads.Sender, b.run.Clients)
	for i := range rivals {
		c := bookingClient()
		defer c.Close()
		rivals[i] = b.sender(ctx, c)
	}
	for n := desk; n < b.run.Slots; n += desks {
		if err := b.book(ctx, rivals, n); err != nil {
			b.passed(ctx, fmt.Errorf("slot %d: %w", n, err))
			return
		}
	}
}

// book offers the nth slot and makes the rivals compete for it. Some slots are then cancelled and contested again.
func (b *bookingBench) book(ctx context.Context, rivals []workloads.Sender, n int) error {
	slot, err := b.steps.Offer(rivals[0], b.first.Add(time.Duration(n)*time.Minute))
	if err != nil {
		return err
	}
	patient := func(rival int) string { return b.number(referrers + (n+rival*desks)%b.patients()) }
	booking, statuses := b.steps.Compete(rivals, slot, patient)
	rebooked := n%rebookedOneIn == 0
	if rebooked && workloads.CheckOneWinner(statuses) == nil {
		if err := b.steps.Cancel(rivals[0], slot, booking); err != nil {
			return err
		}
		if err := awaitFree(ctx, rivals[0], slot); err != nil {
			return err
		}
		_, statuses = b.steps.Compete(rivals, slot, patient)
	}
	if err = workloads.CheckOneWinner(statuses); err == nil {
		b.noteBooked(slot, rebooked)
	}
	return err
}

func (b *bookingBench) noteBooked(slot care.Slot, rebooked bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.slots = append(b.slots, slot)
	if rebooked {
		b.result.Rebooked++
	}
	if b.result.Slots++; b.result.Slots%100 == 0 {
		b.config.Logf("%d slots", b.result.Slots)
	}
}

// awaitFree waits until a slot whose booking was cancelled is shown as free.
func awaitFree(ctx context.Context, send workloads.Sender, slot care.Slot) error {
	for limit := time.Now().Add(bookingTimeout); time.Now().Before(limit); {
		if free, err := workloads.CountSlots(send, slot, "free"); err != nil || free == 1 {
			return err
		}
		if err := faults.Sleep(ctx, faults.RetryDelay); err != nil {
			return err
		}
	}
	return fmt.Errorf("not free %v after its booking was cancelled", bookingTimeout)
}

// audit heals the cluster and compares its state with the acknowledged changes.
func (b *bookingBench) audit(ctx context.Context) {
	settling, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	if err := b.lab.Recover(settling); err != nil {
		b.addFinding("the nodes did not recover: %v", err)
		return
	}
	c := bookingClient()
	defer c.Close()
	send := b.sender(ctx, c)
	for _, slot := range b.slots {
		if busy, err := workloads.CountSlots(send, slot, "busy"); b.passed(ctx, err) && busy != 1 {
			b.addFinding("slot %s is booked and not busy", slot.ID)
		}
	}
	standing := map[string][]string{}
	for _, change := range b.acknowledged {
		standing[change.Number] = slices.DeleteFunc(standing[change.Number], func(id string) bool { return id == change.ID })
		if change.Status == "booked" {
			standing[change.Number] = append(standing[change.Number], change.ID)
		}
	}
	for place := referrers; place < referrers+b.patients(); place++ {
		booked, err := b.steps.Booked(send, b.number(place))
		want := standing[b.number(place)]
		slices.Sort(booked)
		if b.passed(ctx, err) && !slices.Equal(booked, slices.Sorted(slices.Values(want))) {
			b.addFinding("a patient has the bookings %v, but %v were acknowledged", booked, want)
		}
	}
	messages, err := inbox{b.lab, c, b.steps.To.Mailbox}.await(ctx, len(b.acknowledged), time.Now().Add(drainTimeout))
	if err != nil {
		b.addFinding("the mailbox: %v", err)
		return
	}
	var mailed []care.Change
	for _, message := range messages {
		mailed = append(mailed, care.ParseChange(message))
	}
	b.result.Mailed = len(mailed)
	for _, wrong := range care.CheckDelivery(b.acknowledged, mailed) {
		b.addFinding("%s", wrong)
	}
	for _, crash := range b.lab.Crashes() {
		b.addFinding("%v", crash)
	}
}

// Wrong implements [faults.Report].
func (r BookingResult) Wrong() string { return countOf(r.Findings) }

// WriteText implements [faults.Report].
func (r BookingResult) WriteText(w io.Writer) error {
	_, err := fmt.Fprintf(w, "%d nodes, seed %d: %d slots contested by %d clients each, %d of them cancelled and booked again; %d referrals\n"+
		"%d requests, %d retried; %d faults in %v; %d messages in the mailbox\n%d findings\n",
		r.Nodes, r.Seed, r.Slots, r.Clients, r.Rebooked, r.Referrals, r.Requests, r.Disturbed, len(r.Faults), r.Took.Round(time.Second), r.Mailed, len(r.Findings))
	for _, finding := range r.Findings {
		fmt.Fprintln(w, "  "+finding)
	}
	return err
}
