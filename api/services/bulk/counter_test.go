package bulk

import (
	"context"
	crand "crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/job"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/framework/visibility"
	"vertebra/api/services/bulk/measure"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// auditCluster runs an audit in simulated time. Its snapshot has ten pages, each of which takes a time slice and has
// one patient of every practice.
type auditCluster struct {
	service.Store
	service.Cluster
	server    *server
	order     order
	practices int

	mu    sync.Mutex
	shard *recordtest.FakeShard
	// fails reports whether the next write loses its response.
	fails func() bool
}

func (c *auditCluster) View(_ context.Context, _ record.Subject, fn func(record.Reader) error) error {
	return fn(c.shard)
}

func (c *auditCluster) Update(_ context.Context, subject record.Subject, fn txn.Func) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, err := c.shard.Decide(subject, record.RequestID{}, txn.Rule(subject, fn)); err != nil || !c.fails() {
		return err
	}
	return context.DeadlineExceeded
}

func (c *auditCluster) IsRetryable(error) bool       { return false }
func (c *auditCluster) IsOutcomeUnknown(error) bool  { return false }
func (c *auditCluster) Snapshots() service.Snapshots { return slowSnapshot{practices: c.practices} }

type slowSnapshot struct {
	service.Snapshots
	practices int
}

func (s slowSnapshot) Walk(_ context.Context, _ record.Moment, from record.Cursor, _ []record.Table,
	visit func(record.Subject, record.Reader) error) (record.Cursor, error) {
	time.Sleep(timeSlice)
	for i := range s.practices {
		patient := record.Record{
			Key: people.Key("9990000018"), Version: 1, Attributes: []byte{1, byte(people.Live), byte(people.Unrestricted), 0},
			Body: fmt.Appendf(nil, `{"generalPractitioner":[{"identifier":`+
				`{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"A%05d"}}]}`, i),
		}
		if err := visit(patient.Key.Subject, recordtest.New(patient)); err != nil {
			return from, err
		}
	}
	if from.Slot++; from.Slot == 10 {
		from.Slot = record.Slots
	}
	return from, nil
}

func newAuditCluster(t *testing.T, practices int) *auditCluster {
	c := &auditCluster{shard: recordtest.New(), practices: practices, fails: func() bool { return false }}
	records := service.Catalogue{}.With(nil, service.RecordType{
		Table: record.Demographics,
		Visibility: []visibility.Rule{{
			Type: "Patient", Unrestricted: visibility.PseudonymisedExport,
			Pseudonymised: visibility.Projection{Elements: visibility.Elements{"generalPractitioner": visibility.Organisation}},
		}},
		Export: service.ExportSpec{Table: record.Demographics, Types: []string{"Patient"},
			Resources: func(_ record.Reader, rec record.Record) ([]service.Resource, error) {
				return []service.Resource{{Type: "Patient", Body: rec.Body}}, nil
			}},
	})
	c.server = &server{
		env:     &service.Env{Store: c, Cluster: c, Random: crand.Reader, Log: slog.New(slog.DiscardHandler)},
		sources: records.Exports(), policy: records.Visibility(), encoder: newEncoder(),
		config: Config{
			OptedOut: func(record.Reader, fhir.Number) (bool, error) { return false, nil },
			Domain:   func(context.Context, *service.Env, string, people.ViewFunc) (Pseudonyms, error) { return nil, nil },
		},
	}
	group := measure.Group{Stratifier: "{}"}
	group.Populations[measure.Numerator].Include = []string{"Patient?general-practitioner=A00001"}
	c.order = order{Domain: "d", Purpose: auditPurpose, Moment: record.Moment{Time: time.Now()},
		Evaluation: &evaluation{Groups: []measure.Group{group}}}
	c.commit(t, func(tx *txn.Tx, _ record.Key, now time.Time) error {
		return jobState{ID: "1", AuditDomain: "d"}.create(tx, c.order, now)
	})
	return c
}

// start begins the job's next step, as a leader does.
func (c *auditCluster) start(t *testing.T) service.Job {
	step, err := c.server.due(c.shard, jobKey("1"), time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return step
}

// commit tries to commit a step, and returns the job's state.
func (c *auditCluster) commit(t *testing.T, result service.Timer) jobState {
	failed := apply(c.shard, func(tx *txn.Tx) error { return result(tx, jobKey("1"), time.Now()) })
	j, _, err := jobStates.Get(c.shard, jobKey("1"))
	if err != nil || failed != nil && !errors.Is(failed, job.ErrSuperseded) {
		t.Fatal(err, failed)
	}
	return j
}

// Leaders are lost before they commit, their writes fail, and deposed ones continue after any delay.
func TestAuditCountsEachPatientOnceUnderFaults(t *testing.T) {
	for seed := range uint64(10) {
		synctest.Test(t, func(t *testing.T) {
			c, rng := newAuditCluster(t, 2), rand.New(rand.NewPCG(seed, 0))
			c.fails = func() bool { return rng.IntN(8) == 0 }
			var j jobState
			for leaders := []service.Job{c.start(t), c.start(t), c.start(t)}; j.Expires.IsZero(); {
				i := rng.IntN(len(leaders))
				result := leaders[i](t.Context())
				if rng.IntN(4) > 0 {
					j = c.commit(t, result)
				}
				leaders[i] = c.start(t)
			}
			tally, err := c.order.Evaluation.readTally(t.Context(), c.View, j)
			if err != nil {
				t.Fatal(err)
			}
			got := j.Failure
			for line := range tally.Lines() {
				got += string(line) + ";"
			}
			if got != "A00000 10 10 0;A00001 10 10 10;" || j.Turns != 10 {
				t.Errorf("seed %d: got %q after %d turns", seed, got, j.Turns)
			}
		})
	}
}

func TestAuditStoresTwoTalliesAtMost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newAuditCluster(t, 1)
		for step, want := range []int{1, 2, 2, 2, 2, 2, 2, 2, 2, 2, 0} { // the last step is the cleanup
			c.commit(t, c.start(t)(t.Context()))
			pieces := 0
			for key := range c.shard.Records {
				if key.Table == record.BulkPieces {
					pieces++
				}
			}
			if pieces != want {
				t.Errorf("step %d leaves %d pieces, want %d", step, pieces, want)
			}
		}
	})
}

func TestTooManyPracticesFailTheJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newAuditCluster(t, 20_001)
		if j := c.commit(t, c.start(t)(t.Context())); !strings.Contains(j.Failure, "20,000 practices") || j.Expires.IsZero() {
			t.Errorf("got %+v", j)
		}
	})
}

// A numerator would otherwise count care from any time.
func TestEveryTypeButPatientHasADate(t *testing.T) {
	for resourceType := range parameters {
		if (eventDate(resourceType) == nil) != (resourceType == "Patient") {
			t.Error(resourceType)
		}
	}
}
