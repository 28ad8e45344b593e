package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/txn"
	"vertebra/api/load"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/edge"
	"vertebra/api/services/demographics"
	"vertebra/storage/record"
)

// expectLeftOut checks that a load rejects a line because it would undo a status.
func (s *spine) expectLeftOut(line, undone string) {
	s.t.Helper()
	seed, err := demographics.ParseSeedAt([]byte(line), s.Now())
	if err == nil {
		err = seed.Store(func(at record.Subject, fn txn.Func) error { return s.env().Store.Update(s.t.Context(), at, fn) })
	}
	if issue, ok := errors.AsType[*fhir.Issue](err); !ok || !strings.Contains(issue.Diagnostics, "would undo "+undone) {
		s.t.Errorf("got %#v, want a line that would undo %s", err, undone)
	}
}

// awaitDead waits until exactly the first patients of a list are dead.
func (s *spine) awaitDead(dead int, patients ...details) {
	s.t.Helper()
	s.await(fmt.Sprint("the first ", dead, " patients to be dead"), func() bool {
		for i, d := range patients {
			if s.expect(s.readPatient(d.number), 200).Get("deceasedDateTime").Exists() != (i < dead) {
				return false
			}
		}
		return true
	})
}

func TestStatusesThroughLoadsAndMerges(t *testing.T) {
	t.Parallel()
	var s *spine
	const died, alive = "2024-05-02", `,"deceasedBoolean":false`
	const dead = `,"deceasedDateTime":"` + died + `"`
	run := func(name string, story func(t *testing.T)) {
		runStory(t, name, func(t *testing.T) {
			s = newIdentitySpine(t)
			s.load(george.plain(), georgeII.plain())
			story(t)
		})
	}
	into := func(d details) string { return `"supersededBy":"` + d.number + `"` }
	third := george.but(func(d *details) { d.number, d.postcode = nth(30), "BD1 1AA" })

	run("a registered death ends only through its registration", func(t *testing.T) {
		s.expect(s.register(1, "", died, george), 201, "status", "matched")
		s.load(george.line("R", "", ""))
		version := s.readPatient(george.number).Header().Get("Etag")
		s.load(george.line("R", "", ""))
		s.expectDeath(george, died, "2", strings.Trim(version, `W/"`))
		s.expectLeftOut(george.line("U", alive, ""), "a registered death")
		s.expectLeftOut(george.line("U", `,"extension":[`+notification("U")+`]`, ""), "a registered death")
		s.expect(s.register(1, "cancelled", died, george), 200)
		s.awaitDead(0, george)
	})
	run("a loaded death ends only explicitly", func(t *testing.T) {
		s.load(george.line("U", dead, ""), george.plain())
		s.awaitDead(1, george)
		s.load(george.line("U", alive, ""))
		s.awaitDead(0, george)
	})
	run("an invalidation ends only explicitly", func(t *testing.T) {
		s.load(george.line("U", "", `"invalidated":true`), george.plain(), george.line("R", "", ""))
		s.expectLeftOut(george.line("U", "", into(georgeII)), "an invalidation")
		s.expect(s.readPatient(george.number), 404)
		s.load(george.line("U", "", `"invalidated":false`))
		s.expect(s.readPatient(george.number), 200)
	})
	run("the back office's decisions stay", func(t *testing.T) {
		const decision = "a decision of the back office"
		s.expect(s.office("merge", mergeArgs(george.number, georgeII.number)), 200)
		s.expectLeftOut(george.plain(), decision)
		s.expectLeftOut(george.line("U", "", into(third)), decision)
		s.load(george.line("U", "", into(georgeII)))
		s.expect(s.office("unmerge", numberArg("patient", george.number)), 200)
		s.load(george.plain())
		s.expectLeftOut(george.line("U", "", into(georgeII)), decision)
		s.expectLeftOut(georgeII.line("U", "", into(george)), decision)
		s.expect(s.office("merge", mergeArgs(georgeII.number, george.number)), 200)
		s.expect(s.office("new-identity", adoptionArgs(george.number)), 200)
		s.expectLeftOut(george.line("U", "", `"invalidated":false`), decision)
	})
	run("a death passes along merges, and leaves with its number", func(t *testing.T) {
		s.expect(s.register(1, "", died, george), 201, "status", "matched")
		s.load(george.line("U", "", into(georgeII)), georgeII.line("U", "", into(third)), third.plain(), third.plain())
		s.awaitDead(1, third)
		s.expectLeftOut(third.line("U", alive, ""), "the death of a merged number")
		s.load(george.plain())
		s.awaitDead(1, george, third)
		s.load(georgeII.plain())
		s.awaitDead(1, george, georgeII, third)
	})
	run("the survivor keeps the death of a number that remains", func(t *testing.T) {
		s.load(george.line("U", dead, into(georgeII)), third.line("U", `,"deceasedDateTime":"2024-05-03"`, into(georgeII)), george.plain())
		s.await("the other death", func() bool {
			return s.expect(s.readPatient(georgeII.number), 200).Get("deceasedDateTime").Str == "2024-05-03"
		})
	})
	run("a cancellation during a merge holds after it", func(t *testing.T) {
		s.expect(s.register(1, "", died, george), 201, "status", "matched")
		s.load(george.line("U", "", into(georgeII)))
		s.expect(s.register(1, "cancelled", died, george), 200)
		s.awaitDead(0, georgeII)
		s.load(george.plain())
		s.awaitDead(0, george, georgeII)
	})
	for name, c := range map[string]struct {
		sent        details
		dead, other details
	}{
		"for the merged number":    {george, george, georgeII},
		"for the surviving number": {georgeII, georgeII, george},
		"without a number":         {unnumbered(george), george, georgeII},
	} {
		run("a death registered during a merge, "+name, func(t *testing.T) {
			s.load(george.line("U", "", into(georgeII)))
			s.expect(s.register(1, "", died, c.sent), 201, "status", "matched")
			s.load(george.plain())
			s.pass(time.Second)
			s.awaitDead(1, c.dead, c.other)
			s.registration(1, "status", "matched", "nhsNumber", c.dead.number)
		})
	}
	run("a death that the back office resolved during a merge", func(t *testing.T) {
		s.load(george.line("U", "", into(georgeII)))
		s.expect(s.register(1, "", died, unnumbered(george).but(func(d *details) { d.postcode = "" })), 201, "status", "unresolved")
		s.expect(s.resolve(1, `{"nhsNumber":"`+george.number+`"}`), 200, "status", "matched")
		s.load(george.plain())
		s.awaitDead(1, george, georgeII)
	})
	run("relatives, cards and tokens follow a merge", func(t *testing.T) {
		for _, d := range []details{george, georgeII} {
			err := s.env().Store.Update(t.Context(), record.Subject(d.number), func(tx *txn.Tx) error {
				own := json.RawMessage(`{"resourceType":"RelatedPerson","id":"` + d.number + `"}`)
				return demographics.LoadRelatedPersons(tx, []json.RawMessage{own, []byte(`{"resourceType":"RelatedPerson","id":"both"}`)})
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		as := func(d details) string { return "patient-access:" + d.number }
		card := func(token, of details, values ...string) string {
			w := s.ask(as(token), "GET", pds+"/Coverage?subscriber:identifier="+of.number, "")
			s.expect(w, 200, values...)
			return w.Header().Get("Etag")
		}
		replace := func(token, of details, id, version string, status int) {
			s.expect(s.ask(as(token), "POST", pds+"/Coverage", `{"resourceType":"Coverage","status":"active","identifier":[{"value":"`+id+`"}],`+
				`"subscriber":{"identifier":{"value":"`+of.number+`"}},"beneficiary":{"identifier":{"value":"1"}},`+
				`"payor":[{"identifier":{"value":"3"}}],"period":{"end":"2040-12-31"}}`, "If-Match", version), status)
		}
		const id, subscriber = "entry.0.resource.identifier.0.value", "entry.0.resource.subscriber.identifier.value"
		replace(george, george, "first", card(george, george), 201)
		s.load(george.line("U", "", into(georgeII)))
		s.expect(s.ask(as(george), "GET", pds+"/Patient/"+georgeII.number+"/RelatedPerson", ""), 200, "total", "3")
		s.expect(s.ask(as(georgeII), "GET", pds+"/Patient/"+george.number, ""), 200, "id", georgeII.number)
		s.expect(s.ask(as(george), "GET", qualityPath+"/Patient/"+georgeII.number, ""), 200)
		stale := card(george, georgeII, id, "first", subscriber, georgeII.number)
		replace(george, georgeII, "second", stale, 201)
		replace(george, george, "lost", stale, 409)
		replace(georgeII, george, "third", card(george, george, id, "second"), 201)
		card(georgeII, georgeII, id, "third", subscriber, georgeII.number)
		s.load(george.plain())
		card(george, george, id, "third", subscriber, george.number)
		card(georgeII, georgeII, id, "second")
		s.expect(s.ask(as(george), "GET", pds+"/Patient/"+georgeII.number, ""), 403)
	})
	run("a new identity is recalled and traced once", func(t *testing.T) {
		s.load(third.plain())
		s.vaccinate(george.number, "LOT55", vaccineA, "2025-10-10")
		s.vaccinate(third.number, "LOT55", vaccineA, "2025-10-11")
		s.load(third.line("U", "", into(george)))
		current := s.expect(s.office("new-identity", adoptionArgs(george.number)), 200).Get(newPath).Str
		for _, as := range []string{"app:recall", backOffice} {
			s.expect(s.ask(as, "GET", recallPath+"?lot=LOT55", ""), 200, "withheld", "0", "people.#.nhsNumber", `["`+current+`"]`)
		}
		for _, former := range []details{george, third} {
			s.expect(s.ask("user:clinician", "POST", pds+"/Patient/$match", matchBody(former)), 200, "total", "0")
		}
		s.expect(s.ask("user:clinician", "GET", pds+"/Patient?family=Pickles&birthdate=eq"+george.birth+"&_history=true", ""), 200,
			"entry.#.resource.id", `["`+georgeII.number+`"]`)
		s.expect(s.register(1, "", died, george), 201, "status", "unresolved")
		if entry := s.registration(1).Raw; strings.Contains(entry, current) {
			t.Errorf("the work list names the new identity: %s", entry)
		}
	})
	run("two people stay distinct", func(t *testing.T) {
		twin := george.but(func(d *details) { d.number = nth(31) })
		s.load(twin.plain())
		s.pass(time.Minute)
		s.await("the duplicates", func() bool { return s.isDuplicate(george) && s.isDuplicate(twin) })
		s.load(georgeII.line("U", "", `"invalidated":true`))
		s.expect(s.office("not-duplicate", numberArg("patient", george.number), numberArg("other-patient", twin.number)), 200)
		s.await("the checks", func() bool {
			s.pass(time.Minute)
			return s.stored(record.QualityQueues, george, georgeII, twin) == 0
		})
		if s.isDuplicate(george) || s.isDuplicate(twin) {
			t.Error("the two people are flagged again")
		}
	})
}

func TestLoaderKeepsAndChecksMerges(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	client := vertebrav1.NewLocatorClient(r.dial(t))
	run := func(lines ...string) (messages string) {
		t.Helper()
		list := func(b load.BadLine) { messages += fmt.Sprintf("%d: %s\n", b.Line, b.Reason) }
		o := load.Options{OnBad: list, OnWarning: list}
		if _, err := load.Run(requestContext(t), client, strings.NewReader(strings.Join(lines, "\n")), o); err != nil {
			t.Fatal(err)
		}
		return messages
	}
	read := func(d details) (string, string) {
		t.Helper()
		got, err := client.Get(requestContext(t), &vertebrav1.GetRequest{Selection: &vertebrav1.Selection{NhsNumber: d.number}})
		if err != nil {
			t.Fatal(err)
		}
		return got.Held.NhsNumber, string(got.Held.Records[0].Json)
	}
	messages := run(mergedInto(george, georgeII.number), mergedInto(harold, nth(99)), georgeII.plain(),
		winifred.line("U", "", `"invalidated":true`), mergedInto(winifred, georgeII.number))
	if want := "5: the line would undo an invalidation without setting pds.invalidated\n" +
		"2: the merge leads to no valid record, so the patient cannot be read (RESOURCE_NOT_FOUND)\n"; messages != want {
		t.Errorf("got %q, want %q", messages, want)
	}
	messages = run(george.line("R", `,"deceasedDateTime":"2024-05-02"`, `"fields":["surname"]`))
	if number, patient := read(george); messages != "" || number != georgeII.number ||
		!strings.Contains(patient, `"code":"R"`) || !strings.Contains(patient, "2024-05-02") {
		t.Errorf("after a table's row: %s %s", messages, patient)
	}
	run(george.plain())
	if number, _ := read(george); number != george.number {
		t.Error("a FHIR line did not undo the merge")
	}
}

func TestAPreviewCountsWhatTheLoadDoes(t *testing.T) {
	t.Parallel()
	r := newRig(t, edge.Limits{})
	client := vertebrav1.NewLocatorClient(r.dial(t))
	run := func(o load.Options, lines ...string) string {
		t.Helper()
		summary, err := load.Run(requestContext(t), client, strings.NewReader(strings.Join(lines, "\n")), o)
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprintf("%+v, %d left out", summary.Effects, summary.Bad)
	}
	run(load.Options{}, george.plain(), harold.plain(), winifred.plain())
	stranger := `{"resourceType":"Patient","id":"` + winifred.number + `","birthDate":"2020-02-02",` +
		`"name":[{"family":"Oyelaran","given":["Tunde"]}]}`
	lines := []string{george.plain(), harold.line("R", "", ""), stranger, mergedInto(georgeII, george.number), "{"}
	for _, o := range []load.Options{{Preview: true}, {Preview: true}, {}} {
		if got, want := run(o, lines...), "{Created:1 Changed:1 Unchanged:1}, 2 left out"; got != want {
			t.Errorf("preview %t: got %s, want %s", o.Preview, got, want)
		}
	}
	if got, want := run(load.Options{Force: true}, lines...), "{Created:0 Changed:1 Unchanged:3}, 1 left out"; got != want {
		t.Errorf("forced: got %s, want %s", got, want)
	}
}
