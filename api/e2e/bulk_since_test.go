package e2e

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/people"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// putProcedure stores or replaces a submitted mammography of a citizen. An empty status deletes it.
func (s *spine) putProcedure(i int, id, status string, fields ...string) {
	s.t.Helper()
	number := citizenNumber(i)
	key := record.Key{Subject: record.Subject(number), Table: record.Activities, Rest: id}
	_, err := s.Update(s.t.Context(), key.Subject, record.RequestID{}, s.edge.Rule(key.Subject, func(tx *txn.Tx) error {
		old, _, err := tx.Get(key)
		w := record.Write{Key: key}
		if status != "" {
			w.Version, w.Attributes = old.Version+1, []byte("Procedure\x00RR8")
			w.Body = fmt.Appendf(nil, `{"resourceType":"Procedure","id":%q,"status":%q,%s"code":%s,`+
				`"subject":{"reference":"Patient/%s","identifier":{"system":%q,"value":%[5]q}}}`,
				id, status, strings.Join(fields, ""), snomedConcept("71651007", "Mammography"), number, people.NumberSystem)
		}
		tx.BlindWrite(w)
		return err
	}))
	if err != nil {
		s.t.Fatal(err)
	}
}

func atPractice(code string) string {
	return `"generalPractitioner":[{"id":"g1","type":"Organization","identifier":` +
		`{"system":"https://fhir.nhs.uk/Id/ods-organization-code","value":"` + code + `"}}],`
}

func replacedBy(i int) string {
	return `"link":[{"type":"replaced-by","other":{"reference":"Patient/` + citizenNumber(i) + `"}}],`
}

func typeFilter(filter string) string { return "&_typeFilter=" + url.QueryEscape(filter) }

// applyTo updates a client's copy of the resources, deletions first.
func (e exportResult) applyTo(resources map[string]string) map[string]string {
	for _, line := range e.deleted {
		delete(resources, line.Get("entry.0.request.url").Str)
	}
	for _, line := range e.output {
		resources[line.Get("resourceType").Str+"/"+line.Get("id").Str] = line.Raw
	}
	return resources
}

func TestExportsAddUp(t *testing.T) {
	t.Parallel()
	var s *spine
	const app, patients = "app:bulk", "/$export?_type=Patient"
	run := func(name string, story func(t *testing.T)) {
		runStory(t, name, func(t *testing.T) {
			s = newSpine(t)
			s.load(citizen(1, "U", atPractice("A83008")), citizen(2, "U", atPractice("A83008")),
				citizen(3, "U", atPractice("B85001")), citizen(4, "U", atPractice("B85001")))
			story(t)
		})
	}
	run("only what matched before is deleted", func(t *testing.T) {
		s.putProcedure(1, "corrected", "completed")
		export := patients + ",Procedure" + typeFilter("Patient?general-practitioner=A83008") + typeFilter("Procedure?status=completed")
		first := s.extract(app, export)
		s.has(first, append(citizens(1, 2), "corrected"), nil)
		s.rewrite(1, "U", atPractice("B85001"))
		s.rewrite(3, "U", atPractice("A83008"))
		s.rewrite(4, "U", atPractice("C81001"))
		s.putProcedure(1, "corrected", "not-done")
		s.putProcedure(1, "never-matched", "not-done")
		second := s.extract(app, export+first.since())
		s.has(second, citizens(3), append(citizens(1), "Procedure/corrected"))
		s.has(s.extract(app, export+second.since()), nil, nil)
	})
	run("a deletion is listed for a number that leaves a chain of merges", func(t *testing.T) {
		s.putProcedure(3, "withdrawn", "completed")
		s.rewrite(3, "U", replacedBy(2))
		s.rewrite(2, "U", replacedBy(1))
		const export = "/$export?_type=Procedure"
		first := s.extract(app, export)
		s.putProcedure(3, "withdrawn", "")
		s.rewrite(3, "U", atPractice("B85001"))
		s.has(s.extract(app, export+first.since()), nil, []string{"Procedure/withdrawn"})
	})
	run("a birthday is a change", func(t *testing.T) {
		born := func(i, age int) string {
			day := s.Now().AddDate(-age, 0, 5).Format(time.DateOnly)
			return strings.Replace(citizen(i, "U"), fmt.Sprintf("19%d-03-02", 50+i), day, 1)
		}
		s.load(born(5, 30), born(6, 31))
		export := patients + typeFilter("Patient?age=30")
		first := s.extract(app, export)
		s.has(first, citizens(6), nil)
		s.pass(10 * 24 * time.Hour)
		s.has(s.extract(app, export+first.since()), citizens(5), citizens(6))
	})
	run("a group counts a procedure only if it was done", func(t *testing.T) {
		s.putProcedure(1, "done", "completed")
		s.putProcedure(2, "missed", "not-done")
		s.has(s.extract(app, s.group(app, "due", "Patient?gender=female", "-Procedure?code=71651007")+patients), citizens(2, 3, 4), nil)
		s.has(s.extract(app, s.group(app, "missed", "Procedure?status=not-done")+patients), citizens(2), nil)
	})
	run("a Parquet export warns of omitted columns", func(t *testing.T) {
		var fields []string
		for i := range 1000 {
			fields = append(fields, fmt.Sprintf(`"f%d":1,`, i))
		}
		s.putProcedure(1, "wide", "completed", fields...)
		outcome := s.extract(app, patients+",Procedure&_outputFormat=parquet").manifest.Get("outcome.0.url").Str
		if warning := s.ask(app, "GET", outcome, "").Body.String(); !strings.Contains(warning, "Procedure omits values") {
			t.Errorf("outcome: %s", warning)
		}
	})
	run("after random changes, increments equal a full export", func(t *testing.T) {
		const types = "/$export?_type=Patient,Procedure"
		exports := []string{
			types,
			types + typeFilter("Patient?general-practitioner=A83008") + typeFilter("Procedure?status=completed"),
			s.group(app, "practice", "Patient?general-practitioner=A83008") + types,
		}
		copies, since := make([]map[string]string, len(exports)), make([]string, len(exports))
		random := rand.New(rand.NewPCG(3, 8))
		pick := func(of ...string) string { return of[random.IntN(len(of))] }
		for round := range 8 {
			for range 4 {
				switch i := 1 + random.IntN(4); random.IntN(4) {
				case 0: // this also undoes a merge
					s.rewrite(i, "U", atPractice(pick("A83008", "B85001")))
				case 1:
					if i > 1 { // merge only into a lower number, to avoid cycles
						s.rewrite(i, "U", replacedBy(1+random.IntN(i-1)))
					}
				default:
					s.putProcedure(i, fmt.Sprint(i, pick("a", "b")), pick("completed", "completed", "not-done", ""))
				}
			}
			for k, export := range exports {
				if copies[k] == nil {
					copies[k] = map[string]string{}
				}
				increment := s.extract(app, export+since[k])
				got, want := increment.applyTo(copies[k]), s.extract(app, export).applyTo(map[string]string{})
				since[k] = increment.since()
				if !maps.Equal(got, want) {
					t.Fatalf("round %d of %s: the client has %v, and a full export %v", round, export,
						slices.Sorted(maps.Values(got)), slices.Sorted(maps.Values(want)))
				}
			}
			for _, resource := range copies[0] {
				subject := gjson.Get(resource, "subject")
				if reference := subject.Get("reference").Str; reference != "" &&
					(copies[0][reference] == "" || reference != "Patient/"+subject.Get("identifier.value").Str) {
					t.Fatalf("round %d: the export has no Patient for %s", round, subject.Raw)
				}
			}
		}
	})
}
