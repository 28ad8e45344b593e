package simulation

import (
	"net/http"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/bench/call"
	"vertebra/bench/care"
)

// deaths are registered and cancelled, one person after the other. When the registrar has its answer the person's record says the same,
// and data quality has issues for the living only: nobody here has a phone.
type deaths struct{ Looks []deathLook }

// deathLook is the status of a registration, and what is seen of its person after that.
type deathLook struct {
	At              time.Duration
	Status          string
	Dead, HasIssues bool
}

// registeredPeople is how many people die in turn.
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
			told := c.send(httpPort, event)
			record, issues := c.send(httpPort, p.read()), c.send(httpPort, call.New(http.MethodGet, "/data-quality/v1/Patient/"+p.number()))
			if told.Status == 0 || !c.expect(http.StatusOK, "a read", record) || !c.expect(http.StatusOK, "a read of issues", issues) {
				return
			}
			d.Looks = append(d.Looks, deathLook{
				w.bus.Now(), gjson.GetBytes(told.Body, "status").Str,
				gjson.GetBytes(record.Body, "deceasedDateTime").Exists(), gjson.GetBytes(issues.Body, "issues.0").Exists(),
			})
		}
	}
}

func (d *deaths) judge(v *verdict) {
	for i, look := range d.Looks {
		want := deathLook{look.At, "matched", true, false}
		if i%2 == 1 {
			want = deathLook{look.At, "cancelled", false, true}
		}
		if v.checked += 3; look != want {
			v.find("death shown wrongly", "%+v, not %+v", look, want)
		}
	}
}
