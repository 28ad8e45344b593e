package e2e

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/services/mailboxes"
	messages "vertebra/api/services/mailboxes/operations"
	"vertebra/cluster/base"
	"vertebra/cluster/clustertest"
	"vertebra/storage/record"
)

// openMailboxes registers the batch trace's mailbox and CLINIC.
func (s *spine) openMailboxes() {
	for _, id := range []string{"X26HC037", "CLINIC"} {
		_, err := s.Update(s.t.Context(), mailboxes.RegistrySubject(id), record.RequestID{}, txn.Rule("", func(tx *txn.Tx) error {
			return mailboxes.Register(tx, mailboxes.Mailbox{ID: id, ODS: "RR8", Password: "password", SharedKey: "key", Service: id != "CLINIC"})
		}))
		if err != nil {
			s.t.Fatal(err)
		}
	}
}

// failUpdates makes the services' transactions about one subject fail.
func (s *spine) failUpdates(failing record.Subject) {
	s.intercept(func(subject record.Subject, decide func(context.Context) error) error {
		if subject == failing {
			return base.ErrUnavailable
		}
		return decide(context.Background())
	})
}

func traceFile(rows ...string) string {
	return fmt.Sprintf("MPTREQ_20261104093000,SPINE_MPTPHASE4_TRACE,20261104093000,%d\n%s\n", len(rows), strings.Join(rows, "\n"))
}

func (s *spine) sendTrace(file string, headers ...string) {
	s.t.Helper()
	s.expect(s.ask("CLINIC", "POST", "/messageexchange/CLINIC/outbox", file, append([]string{"mex-to", "X26HC037", "mex-WorkflowID", "SPINE_MPTPHASE4_TRACE",
		"mex-LocalID", "l1", "mex-Subject", "s1", "Content-Type", "application/octet-stream"}, headers...)...), 202)
}

func (s *spine) inbox() []gjson.Result {
	return s.expect(s.ask("CLINIC", "GET", "/messageexchange/CLINIC/inbox", ""), 200).Get("messages").Array()
}

// traceReply waits for the next reply, fetches all its chunks and acknowledges it.
func (s *spine) traceReply() (reply string, chunks int) {
	s.t.Helper()
	s.await("a reply", func() bool { return len(s.inbox()) > 0 })
	path := "/messageexchange/CLINIC/inbox/" + s.inbox()[0].Str
	for more := true; more; {
		chunks++
		w := s.ask("CLINIC", "GET", fmt.Sprint(path, "/", chunks), "")
		if h := w.Header(); w.Code >= 300 || h.Get("mex-WorkflowID") != "SPINE_MPT_RESPONSE" || h.Get("mex-From") != "X26HC037" || h.Get("mex-LocalID") != "l1" {
			s.t.Fatal(w.Code, h)
		}
		reply, more = reply+w.Body.String(), w.Code == 206
	}
	s.expect(s.ask("CLINIC", "PUT", path+"/status/acknowledged", ""), 200)
	return reply, chunks
}

func TestBatchTrace(t *testing.T) {
	t.Parallel()
	var s *spine
	run := func(name string, story func(t *testing.T)) {
		runStory(t, name, func(t *testing.T) {
			s = newSpine(t)
			s.openMailboxes()
			s.load(harold.plain())
			story(t)
		})
	}
	many := func(n int, rest string) (rows []string) {
		for i := range n {
			rows = append(rows, fmt.Sprint("r", i, rest))
		}
		return rows
	}
	inOrder := func(t *testing.T, reply string, n int) {
		t.Helper()
		lines := strings.Split(strings.TrimSuffix(reply, "\n"), "\n")
		if len(lines) != n+1 || lines[0] != fmt.Sprintf("MPTREQ_20261104093000,SPINE_MPT_RESPONSE,%d,00", n) {
			t.Fatalf("%d lines, the first %q", len(lines), lines[0])
		}
		for i, line := range lines[1:] {
			if !strings.HasPrefix(line, fmt.Sprint("r", i, ",")) || strings.Count(line, ",") != 32 {
				t.Fatalf("row %d is %q", i, line)
			}
		}
	}

	run("rows", func(t *testing.T) {
		paul, old, gone := details{nth(8), "Sutcliffe", "Paul", "male", "1968-09-12", "HD2 1AB"}, harold.but(func(d *details) { d.number = nth(9) }), harold.but(func(d *details) { d.number = nth(10) })
		s.load(george.plain(), georgeII.plain(), paul.line("R", "", ""), old.line("U", "", `"supersededBy":"`+harold.number+`"`), gone.line("U", "", `"invalidated":true`),
			winifred.line("U", `,"deceasedDateTime":"2024-05-02T00:00:00+00:00","generalPractitioner":[{"identifier":{"value":"A83008"}}],"telecom":[`+
				`{"system":"phone","use":"home","value":"+44 1422 496000"},{"system":"phone","use":"mobile","value":"07700900101"},{"system":"email","value":"=cmd@mail.example"}]`, ""))
		const nothing, unscored = ",,,,,,,,,,,,,,,,,,,,,", ",0.00,0.00,0.00,0.00,0.00"
		const ormerod = ",Ormerod,Harold,,1,19440315,,7 Mill Row,Halifax,,,,OL14 5QG,,,,,,,,,"
		rows := [][2]string{
			{`"a,""1""",` + winifred.number + ",,,,,19380409,,,,,,,,,,,,local,internal", `"a,""1""",` + winifred.number + ",Arkwright,Winifred,May,2,19380409,20240502,7 Mill Row,Halifax,,,,HX1 5ER,A83008,,,local,internal," +
				"+44 1422 496000,07700900101,'=cmd@mail.example,N,,00," + winifred.number + ",1,100.00" + unscored},
			{"b,, ormerod ,HAROLD,,1,19440315", "b," + ormerod + "N,,00," + harold.number + ",3,100.00" + unscored},
			{"c,,Ormerod,Harold,,1,19440315,,,,,,,,N1 1AA", "c," + ormerod + "N,,00," + harold.number + ",4,93.26,100.00,100.00,100.00,100.00,0.00"},
			{"d,,Noone,Albert,,1,19310131", "d," + nothing + "N,,98,0000000000,4,0.00" + unscored},
			{"e," + old.number + ",,,,,19440315", "e," + old.number + ormerod + "N,,90," + harold.number + ",1,100.00" + unscored},
			{"f," + gone.number + ",,,,,19440315", "f," + gone.number + nothing + "N,,91,0000000000,0,0.00" + unscored},
			{"g,,Sutcliffe,Paul,,1,19680912", "g," + nothing + "S,,92,,0,0.00" + unscored},
			{"h,,Ormerod,Harold,,9,19440315", "h," + nothing + "N,,96,,0,0.00" + unscored},
			{"i,,Pickles,George,,1,19410120", "i," + nothing + "N,,97,9999999999,4,0.00" + unscored},
			{",,Ormerod,Harold,,1,19440315", "," + nothing + "N,,10,,0,0.00" + unscored},
		}
		var sent []string
		want := "MPTREQ_20261104093000,SPINE_MPT_RESPONSE,10,00\n"
		for _, row := range rows {
			sent, want = append(sent, row[0]), want+row[1]+"\n"
		}
		var packed bytes.Buffer
		packer := gzip.NewWriter(&packed)
		packer.Write([]byte(traceFile(sent...)))
		packer.Close()
		s.sendTrace(packed.String(), "Content-Encoding", "gzip")
		if got, _ := s.traceReply(); got != want {
			t.Error(difference(want, got))
		}
		var accessed []string
		s.mu.Lock()
		for _, e := range s.accesses {
			for _, person := range e.Subjects {
				if e.Service == "batchtrace" && e.Organisation == "RR8" && e.Application == "CLINIC" {
					accessed = append(accessed, string(person))
				}
			}
		}
		s.mu.Unlock()
		if !slices.Equal(accessed, []string{winifred.number, harold.number, paul.number}) {
			t.Error("in the audit log:", accessed)
		}
		if n := s.measured("vertebra_batchtrace_rows_total"); n != 10 {
			t.Errorf("%v rows are counted", n)
		}
	})
	run("the current form, as a spreadsheet saves it", func(t *testing.T) {
		s.load(george.plain(), georgeII.line("U", `,"generalPractitioner":[{"identifier":{"value":"A83008","period":{"start":"1998-01-10"}}}]`, ""))
		s.sendTrace("\ufeffUNIQUE REFERENCE;NHS_NO;FAMILY_NAME;GIVEN_NAME;OTHER_GIVEN_NAME;GENDER;DATE_OF_BIRTH;POSTCODE\r\n;;;;;;;\r\n"+
			"a;;Pickles;George;;1;19410120;BD9 4RT;;;;;;;;;;;;local;internal\r\n;;;;;;;\r\nb;;Noone;Albert;;1;19310131;\r\n\r\n", "mex-WorkflowID", "SPINE_PDS_MESH_V1")
		const unscored = ",0.00,0.00,0.00,0.00,0.00\n"
		want := ",SPINE_MPT_RESPONSE,2,00\n" +
			"a,,Pickles,George,,1,19410120,,7 Mill Row,Halifax,,,,BD9 4RT,A83008,19980110,,,local,internal,,,,N,,00," + georgeII.number + ",3,100.00" + unscored +
			"b" + strings.Repeat(",", 23) + "N,,98,0000000000,4,0.00" + unscored
		got, _ := s.traceReply()
		if _, err := time.Parse("MPTREQ_20060102150405", got[:21]); err != nil || got[21:] != want {
			t.Errorf("%v: %s", err, got)
		}
	})
	run("a file that an older release has begun starts again", func(t *testing.T) {
		s.failUpdates("trace/CLINIC")
		id := s.expect(s.ask("CLINIC", "POST", "/messageexchange/CLINIC/outbox", traceFile("r0", "r1")+",,\n", "mex-to", "X26HC037",
			"mex-WorkflowID", "SPINE_MPTPHASE4_TRACE", "mex-LocalID", "l1", "mex-Subject", "s1"), 202).Get("message_id").Str
		clustertest.Update(t, s.Node.Node, "trace/CLINIC", record.RequestID{}, func(record.Reader) (record.Mutation, error) {
			return record.Mutation{Subject: "trace/CLINIC", Writes: []record.Write{{Key: record.Key{Subject: "trace/CLINIC", Table: record.Traces}, Version: 1,
				Body: fmt.Appendf(nil, `{"message":%q,"code":"00","rows":3,"offset":61}`, id)}}}, nil
		})
		s.intercept(nil)
		reply, _ := s.traceReply()
		inOrder(t, reply, 2)
	})
	run("a faulty file is answered with a header", func(t *testing.T) {
		s.sendTrace(traceFile("a", "b", "a"))
		if got, _ := s.traceReply(); got != "MPTREQ_20261104093000,SPINE_MPT_RESPONSE,0,08\n" {
			t.Error(got)
		}
		s.pass(time.Minute)
		if len(s.inbox()) > 0 {
			t.Error("a further reply")
		}
	})
	run("turns that fail lose no row and repeat none", func(t *testing.T) {
		var decisions atomic.Int64
		s.intercept(func(subject record.Subject, decide func(context.Context) error) error {
			if subject != "trace/CLINIC" {
				return decide(context.Background())
			}
			n := decisions.Add(1)
			if n == 4 {
				return base.ErrUnavailable
			}
			if err := decide(context.Background()); err != nil || n != 1 && n != 5 {
				return err
			}
			return base.ErrOutcomeUnknown
		})
		s.sendTrace(traceFile(many(1600, ","+harold.number+",,,,,19440315")...))
		reply, _ := s.traceReply()
		inOrder(t, reply, 1600)
	})
	run("files of one mailbox take turns", func(t *testing.T) {
		for range 3 {
			s.sendTrace(traceFile(many(600, "")...))
		}
		for range 3 {
			reply, _ := s.traceReply()
			inOrder(t, reply, 600)
		}
		s.await("the progress to go", func() bool {
			s.pass(2 * time.Hour)
			return s.version("trace/CLINIC", record.Traces) == 0
		})
	})
	run("long rows make short parts", func(t *testing.T) {
		long := strings.Repeat("語", 100)
		s.sendTrace(traceFile(many(700, ","+long+strings.Repeat(",", 17)+long+","+long+strings.Repeat(",x", 3))...))
		reply, _ := s.traceReply()
		inOrder(t, reply, 700)
	})
	run("the parts of a reply go when it is sent", func(t *testing.T) {
		s.sendTrace(traceFile("r1,,KENWORTH,MEGAN,,2,19871021"))
		s.traceReply()
		s.await("the parts to go", func() bool {
			view, err := s.View(t.Context(), "trace/CLINIC", base.Freshness{})
			if err != nil {
				t.Fatal(err)
			}
			defer view.Close()
			for range view.Scan("trace/CLINIC", record.TraceParts) {
				return false
			}
			return true
		})
	})
}

// Each time slice of a service sends one chunk, and the reply becomes visible only when it is complete.
func TestAReplyInChunks(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSpine(t)
		s.openMailboxes()
		s.failUpdates("trace/CLINIC") // so that the batch trace leaves the message where it is
		id := s.expect(s.ask("CLINIC", "POST", "/messageexchange/CLINIC/outbox", "x", "mex-to", "X26HC037", "mex-WorkflowID", "SPINE_MPTPHASE4_TRACE", "mex-LocalID", "l1", "mex-Subject", "s1"), 202).Get("message_id").Str
		var whole []bool
		receive := func(ctx context.Context, l service.InboundMessage) error {
			is, err := l.ReplyInChunks(ctx, "SPINE_MPT_RESPONSE", 3, func(n int) io.Reader { return strings.NewReader(strings.Repeat(fmt.Sprint(n), 300<<10)) })
			whole = append(whole, is)
			return err
		}
		exchange := messages.NewServer(s.env(), messages.Config{Inbox: func(string) (service.Inbox, bool) {
			return service.Inbox{Workflows: []string{"SPINE_MPTPHASE4_TRACE", "SPINE_PDS_MESH_V1"}, Receive: receive}, true
		}})
		view, err := s.View(t.Context(), mailboxes.Subject("X26HC037"), base.Freshness{})
		if err != nil {
			t.Fatal(err)
		}
		job, err := exchange.Module().Hooks.Tasks[record.MailboxTasks](view, record.Key{Subject: mailboxes.Subject("X26HC037"), Table: record.MailboxTasks, Rest: id}, s.Now())
		view.Close()
		if err != nil {
			t.Fatal(err)
		}
		for turn := range 4 {
			job(t.Context())
			if len(s.inbox()) != min(turn/2, 1) {
				t.Errorf("%d messages after turn %d", len(s.inbox()), turn)
			}
		}
		reply, chunks := s.traceReply()
		if want := strings.Repeat("1", 300<<10) + strings.Repeat("2", 300<<10) + strings.Repeat("3", 300<<10); reply != want || chunks != 3 || fmt.Sprint(whole) != "[false false true true]" {
			t.Error(len(reply), chunks, whole)
		}
	})
}
