package matches

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"github.com/tidwall/gjson"
	"golang.org/x/sync/errgroup"

	"vertebra/bench/call"
	"vertebra/bench/care"
	"vertebra/bench/people"
)

// Mistake is a kind of registration.
type Mistake struct {
	Name    string
	Percent int
	// Usual kinds add up to a hundred percent. The others come on top: they have two difficulties at once, or no right answer.
	Usual, Numbered bool
	// make changes the details, and reports false for a person with whom the mistake cannot be made.
	make func(*registrar, *care.Death, people.Person) bool
}

// Mistakes are all kinds.
func Mistakes() []Mistake {
	none := func(*registrar, *care.Death, people.Person) bool { return true }
	return []Mistake{
		{"no mistake", 70, true, true, none},
		{"a typo in a name", 10, true, true, (*registrar).mistype},
		{"day and month swapped", 5, true, true, (*registrar).swap},
		{"an old address", 5, true, true, (*registrar).move},
		{"no number", 10, true, false, none},
		{"no number, a typo", 2, false, false, (*registrar).mistype},
		{"no number, swapped", 1, false, false, (*registrar).swap},
		{"no number, an old address", 1, false, false, (*registrar).move},
		{"not a person here", 2, false, false, (*registrar).estrange},
	}
}

// Registered is what came of the registrations of one kind.
type Registered struct {
	Mistake
	// Of those that were Sent, Right and Wrong ones were matched at once. The rest are left for people.
	Sent, Right, Wrong int
	// TakenBack of the right ones were cancelled, and their people read as living again.
	TakenBack int
	// P50 and P99 are until the answer, which waits for the person's record.
	P50, P99 time.Duration
}

// String is a line of the report.
func (r Registered) String() string {
	return fmt.Sprintf("%-26s %6d sent, %6d matched at once, %d wrongly, %4d left for people, %3d taken back; to the record p50 %v, p99 %v",
		r.Name, r.Sent, r.Right, r.Wrong, r.Sent-r.Right-r.Wrong, r.TakenBack, r.P50, r.P99)
}

// cancelledOneIn is the share of the registrations that are cancelled.
const cancelledOneIn = 100

// registrar makes registrations up, each for another person.
type registrar struct {
	Node
	dice *rand.Rand
	// order are the places of those who have not died yet.
	order []int
	count int
}

// Deaths sends so many registrations of the usual kinds, and the others beside them, from some clients at once. It tells of each
// kind when that is done.
func Deaths(ctx context.Context, n Node, registrations, clients int, tell func(Registered)) error {
	r := &registrar{Node: n, dice: rand.New(rand.NewPCG(n.Generator.Seed(), 29))}
	r.order = r.dice.Perm(n.People)
	backOffice := call.NewClient(http.Header{
		"Nhsd-Access-Mode": {"user-restricted"}, "Nhsd-Application-Id": {"bench"}, "Nhsd-Identity-Uuid": {"1"},
		"Nhsd-User-Role-Ids": {"1"}, "Nhsd-User-Roles": {"R8015"}, "Nhsd-Session-Urid": {"1"},
	}, patience)
	defer backOffice.Close()
	for _, kind := range Mistakes() {
		result := Registered{Mistake: kind, Sent: registrations * kind.Percent / 100}
		var mu sync.Mutex
		var times []time.Duration
		sending, ctx := errgroup.WithContext(ctx)
		sending.SetLimit(clients)
		for nth := 0; nth < result.Sent && ctx.Err() == nil; nth++ {
			death, meant, err := r.draw(kind)
			if err != nil {
				return errors.Join(err, sending.Wait())
			}
			sending.Go(func() error {
				found, took, err := r.register(ctx, backOffice, death)
				cancels := err == nil && found == meant && nth%cancelledOneIn == 0
				if cancels {
					err = r.cancel(ctx, backOffice, death, meant)
				}
				mu.Lock()
				defer mu.Unlock()
				if times = append(times, took); found == meant {
					result.Right++
				} else if found != "" {
					result.Wrong++
				}
				if cancels {
					result.TakenBack++
				}
				return err
			})
		}
		if err := sending.Wait(); err != nil || len(times) < result.Sent {
			return fmt.Errorf("%s: %w", kind.Name, cmp.Or(err, ctx.Err()))
		}
		result.P50, result.P99 = quantile(times, 0.5), quantile(times, 0.99)
		tell(result)
	}
	return nil
}

// draw returns the next registration of a kind, and the NHS number of the person whom it means.
func (r *registrar) draw(kind Mistake) (d care.Death, meant string, err error) {
	for len(r.order) > 0 {
		place := r.order[0]
		if r.order = r.order[1:]; place%4 < 2 {
			continue
		}
		p := r.Generator.Person(place)
		if !p.Live || p.BirthDate > "2020" || gjson.GetBytes(p.Resource, "deceasedDateTime").Exists() {
			continue
		}
		r.count++
		if d = r.deathOf(p); kind.make(r, &d, p) {
			if meant = d.Number; !kind.Numbered {
				d.Number = ""
			}
			return d, meant, nil
		}
	}
	return d, "", errors.New("there are too few people for so many registrations")
}

func (r *registrar) deathOf(p people.Person) care.Death {
	return care.Death{
		Registration: r.Nonce%1e17 + uint64(r.count), Died: "2024-05-02", Registered: time.Now(),
		Number: string(p.Number), Family: p.Family, Given: p.Given[0], Gender: p.Gender, BirthDate: p.BirthDate, Postcode: p.Postcode,
	}
}

func (r *registrar) mistype(d *care.Death, _ people.Person) bool {
	name := [...]*string{&d.Family, &d.Given}[r.dice.IntN(2)]
	*name = mistyped(r.dice, *name)
	return true
}

func (r *registrar) swap(d *care.Death, _ people.Person) bool {
	year, month, day := d.BirthDate[:4], d.BirthDate[5:7], d.BirthDate[8:]
	d.BirthDate = year + "-" + day + "-" + month
	return day <= "12" && day != month
}

// move gives a former postcode, or one that the record never had.
func (r *registrar) move(d *care.Death, p people.Person) bool {
	if d.Postcode = gjson.GetBytes(p.PDS, "history.address.0.postalCode").Str; d.Postcode == "" {
		d.Postcode = r.Generator.Person(r.dice.IntN(r.People)).Postcode
	}
	return true
}

// estrange gives the details of a person whom the node does not hold.
func (r *registrar) estrange(d *care.Death, _ people.Person) bool {
	*d = r.deathOf(r.Generator.Person((r.People + r.count) % people.MaxPeople))
	return d.BirthDate <= "2020"
}

// register returns the NHS number of the person whom a registration was matched to, "" for none.
func (r *registrar) register(ctx context.Context, c *call.Client, d care.Death) (found string, took time.Duration, err error) {
	began := time.Now()
	answer, err := ask(ctx, c, r.HTTP, d.Register())
	if took = time.Since(began); err != nil || gjson.GetBytes(answer.Body, "status").Str != "matched" {
		return "", took, err
	}
	answer, err = ask(ctx, c, r.HTTP, d.Read())
	return gjson.GetBytes(answer.Body, "nhsNumber").Str, took, err
}

// cancel takes a death back, and reads the person before and after.
func (r *registrar) cancel(ctx context.Context, c *call.Client, d care.Death, number string) error {
	read := call.New(http.MethodGet, call.Demographics+"/Patient/"+number)
	var dead []bool
	for _, request := range []call.Request{read, d.Cancel(), read} {
		answer, err := ask(ctx, c, r.HTTP, request)
		if err != nil {
			return err
		}
		dead = append(dead, gjson.GetBytes(answer.Body, "deceasedDateTime").Exists())
	}
	if !dead[0] || dead[2] {
		return fmt.Errorf("dead after the registration: %t; after its cancellation: %t", dead[0], dead[2])
	}
	return nil
}
