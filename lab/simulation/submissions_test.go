package simulation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/bench/call"
	"vertebra/bench/workloads"
	"vertebra/cluster"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// submissions is a workload of small files that store, move and delete Encounters of two patients. Each report's
// counts, and the stored resources once it has arrived, must match a model.
type submissions struct{ Rounds []submissionRound }

// submissionRound is one or two files sent together. Due and Held list identifiers, each with its patient and status.
type submissionRound struct {
	At        time.Duration
	Reports   []submissionReport
	Due, Held []string
}

// submissionReport holds the non-zero counts.
type submissionReport struct{ Want, Got workloads.Counts }

const (
	provider        = "PROVIDER"
	submittedPeople = 2
)

func (s *submissions) work(w *world, ready func()) {
	c := w.client("provider", http.Header{})
	defer c.Close()
	c.openMailbox(provider)
	c.expect(http.StatusOK, "a new mailbox", c.send(adminPort, workloads.CreateServiceMailbox(workloads.SubmissionService)))
	for i := range submittedPeople {
		c.load(patient{Place: firstSubmitted + i}.resource("P99999"))
	}
	ready()
	for model := map[int]string{}; c.rest(2 * time.Minute); {
		var round submissionRound
		for range 1 + c.rng.IntN(2) {
			r, want := s.draw(c, model)
			if !c.expect(http.StatusAccepted, "a submission", c.asOwner(provider, r)) {
				return
			}
			round.Reports = append(round.Reports, submissionReport{Want: want})
		}
		if !s.fetch(c, &round) || !s.read(c, &round) {
			return
		}
		round.At, round.Due = w.bus.Now(), slices.Sorted(maps.Values(model))
		s.Rounds = append(s.Rounds, round)
	}
}

// draw generates a file and applies it to the model.
func (*submissions) draw(c *client, model map[int]string) (call.Request, workloads.Counts) {
	r, counts := call.New(http.MethodPost, "/messageexchange/"+provider+"/outbox"), workloads.Counts{}
	r.Header = workloads.SubmissionHeader()
	for range 3 {
		id, number := c.rng.IntN(3), patient{Place: firstSubmitted + c.rng.IntN(submittedPeople)}.number()
		status := oneOf(c.rng, "planned", "finished", "entered-in-error")
		r.Body = fmt.Appendf(r.Body, `{"resourceType":"Encounter","identifier":[{"value":"%d"}],"status":%q,"subject":{"identifier":{"value":%q}}}`+"\n", id, status, number)
		before := model[id]
		model[id] = fmt.Sprint(id, " ", number, " ", status)
		if status == "entered-in-error" {
			delete(model, id)
		}
		switch after := model[id]; {
		case after == before:
			counts["unchanged"]++
		case after == "":
			counts["deleted"]++
		case before == "":
			counts["stored"]++
		default:
			counts["replaced"]++
		}
	}
	return r, counts
}

// fetch waits for the reports of a round.
func (*submissions) fetch(c *client, round *submissionRound) bool {
	come := 0
	return c.until("the reports of submissions", func(*machine) error {
		c.w.sleep(time.Second)
		c.empty(provider, func(report []byte) {
			if come == len(round.Reports) {
				round.Reports = append(round.Reports, submissionReport{})
			}
			round.Reports[come].Got = workloads.ParseCounts(report)
			come++
		})
		if come < len(round.Reports) {
			return errors.New("one is missing")
		}
		return nil
	})
}

// read records the patients' stored resources.
func (*submissions) read(c *client, round *submissionRound) bool {
	return c.until("submitted resources are read", func(m *machine) error {
		round.Held = nil
		return m.ask(func(ctx context.Context, node *cluster.Node) error {
			for i := range submittedPeople {
				number := patient{Place: firstSubmitted + i}.number()
				view, err := node.View(ctx, record.Subject(number), base.Freshness{})
				if err != nil {
					return err
				}
				defer view.Close()
				for rec, err := range view.Scan(record.Subject(number), record.Activities) {
					if err != nil {
						return err
					}
					round.Held = append(round.Held, fmt.Sprint(gjson.GetBytes(rec.Body, "identifier.0.value"), " ", number, " ", gjson.GetBytes(rec.Body, "status")))
				}
			}
			slices.Sort(round.Held)
			return nil
		})
	})
}

func (s *submissions) check(v *verdict) {
	for _, round := range s.Rounds {
		for _, report := range round.Reports {
			v.checked++
			if err := report.Got.Check(report.Want); err != nil {
				v.report("submission counted wrongly", "at %v: %v", round.At, err)
			}
		}
		v.checked++
		if !slices.Equal(round.Held, round.Due) {
			v.report("submission not stored once", "at %v: %q, not %q", round.At, round.Held, round.Due)
		}
	}
}
