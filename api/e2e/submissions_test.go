package e2e

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/txn"
	"vertebra/api/services/mailboxes"
	"vertebra/cluster/base"
	"vertebra/storage/record"
)

// submit sends a file from a mailbox, in as many chunks as it has parts.
func (s *spine) submit(from, localID string, parts ...string) {
	s.t.Helper()
	path := "/messageexchange/" + from + "/outbox"
	id := s.expect(s.ask(from, "POST", path, parts[0], "mex-to", "X26HC038", "mex-WorkflowID", "DSP_SUBMISSION", "mex-LocalID", localID,
		"mex-chunk-range", fmt.Sprint("1:", len(parts)), "Content-Type", "application/octet-stream"), 202).Get("message_id").Str
	for i, part := range parts[1:] {
		s.expect(s.ask(from, "POST", fmt.Sprint(path, "/", id, "/", i+2), part, "mex-chunk-range", fmt.Sprint(i+2, ":", len(parts)), "Content-Type", "application/octet-stream"), 202)
	}
}

// submissionReport waits for CLINIC's next report. It returns the counts in their order, and then each line with its code.
func (s *spine) submissionReport(localID string) (text string) {
	s.t.Helper()
	s.await("a report", func() bool { return len(s.inbox()) > 0 })
	path := "/messageexchange/CLINIC/inbox/" + s.inbox()[0].Str
	w := s.ask("CLINIC", "GET", path, "")
	if h := w.Header(); h.Get("mex-WorkflowID") != "DSP_SUBMISSION_REPORT" || h.Get("mex-From") != "X26HC038" || h.Get("mex-LocalID") != localID {
		s.t.Fatal(w.Code, h)
	}
	s.expect(s.ask("CLINIC", "PUT", path+"/status/acknowledged", ""), 200)
	head, faults, _ := strings.Cut(w.Body.String(), "\n")
	text = gjson.Get(head, "[lines,stored,replaced,unchanged,deleted,refused,unmatched,byStep.@values]").Raw
	for fault := range strings.Lines(faults) {
		text += fmt.Sprint(" ", gjson.Get(fault, "line"), ":", gjson.Get(fault, "code"))
	}
	return text
}

// activities returns the identifiers of a patient's submitted resources.
func (s *spine) activities(number string) (ids []string) {
	view, err := s.View(s.t.Context(), record.Subject(number), base.Freshness{})
	if err != nil {
		s.t.Fatal(err)
	}
	defer view.Close()
	for rec := range view.Scan(record.Subject(number), record.Activities) {
		ids = append(ids, gjson.GetBytes(rec.Body, "identifier.0.value").Str)
	}
	slices.Sort(ids)
	return ids
}

// encounter returns a submission line for an NHS number. tracedEncounter uses a contained Patient instead.
func encounter(id, number, status string) string {
	return fmt.Sprintf(`{"resourceType":"Encounter","identifier":[{"value":%q}],"status":%q,"subject":{"identifier":{"value":%q}}}`+"\n", id, status, number)
}

func tracedEncounter(id string, d details) string {
	text := fmt.Sprintf(`{"resourceType":"Encounter","identifier":[{"value":%q}],"status":"finished","subject":{"reference":"#p"},"contained":[{"resourceType":"Patient","id":"p",`+
		`"name":[{"family":%q,"given":[%q]}],"gender":%q,"birthDate":%q,"address":[{"postalCode":%q}]}]}`+"\n", id, d.family, d.given, d.gender, d.birth, d.postcode)
	// FHIR has no empty strings, so unknown details are omitted.
	return strings.NewReplacer(`,"name":[{"family":"","given":[""]}]`, "", `,"given":[""]`, "", `,"gender":""`, "", `,"birthDate":""`, "",
		`,"address":[{"postalCode":""}]`, "").Replace(text)
}

func TestSubmissions(t *testing.T) {
	t.Parallel()
	var s *spine
	run := func(name string, story func(t *testing.T)) {
		runStory(t, name, func(t *testing.T) {
			s = newSpine(t)
			for _, id := range []string{"X26HC038", "CLINIC", "WARD"} {
				_, err := s.Update(t.Context(), mailboxes.RegistrySubject(id), record.RequestID{}, txn.Rule("", func(tx *txn.Tx) error {
					return mailboxes.Register(tx, mailboxes.Mailbox{ID: id, ODS: "RR8", Password: "password", SharedKey: "key", Service: id == "X26HC038"})
				}))
				if err != nil {
					t.Fatal(err)
				}
			}
			s.load(harold.plain(), winifred.plain())
			story(t)
		})
	}
	reports := func(localID, want string) {
		s.t.Helper()
		if got := s.submissionReport(localID); got != want {
			s.t.Errorf("the report says %s, want %s", got, want)
		}
	}
	holds := func(number string, want ...string) {
		s.t.Helper()
		if got := s.activities(number); !slices.Equal(got, want) {
			s.t.Errorf("held: %.200v, want %.200v", got, want)
		}
	}

	run("every kind of line", func(t *testing.T) {
		old, gone := harold.but(func(d *details) { d.number = nth(9) }), harold.but(func(d *details) { d.number = nth(10) })
		s.load(george.plain(), georgeII.plain(), old.line("U", "", `"supersededBy":"`+harold.number+`"`), gone.line("U", "", `"invalidated":true`))
		s.submit("CLINIC", "l1", encounter("a", old.number, "finished")+tracedEncounter("b", harold)+tracedEncounter("c", harold.but(func(d *details) { d.postcode = "N1 1AA" }))+
			"\n"+encounter("d", gone.number, "finished")+tracedEncounter("e", george.but(func(d *details) { d.postcode = "" }))+tracedEncounter("f", details{family: "Ormerod"})+
			"a,b\n{}\n"+encounter("", harold.number, "")+encounter("g", "123", "")+strings.Repeat("x", 70_000)+"\n"+tracedEncounter("h", details{birth: "15/03/1944"}))
		reports("l1", "[12,3,0,0,0,6,3,[1,1,1]] 5:none 6:several 7:too-little 8:json 9:type 10:identifier 11:subject 12:too-long 13:date")
		holds(old.number, "a")
		holds(harold.number, "b", "c")
		s.submit("CLINIC", "l2", encounter("a", winifred.number, "finished")+tracedEncounter("b", harold)+encounter("c", "", "entered-in-error"))
		reports("l2", "[3,0,1,1,1,0,0,[1,1,0]]")
		holds(harold.number, "b")
		holds(winifred.number, "a")
		var accessed []string
		s.mu.Lock()
		for _, e := range s.accesses {
			if e.Service == "submissions" && e.Changes && e.Organisation == "RR8" && e.Application == "CLINIC" {
				for _, person := range e.Subjects {
					accessed = append(accessed, string(person))
				}
			}
		}
		s.mu.Unlock()
		slices.Sort(accessed)
		if !slices.Equal(accessed, []string{winifred.number, harold.number, harold.number, old.number, old.number}) {
			t.Error("in the audit log:", accessed)
		}
		if n := s.measured("vertebra_submissions_lines_total"); n != 15 {
			t.Errorf("%v lines are counted", n)
		}
	})
	run("turns that fail lose no line and count none twice", func(t *testing.T) {
		var saves atomic.Int64
		s.intercept(func(subject record.Subject, decide func(context.Context) error) error {
			if subject != "submission/RR8" {
				return decide(context.Background())
			}
			n := saves.Add(1)
			if n == 3 {
				return base.ErrUnavailable
			}
			if err := decide(context.Background()); err != nil || n != 4 {
				return err
			}
			return base.ErrOutcomeUnknown
		})
		var file string
		var ids []string
		for i := range 2100 {
			ids = append(ids, fmt.Sprintf("%04d", i))
			file += strings.Repeat(" ", 200) + encounter(ids[i], harold.number, "finished")
		}
		s.submit("CLINIC", "l1", file[:1000], file[1000:])
		reports("l1", "[2100,2100,0,0,0,0,0,[2100,0,0]]")
		holds(harold.number, ids...)
	})
	run("gzip, whole and cut off", func(t *testing.T) {
		var packed bytes.Buffer
		packer := gzip.NewWriter(&packed)
		packer.Write([]byte(encounter("a", harold.number, "finished") + encounter("b", harold.number, "finished")))
		packer.Close()
		s.submit("CLINIC", "l1", packed.String()[:packed.Len()-4])
		reports("l1", "[2,0,0,0,0,2,0,[0,0,0]] 2:json")
		holds(harold.number)
		s.submit("CLINIC", "l2", packed.String()[:30], packed.String()[30:])
		reports("l2", "[2,2,0,0,0,0,0,[2,0,0]]")
	})
	run("files run in the order in which they came", func(t *testing.T) {
		for i := range 5 {
			s.submit("CLINIC", fmt.Sprint(i), encounter("a", harold.number, []string{"finished", "entered-in-error"}[i%2]))
		}
		s.submit("WARD", "w", encounter("b", harold.number, "finished"))
		s.pass(time.Second)
		for i := range 5 {
			reports(fmt.Sprint(i), []string{"[1,1,0,0,0,0,0,[1,0,0]]", "[1,0,0,0,1,0,0,[0,0,0]]"}[i%2])
		}
		s.await("the other mailbox's file", func() bool { return len(s.activities(harold.number)) == 2 })
	})
	run("unmatched lines are tried each night for 30 days", func(t *testing.T) {
		late := details{nth(11), "Sutcliffe", "Paul", "male", "1968-09-12", "HD2 1AB"}
		s.submit("CLINIC", "l1", encounter("a", harold.number, "planned")+tracedEncounter("a", george)+encounter("b", george.number, "finished")+
			encounter("c", george.number, "finished")+encounter("c", "", "entered-in-error")+encounter("d", late.number, "finished"))
		reports("l1", "[6,1,0,0,1,0,4,[1,0,0]] 2:none 3:none 4:none 6:none")
		tried := func(d time.Duration, n float64) {
			s.pass(d)
			s.await("the night's tries", func() bool { return s.measured("vertebra_submissions_retries_total") >= n })
		}
		tried(24*time.Hour, 3)
		holds(harold.number, "a")
		s.load(george.plain())
		s.await("the lines to be matched", func() bool { s.pass(6 * time.Hour); return len(s.activities(george.number)) == 2 })
		holds(george.number, "a", "b")
		holds(harold.number)
		s.pass(30 * 24 * time.Hour)
		s.await("the last to expire", func() bool {
			for part := range 64 {
				subject := record.Subject(fmt.Sprint("activity/RR8/", part))
				view, err := s.View(t.Context(), subject, base.Freshness{})
				if err != nil {
					t.Fatal(err)
				}
				defer view.Close()
				for range view.Scan(subject, record.Unmatched) {
					return false
				}
			}
			return true
		})
	})
}
