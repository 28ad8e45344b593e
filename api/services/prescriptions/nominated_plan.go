package prescriptions

import (
	"context"
	"slices"
	"strings"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
	"vertebra/storage/record/prefetch"
)

// plan lists the prescriptions of a nominated release, and is stored before any of them is released. A retry uses the
// same plan, because a new search would miss those that the first attempt has released.
//
// Attempts of one request may overlap. Once one has responded, no other releases a prescription that the response lacks:
//
//   - Each candidate is decided once, because its transaction stores an outcome even if it releases nothing.
//   - A plan grows only when all its candidates are lost.
//   - Before an empty or partial response, the plan is closed and reduced to that response.
//   - A response may be partial only while no other attempt uses the plan, and could still release the rest.
type plan struct {
	pharmacy   string
	made       time.Time
	candidates []Candidate

	state   planState
	version uint64
}

// planState is stored in the attributes of a plan's record.
type planState string

const (
	planShared    planState = ""          // any attempt may be releasing the candidates
	planExclusive planState = "exclusive" // only the attempt that wrote the plan has used it
	planClosed    planState = "closed"    // the candidates are the response
)

// emptyPlanKept is how long an empty response is remembered. A late attempt cannot outlast its access token, which is
// valid for ten minutes.
const emptyPlanKept = 15 * time.Minute

// maxPlanned is the maximum number of candidates in a plan. It is part of the stored format.
const maxPlanned = 4 * MaxNominated

// planRounds limits how often a release searches again because concurrent requests took all its candidates.
const planRounds = 8

func (p *plan) code(c *coder) {
	text(c, &p.pharmacy)
	c.timestamp(&p.made)
	list(c, &p.candidates, maxPlanned, func(k *Candidate) {
		text(c, &k.Person)
		text(c, &k.ID)
	})
}

// planKey returns the key of a release's plan. The plan has its own subject, because it covers several patients.
func planKey(response string) record.Key {
	return plans.Key(record.Subject("prescription-release/"+strings.ToLower(response)), "")
}

var plans = txn.Table[plan]{
	ID: record.PrescriptionReleases,
	Encode: func(p plan, w *record.Write) (err error) {
		w.Attributes = []byte(p.state)
		w.Body, err = encode(p.code)
		return err
	},
	Decode: func(rec record.Record) (plan, error) {
		p := plan{state: planState(rec.Attributes), version: rec.Version}
		err := decode(rec.Body, p.code)
		return p, err
	},
}

// extended returns the plan with more candidates. The request has lost all earlier ones, so the first can make room.
func (p plan) extended(more []Candidate) plan {
	all := slices.Concat(p.candidates, more[:min(len(more), MaxNominated)])
	p.candidates, p.state = all[max(len(all)-maxPlanned, 0):], planExclusive
	return p
}

// closed returns the plan whose response is final, and consists of the results.
func (p plan) closed(results []Result) plan {
	p.candidates, p.state = nil, planClosed
	for _, r := range results {
		p.candidates = append(p.candidates, Candidate{Person: r.Prescription.Person, ID: r.Prescription.ID})
	}
	return p
}

// joinPlan returns the plan of an earlier attempt, or a new one without candidates.
func (s Service) joinPlan(ctx context.Context, c *Release) (p plan, err error) {
	key := planKey(c.Response)
	err = s.Shards.View(prefetch.With(ctx, &prefetch.Hint{Keys: []record.Key{key}}), key.Subject, func(r record.Reader) (err error) {
		p, _, err = plans.Get(r, key)
		return err
	})
	if err != nil {
		return p, err
	}
	p.pharmacy = c.By.Organisation
	if p.state != planExclusive {
		return p, nil
	}
	p.state = planShared
	return s.savePlan(ctx, c, p)
}

// savePlan stores a plan and returns it. If another attempt has changed the plan since it was read, savePlan joins that
// plan instead.
func (s Service) savePlan(ctx context.Context, c *Release, next plan) (p plan, err error) {
	key := planKey(c.Response)
	_, err = s.Shards.UpdateOnce(ctx, key.Subject, record.RequestID{}, txn.Repeatable(func(tx *txn.Tx) (err error) {
		p, _, err = plans.Get(tx, key)
		switch {
		case err != nil:
			return err
		case p.version == next.version:
			p = next
		case p.state == planExclusive:
			p.state = planShared
		default:
			return nil
		}
		kept := responseKept
		if len(p.candidates) == 0 {
			kept = emptyPlanKept
		}
		p.made = s.Shards.Now()
		p.version = plans.Put(tx, key, p, record.Due(p.made.Add(kept)))
		return nil
	}))
	return p, err
}
