package simulation

import (
	"fmt"
	"net/http"
	"net/url"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/bench/call"
)

// lives is a workload in which pairs of patients are loaded, restricted, merged and marked as dead. After each change
// both are read and searched for. There is only one client, so every response must match a sequential model.
type lives struct{ Steps []lifeStep }

// lifeStep is an acknowledged load, or an observation of a patient.
type lifeStep struct {
	At   time.Duration
	Node string
	// Loaded is the loaded data. Into is the index of the surviving patient, if the load was a merge.
	Loaded *patient `json:",omitempty"`
	Into   int      `json:",omitempty"`
	// Asked is the index of the observed patient.
	Asked int          `json:",omitempty"`
	Saw   *patientView `json:",omitempty"`
}

// patientView is the data that a clinician receives for an NHS number.
type patientView struct {
	patient
	HasAddress bool
	// ByPostcode is true if a search by name, birth date and postcode finds the patient that the number resolves to.
	ByPostcode bool
}

func (l *lives) work(w *world, ready func()) {
	c := w.client("lives", clinician())
	defer c.Close()
	ready()
	load := func(p patient, into int) bool {
		line := p.resource("P99999")
		if into != 0 {
			line = fmt.Sprintf(`{"resource":%s,"pds":{"supersededBy":%q}}`, line, patient{Place: into}.number())
		}
		loaded := c.load(line)
		l.Steps = append(l.Steps, lifeStep{At: w.bus.Now(), Node: c.last.name, Loaded: &p, Into: into})
		return loaded
	}
	var pair [2]patient
	next, merged := firstLife, true
	for c.rest(20 * time.Second) {
		loaded, one := false, &pair[c.rng.IntN(2)]
		switch roll := c.rng.IntN(3); {
		case merged:
			pair, next, merged = [2]patient{{Place: next, Restricted: roll == 0}, {Place: next + 1}}, next+2, false
			loaded = load(pair[0], 0) && load(pair[1], 0)
		case roll == 0 && !one.Restricted:
			one.Restricted = true
			loaded = load(*one, 0)
		case roll == 1 && !one.Dead:
			one.Dead = true
			loaded = load(*one, 0)
		default:
			loaded, merged = load(pair[0], pair[1].Place), true
		}
		if !loaded || !l.look(c, pair[0]) || !l.look(c, pair[1]) {
			return
		}
	}
	for place := firstLife; place < next && l.look(c, patient{Place: place}); place++ {
	}
}

// look reads an NHS number, and searches for the patient that it resolves to.
func (l *lives) look(c *client, asked patient) bool {
	a := c.send(httpPort, asked.read())
	if !c.expect(http.StatusOK, "a read", a) {
		return false
	}
	step, got := lifeStep{At: c.w.bus.Now(), Node: c.last.name, Asked: asked.Place}, gjson.ParseBytes(a.Body)
	saw := patientView{patient{0, got.Get("meta.security.0.code").Str == "R", got.Get("deceasedDateTime").Exists()}, got.Get("address.0").Exists(), false}
	for place := asked.Place; place <= asked.Place+1; place++ {
		if (patient{Place: place}).number() == got.Get("id").Str {
			saw.Place = place
		}
	}
	query := url.Values{"family": {saw.family()}, "gender": {"male"}, "birthdate": {"1980-01-01"}, "address-postalcode": {"LS1 4AP"}}
	if a = c.send(httpPort, call.New(http.MethodGet, call.Demographics+"/Patient?"+query.Encode())); !c.expect(http.StatusOK, "a search", a) {
		return false
	}
	_, saw.ByPostcode = call.FindResource(a.Body, saw.number())
	step.Saw = &saw
	l.Steps = append(l.Steps, step)
	return true
}

func (l *lives) check(v *verdict) {
	people, into := map[int]patient{}, map[int]int{}
	for _, step := range l.Steps {
		v.checked++
		if p := step.Loaded; p != nil {
			people[p.Place] = *p
			into[p.Place] = step.Into
			if step.Into != 0 { // the survivor is restricted or dead if either was
				stays := people[step.Into]
				stays.Restricted, stays.Dead = stays.Restricted || p.Restricted, stays.Dead || p.Dead
				people[step.Into] = stays
			}
			continue
		}
		p := people[max(step.Asked, into[step.Asked])]
		if want := (patientView{p, !p.Restricted, !p.Restricted}); *step.Saw != want {
			v.report("person shown wrongly", "at %v, %s: person %d is %+v, not %+v", step.At, step.Node, step.Asked, *step.Saw, want)
		}
	}
}
