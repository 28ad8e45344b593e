package submissions

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/cluster/background"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

var errLost = errors.New("the leader is lost")

// unreliable is a store that sometimes loses a proposal, and applies it later if its preconditions still hold.
type unreliable struct {
	service.Store
	service.Server
	shelf *recordtest.FakeShard
	dice  *rand.Rand
	late  []record.Mutation
	// after is called after each mutation.
	after func()
}

func (*unreliable) Now() time.Time { return noon }

func (*unreliable) AuditWrite(ctx context.Context, _ string, _ access.Caller, _ []record.Subject) (context.Context, error) {
	return ctx, nil
}

func (u *unreliable) Within(time.Duration) people.ViewFunc {
	return func(_ context.Context, _ record.Subject, look func(record.Reader) error) error { return look(u.shelf) }
}

func (u *unreliable) UpdateMany(_ context.Context, changes []service.Update) (failed error) {
	for _, c := range changes {
		if len(u.late) > 0 && u.dice.IntN(8) == 0 {
			i := u.dice.IntN(len(u.late))
			_ = u.shelf.Apply(u.late[i]) // its preconditions may fail
			u.late = slices.Delete(u.late, i, i+1)
			u.after()
		}
		m, err := txn.Run(u.shelf, c.Subject, c.Func)
		switch m.Subject = c.Subject; {
		case err != nil, m.IsZero():
		case u.dice.IntN(6) == 0:
			u.late, err = append(u.late, m), errLost
		default:
			err = u.shelf.Apply(m)
			u.after()
		}
		failed = errors.Join(failed, err)
	}
	return failed
}

// TestBatchesAgainstAModel retries batches, replays old ones and delays proposals. Each line must have the model's
// result, and no resource may ever belong to two patients.
func TestBatchesAgainstAModel(t *testing.T) {
	numbers := []string{"9995939339", "9993997404", "9000000009"} // the last is unknown
	for seed := range uint64(150) {
		u := &unreliable{shelf: recordtest.New(), dice: rand.New(rand.NewPCG(seed, 30))}
		for _, n := range numbers[:2] {
			attributes, _ := people.Attributes{AccessStatus: people.AccessStatus{Security: people.Unrestricted}}.Bytes()
			key := people.Key(fhir.Number(n))
			u.shelf.Records[key] = record.Record{Key: key, Version: 1, Attributes: attributes}
		}
		held := func() map[string]string {
			all := map[string]string{}
			for key, rec := range u.shelf.Records {
				if key.Table == record.Activities {
					v := gjson.ParseBytes(rec.Body)
					id := v.Get("identifier.0.value").Str
					if all[id] != "" || string(rec.Attributes) != v.Get("resourceType").Str+"\x00RR8" {
						t.Fatalf("seed %d: %s is held twice, or as %q", seed, id, rec.Attributes)
					}
					all[id] = string(key.Subject) + v.Get("resourceType").Str + v.Get("status").Str
				}
			}
			return all
		}
		u.after = func() { held() }
		s, model, waits := &server{env: &service.Env{Store: u, Server: u, Now: u.Now}}, map[string]string{}, map[string]bool{}
		var batches []string
		run := func(i int) ([]*line, error) {
			f, _ := openFile((&counted{bytes: []byte(batches[i])}).stored, filePosition{})
			lines, _, _ := readBatch(t.Context(), background.New(1).Worker(background.Submission), f, "RR8")
			_, err := s.storeBatch(t.Context(), lines, uint64(1+i), sender{"CLINIC", "RR8"}, 0)
			return lines, err
		}
		for i := range 12 {
			var text string
			var want []outcome
			for range 1 + u.dice.IntN(4) {
				id, n := fmt.Sprint(u.dice.IntN(2)), numbers[u.dice.IntN(3)]
				kind, status := []string{"Encounter", "Procedure"}[u.dice.IntN(5)/4], []string{"in-progress", "unknown", "entered-in-error"}[u.dice.IntN(3)]
				text += strings.Replace(visit(id, `"`+n+`"`, `,"status":"`+status+`"`), "Encounter", kind, 1) + "\n"
				o, before, waited := stored, model[id], waits[id]
				delete(waits, id)
				switch {
				case status == "entered-in-error":
					o = deleted
					if before == "" && !waited {
						o = unchanged
					}
					delete(model, id)
				case n == numbers[2]:
					o, waits[id] = unmatched, true
				case before == n+kind+status:
					o = unchanged
				case before != "":
					o = replaced
					fallthrough
				default:
					model[id] = n + kind + status
				}
				want = append(want, o)
			}
			batches = append(batches, text)
			lines, err := run(i)
			for err != nil || u.dice.IntN(4) == 0 {
				if err != nil && !errors.Is(err, errLost) {
					t.Fatalf("seed %d: %v", seed, err)
				}
				_, _ = run(u.dice.IntN(i + 1)) // as a deposed leader would
				lines, err = run(i)
			}
			for j, l := range lines {
				if l.verdict.outcome != want[j] {
					t.Fatalf("seed %d, batch %d, line %d: %v, want %v", seed, i, j, l.verdict.outcome, want[j])
				}
			}
			if !maps.Equal(held(), model) || len(u.shelf.Due) != len(waits) {
				t.Fatalf("seed %d, batch %d: held %v, want %v; %d lines kept, want %d", seed, i, held(), model, len(u.shelf.Due), len(waits))
			}
		}
	}
}
