package simulation

import (
	"net/http"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/bench/call"
	"vertebra/bench/care"
)

// deaths is a workload that registers and cancels deaths. Once the registrar has a response, the patient's record must
// agree with it. No patient has a phone number, so exactly the living ones must have data-quality issues.
type deaths struct{ Looks []deathObservation }

// deathObservation holds a registration's status, and the patient's state after it.
type deathObservation struct {
	At              time.Duration
	Status          string
	Dead, HasIssues bool
}

// registeredPeople is the number of patients that the workload cycles through.
const registeredPeople = 3

func (d *deaths) work(w *world, ready func()) {
	c := w.client("registrar", clinician())
	defer c.Close()
	for i := range registeredPeople {
		c.load(patient{Place: firstRegistered + i}.resource("P99999"))
	}
	ready()
	for nth := 0; c.rest(time.Minute); nth++ {
		p := patient{Place: firstRegistered + nth%registeredPeople}
		death := care.Death{
			Registration: uint64(1 + nth), Number: p.number(), Family: p.family(), Given: "Ada", BirthDate: "1980-01-01", Died: "2026-12-01",
			Registered: time.Now().Add(-3 * time.Hour), // not in the future of any clock
		}
		for _, event := range []call.Request{death.Register(), death.Cancel()} {
			reported := c.send(httpPort, event)
			record, issues := c.send(httpPort, p.read()), c.send(httpPort, call.New(http.MethodGet, "/data-quality/v1/Patient/"+p.number()))
			if reported.Status == 0 || !c.expect(http.StatusOK, "a read", record) || !c.expect(http.StatusOK, "a read of issues", issues) {
				return
			}
			d.Looks = append(d.Looks, deathObservation{
				w.bus.Now(), gjson.GetBytes(reported.Body, "status").Str,
				gjson.GetBytes(record.Body, "deceasedDateTime").Exists(), gjson.GetBytes(issues.Body, "issues.0").Exists(),
			})
		}
	}
}

func (d *deaths) check(v *verdict) {
	for i, look := range d.Looks {
		want := deathObservation{look.At, "matched", true, false}
		if i%2 == 1 {
			want = deathObservation{look.At, "cancelled", false, true}
		}
		v.checked += 3
		if look != want {
			v.report("death shown wrongly", "%+v, not %+v", look, want)
		}
	}
}
