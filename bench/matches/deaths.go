package matches

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tidwall/gjson"
	"golang.org/x/sync/errgroup"

	"vertebra/bench/call"
	"vertebra/bench/care"
	"vertebra/bench/outcome"
	"vertebra/bench/people"
)

// Counts sorts registrations by their outcome.
type Counts struct {
	Sent int
	// Right counts the deaths recorded for the dead person, and Wrong those recorded for a living one.
	Right, Wrong int
	// Identical counts the deaths recorded for a living person whose details all equal the registration's. No rule can
	// tell such people apart, so they are not in Wrong.
	Identical int
	// Cancelled counts the right ones that were cancelled afterwards, and whose people then read as alive.
	Cancelled int
}

func (c *Counts) add(other Counts) {
	c.Sent, c.Right, c.Wrong = c.Sent+other.Sent, c.Right+other.Right, c.Wrong+other.Wrong
	c.Identical, c.Cancelled = c.Identical+other.Identical, c.Cancelled+other.Cancelled
}

// backOffice formats the number and the share of the registrations that were left to the back office.
func (c Counts) backOffice() string {
	left := c.Sent - c.Right - c.Wrong - c.Identical
	return fmt.Sprintf("%d (%.2f%%)", left, 100*float64(left)/float64(max(c.Sent, 1)))
}

// RegistrationResult is the result for one kind of registration.
type RegistrationResult struct {
	Kind
	Counts
	// P50 and P99 measure the time until the response, which waits for the person's record to change.
	P50, P99 time.Duration
}

// String returns a line of the report.
func (r RegistrationResult) String() string {
	return fmt.Sprintf("%-34s %5d sent, %5d matched, %d wrongly, %d identical, back office %14s, %2d cancelled; p50 %v, p99 %v",
		r.Name, r.Sent, r.Right, r.Wrong, r.Identical, r.backOffice(), r.Cancelled,
		outcome.Describe(r.P50, 50, int64(r.Sent)), outcome.Describe(r.P99, 99, int64(r.Sent)))
}

// Totals sums up all registrations, and those with the correct NHS number.
type Totals struct{ All, CorrectNumber Counts }

// String returns the closing lines of the report.
func (t Totals) String() string {
	return fmt.Sprintf("living people marked dead: %d of %d registrations\n"+
		"counted separately, all details equal a living person's: %d\n"+
		"sent to the back office: %s of all, %s of the %d with the correct NHS number",
		t.All.Wrong, t.All.Sent, t.All.Identical, t.All.backOffice(), t.CorrectNumber.backOffice(), t.CorrectNumber.Sent)
}

const (
	// cancelledOneIn is the share of the registrations that are cancelled.
	cancelledOneIn = 100
	// lastBirthYear sorts after the birth date of everyone who dies.
	lastBirthYear = "2020"
)

// deathCase is a registration together with the truth about it.
type deathCase struct {
	death care.Death
	// person is the generated person from whom the case was derived.
	person people.Person
	// deceased is the NHS number of the dead person's record, or empty if there is no record.
	deceased string
	// survivor is the NHS number of a living person who may be taken for the dead one. Only hard cases have one.
	survivor string
}

// registrar generates registrations, each from a different person.
type registrar struct {
	Node
	dice *rand.Rand
	// order lists the positions of the people who have not been used yet.
	order []int
	count int
	// client acts as a user of the back office.
	client *call.Client
}

// Deaths sends the given number of registrations from several clients at once, and calls report after each kind.
func Deaths(ctx context.Context, n Node, registrations, clients int, report func(RegistrationResult)) (t Totals, err error) {
	r := &registrar{Node: n, dice: rand.New(rand.NewPCG(n.Generator.Seed(), 29))}
	r.order = r.dice.Perm(n.People)
	r.client = call.NewClient(http.Header{
		"Nhsd-Access-Mode": {"user-restricted"}, "Nhsd-Application-Id": {"bench"}, "Nhsd-Identity-Uuid": {"1"},
		"Nhsd-User-Role-Ids": {"1"}, "Nhsd-User-Roles": {"R8015"}, "Nhsd-Session-Urid": {"1"},
	}, requestTimeout)
	defer r.client.Close()
	for _, kind := range kinds() {
		result, err := r.measure(ctx, kind, registrations*kind.Percent/100, clients)
		if errors.Is(err, errNoGRPC) {
			continue
		} else if err != nil {
			return t, fmt.Errorf("%s: %w", kind.Name, err)
		}
		t.All.add(result.Counts)
		if kind.Number == CorrectNumber {
			t.CorrectNumber.add(result.Counts)
		}
		report(result)
	}
	return t, nil
}

// measure generates and sends the registrations of one kind.
func (r *registrar) measure(ctx context.Context, kind Kind, count, clients int) (result RegistrationResult, err error) {
	result.Kind = kind
	cases := make([]deathCase, count)
	for i := range cases {
		if cases[i], err = r.draw(kind); err != nil {
			return result, err
		}
	}
	if err := r.loadRelatives(ctx, cases); err != nil {
		return result, err
	}
	var mu sync.Mutex
	times := outcome.NewHistogram()
	sending, running := errgroup.WithContext(ctx)
	sending.SetLimit(clients)
	for i := 0; i < count && running.Err() == nil; i++ {
		sending.Go(func() error {
			outcome, took, err := r.send(running, cases[i], kind.Number, i%cancelledOneIn == 0)
			mu.Lock()
			defer mu.Unlock()
			result.add(outcome)
			times.Record(took)
			return err
		})
	}
	err = cmp.Or(sending.Wait(), ctx.Err())
	result.P50, result.P99 = times.Rounded(50), times.Rounded(99)
	return result, err
}

// draw returns the next case of a kind.
func (r *registrar) draw(kind Kind) (deathCase, error) {
	for len(r.order) > 0 {
		place := r.order[0]
		r.order = r.order[1:]
		if place%4 < 2 {
			continue
		}
		p := r.Generator.Person(place)
		if !p.Live || p.BirthDate > lastBirthYear || p.Postcode == "" || gjson.GetBytes(p.Resource, "deceasedDateTime").Exists() {
			continue
		}
		r.count++
		now := time.Now()
		c := deathCase{person: p, deceased: string(p.Number), death: care.Death{
			// An earlier date would make the generated vaccinations signs of life.
			Registration: r.Nonce%1e17 + uint64(r.count), Died: now.AddDate(0, 0, -2).Format(time.DateOnly), Registered: now,
			Number: string(p.Number), Family: p.Family, Given: p.Given[0], Gender: p.Gender, BirthDate: p.BirthDate, Postcode: p.Postcode,
		}}
		if kind.prepare(r, &c) {
			return c, nil
		}
	}
	return deathCase{}, errors.New("the node holds too few people for this many registrations")
}

// send registers a death, and returns its outcome and how long the response took.
func (r *registrar) send(ctx context.Context, c deathCase, number NumberSent, cancels bool) (outcome Counts, took time.Duration, err error) {
	d := c.death
	switch number {
	case NoNumber:
		d.Number = ""
	case LivingNumber:
		d.Number = c.survivor
	}
	began := time.Now()
	response, err := ask(ctx, r.client, r.HTTP, d.Register())
	outcome.Sent, took = 1, time.Since(began)
	if err != nil {
		return outcome, took, err
	}
	marked := c.survivor // whose record must be checked, whatever the response says
	if gjson.GetBytes(response.Body, "status").Str == "matched" {
		if response, err = ask(ctx, r.client, r.HTTP, d.Read()); err != nil {
			return outcome, took, err
		}
		if found := gjson.GetBytes(response.Body, "nhsNumber").Str; found == c.deceased {
			outcome.Right = 1
		} else {
			marked = found
		}
	}
	if marked != "" {
		patient, err := r.read(ctx, marked)
		switch {
		case err != nil:
			return outcome, took, err
		case !patient.Get("deceasedDateTime").Exists() && marked == c.survivor:
		case isIdentical(d, patient):
			return Counts{Sent: 1, Identical: 1}, took, nil
		default:
			return Counts{Sent: 1, Wrong: 1}, took, nil
		}
	}
	if cancels && outcome.Right == 1 {
		outcome.Cancelled, err = 1, r.cancel(ctx, d, c.deceased)
	}
	return outcome, took, err
}

// isIdentical reports whether every detail of a registration equals the Patient's.
func isIdentical(d care.Death, patient gjson.Result) bool {
	name := patient.Get(`name.#(use=="usual")`)
	sent := []string{cmp.Or(d.Number, patient.Get("id").Str), d.Family, d.Given, d.Gender, d.BirthDate, d.Postcode}
	recorded := []string{patient.Get("id").Str, name.Get("family").Str, name.Get("given.0").Str, patient.Get("gender").Str,
		patient.Get("birthDate").Str, patient.Get(`address.#(use=="home").postalCode`).Str}
	return slices.EqualFunc(sent, recorded, strings.EqualFold)
}

func (r *registrar) read(ctx context.Context, number string) (gjson.Result, error) {
	response, err := ask(ctx, r.client, r.HTTP, call.New(http.MethodGet, call.Demographics+"/Patient/"+number))
	return gjson.ParseBytes(response.Body), err
}

// cancel cancels a registration, and checks that the person reads as dead before and as alive afterwards.
func (r *registrar) cancel(ctx context.Context, d care.Death, number string) error {
	before, err := r.read(ctx, number)
	if err != nil {
		return err
	}
	if _, err := ask(ctx, r.client, r.HTTP, d.Cancel()); err != nil {
		return err
	}
	after, err := r.read(ctx, number)
	wasDead, isDead := before.Get("deceasedDateTime").Exists(), after.Get("deceasedDateTime").Exists()
	hidden := before.Get("meta.security.0.code").Str == "V" // a very restricted record shows no date of death
	if err == nil && (!wasDead && !hidden || isDead) {
		err = fmt.Errorf("dead after the registration: %t; after its cancellation: %t", wasDead, isDead)
	}
	return err
}
