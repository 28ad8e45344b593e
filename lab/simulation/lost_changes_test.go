package simulation

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/tidwall/gjson"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"vertebra/api/framework/access"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/server/audit"
	"vertebra/api/services/mailboxes"
	"vertebra/bench/call"
	"vertebra/bench/workloads"
)

// markedChange is one change, which its reason identifies in the audit log.
type markedChange struct {
	c      *client
	kind   string
	reason string
	// number is unique among the test's changes.
	number int
	withID bool
	// send makes the change through a machine.
	send func(*machine) error
}

// changeKinds returns a function for each kind of change, which prepares one and sets its send.
func changeKinds() map[string]func(*markedChange) {
	return map[string]func(*markedChange){
		"an organisation": func(x *markedChange) {
			r := post("/admin/v1/organisations", `{"ods":"A%d"}`, x.number)
			r.Method = http.MethodPatch
			x.request(adminPort, r)
		},
		"a mailbox": func(x *markedChange) {
			x.request(adminPort, workloads.CreateMailbox(mailbox(fmt.Sprint("M", x.number))))
		},
		"a message":       func(x *markedChange) { x.mail(sender, letter("Discharged today")) },
		"a large message": func(x *markedChange) { x.mail(sender, letter(strings.Repeat("x", mailboxes.MaxInline+1))) },
		"a last chunk": func(x *markedChange) {
			first := letter("Discharged")
			first.Header.Set("Mex-Chunk-Range", "1:2")
			last := post("/messageexchange/"+sender+"/outbox/"+x.sendLetter(first)+"/2", " today")
			last.Header.Set("Mex-Chunk-Range", "2:2")
			x.mail(sender, last)
		},
		"an acknowledgement": func(x *markedChange) {
			id := x.sendLetter(letter("Admitted today"))
			x.mail(eager, call.New(http.MethodPut, "/messageexchange/"+eager+"/inbox/"+id+"/status/acknowledged"))
		},
		"a subscription": func(x *markedChange) {
			x.request(httpPort, workloads.Subscribe(eager, workloads.ChangesAt(fmt.Sprintf("P%05d", x.number))))
		},
		"a group": func(x *markedChange) {
			r := post("/bulk-data/FHIR/R4/Group", `{"resourceType":"Group","type":"person","actual":true,`+
				`"member":[{"entity":{"reference":"Patient/%s"}}]}`, x.patient().number())
			r.Header = workloads.SubscriberHeaders()
			r.Header.Set("Nhsd-Scopes", "bulk:group bulk:export")
			x.request(httpPort, r)
		},
		"an update": func(x *markedChange) {
			r := workloads.ChangePatient(x.patient().number(), 1)
			maps.Copy(r.Header, clinician())
			x.withID = true // the national API requires one
			x.request(httpPort, r)
		},
		"a restriction": func(x *markedChange) {
			r := identityRequest("restrict", named("patient", x.patient().number()), `"name":"confidentiality","valueCode":"R"`)
			r.Body = bytes.Replace(r.Body, []byte("Case 1"), []byte(x.reason), 1)
			maps.Copy(r.Header, clinician())
			r.Header.Set("Nhsd-User-Roles", access.BackOfficeRole)
			r.Header.Set("Nhsd-Scopes", "identity:restrict")
			x.request(httpPort, r)
		},
		"a load": func(x *markedChange) { x.send = x.load },
	}
}

func letter(text string) call.Request {
	r := post("/messageexchange/"+sender+"/outbox", "%s", text)
	r.Header = http.Header{"Mex-To": {eager}, "Mex-Workflowid": {"SIM"}}
	return r
}

// sendLetter sends a message in preparation, and returns its ID.
func (x *markedChange) sendLetter(r call.Request) string {
	resp := x.c.asOwner(sender, r)
	x.c.expect(http.StatusAccepted, "a letter", resp)
	return gjson.GetBytes(resp.Body, "message_id").Str
}

// patient loads a patient in preparation.
func (x *markedChange) patient() patient {
	p := patient{Place: 2 * x.number}
	x.c.load(p.resource("P99999"))
	return p
}

// mail makes the change a request of a mailbox.
func (x *markedChange) mail(from string, r call.Request) {
	maps.Copy(r.Header, mailbox(from).AuthHeader())
	x.request(httpPort, r)
}

// request makes the change an HTTP request. A call.Client would always add a request ID.
func (x *markedChange) request(port int, r call.Request) {
	x.send = func(m *machine) error {
		req, err := http.NewRequestWithContext(x.c.w.ctx, r.Method, "http://"+m.address(port)+r.Path, bytes.NewReader(r.Body))
		if err != nil {
			return err
		}
		req.Header = r.Header
		req.Header.Set("Vertebra-Reason", x.reason)
		if x.withID {
			req.Header.Set("X-Request-ID", r.ID)
		}
		resp, err := (&http.Transport{DialContext: x.c.w.dial, DisableKeepAlives: true}).RoundTrip(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		if resp.StatusCode >= http.StatusMultipleChoices {
			return fmt.Errorf("status %d %s", resp.StatusCode, body)
		}
		return err
	}
}

// load stores two patients in one batch of a stream.
func (x *markedChange) load(m *machine) error {
	dial := func(ctx context.Context, address string) (net.Conn, error) { return x.c.w.dial(ctx, "tcp", address) }
	conn, err := grpc.NewClient("passthrough:///"+m.address(grpcPort),
		grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithContextDialer(dial))
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx := metadata.AppendToOutgoingContext(x.c.w.ctx, "nhsd-access-mode", "application-restricted",
		"nhsd-application-id", "loader", "nhsd-scopes", access.LoadScope, "vertebra-reason", x.reason)
	stream, err := vertebrav1.NewLocatorClient(conn).Stream(ctx)
	if err != nil {
		return err
	}
	var batch vertebrav1.StreamRequest
	for i := range 2 {
		put := &vertebrav1.PutPerson{Json: []byte(patient{Place: 2*x.number + i}.resource("P99999"))}
		batch.Operations = append(batch.Operations,
			&vertebrav1.Operation{Operation: &vertebrav1.Operation_PutPerson{PutPerson: put}})
	}
	if err := stream.Send(&batch); err != nil {
		return err
	}
	_, err = stream.Recv()
	return err
}

// changeLog makes marked changes, and checks their audit entries.
type changeLog struct {
	t       *testing.T
	c       *client
	changes []*markedChange
}

// prepare returns a change of each kind with a request ID, and one without.
func (l *changeLog) prepare() (round []*markedChange) {
	for kind, prepare := range changeKinds() {
		for _, withID := range []bool{false, true} {
			number := len(l.changes) + 1
			x := &markedChange{c: l.c, kind: kind, reason: fmt.Sprint("change ", number), number: number, withID: withID}
			prepare(x)
			l.changes, round = append(l.changes, x), append(round, x)
		}
	}
	return round
}

// send makes changes at the same time, so that a loss directly afterwards finds few of their entries safe.
func (l *changeLog) send(round []*markedChange, m *machine) {
	var senders sync.WaitGroup
	for _, x := range round {
		senders.Go(func() {
			if err := x.send(m); err != nil {
				l.t.Errorf("%s (request ID: %t): %v", x.kind, x.withID, err)
			}
		})
	}
	senders.Wait()
}

// check requires one entry for each change so far. It returns the cases of which none has needed a recovery yet.
func (l *changeLog) check(m *machine) (untested []string) {
	export, err := l.c.tryAdmin(m, "/admin/v1/accesses", map[string]time.Time{"from": time.Unix(0, 0), "to": time.Now()})
	l.c.w.check(err)
	entries := map[string][]gjson.Result{}
	gjson.ForEachLine(string(export), func(event gjson.Result) bool {
		reason := event.Get("purposeOfEvent.0.text").Str
		entries[reason] = append(entries[reason], event)
		return true
	})
	recovered := map[string]bool{}
	for _, x := range l.changes {
		name, found := fmt.Sprintf("%s (request ID: %t)", x.kind, x.withID), entries[x.reason]
		if !isOneEntry(found) {
			l.t.Errorf("%s has %d entries: %v", name, len(found), found)
			continue
		}
		operation := found[0].Get("subtype.0.code").Str
		if x.kind == "an organisation" && !strings.HasSuffix(operation, fmt.Sprint(" A", x.number)) {
			l.t.Errorf("%q does not name the command's object", operation)
		}
		recovered[name] = recovered[name] || strings.HasSuffix(found[0].Get("outcomeDesc").Str, audit.Recovered)
	}
	for name, is := range recovered {
		if !is {
			untested = append(untested, name)
		}
	}
	return untested
}

// isOneEntry reports whether some events are the same entry, which an export repeats for each shard that has it.
func isOneEntry(events []gjson.Result) bool {
	ids := map[string]bool{}
	for _, event := range events {
		ids[event.Get("id").Str] = true
	}
	return len(ids) == 1
}

// A node loses power directly after a change of every kind. It restarts at once and serves changes that look the same,
// which must not hide the lost entries. In the end it is lost for good.
func TestEveryKindOfChangeHasOneAuditEntry(t *testing.T) {
	p := plan{Seed: 3, Shape: shape{Nodes: 3, Shards: 2, Voters: 3, Centres: 1, Rest: 1}}
	inWorld(t, p, io.Discard, func(w *world) {
		w.check(w.await(time.Minute, checkHealthy))
		l := &changeLog{t: t, c: w.client("auditor", clinician())}
		defer l.c.Close()
		l.c.openMailbox(sender)
		l.c.openMailbox(eager)
		lost, other := w.machines[1], w.machines[0]
		// A sync of the log may save some entries by chance, so the loss is repeated until each case has lost one.
		const mostLosses = 6
		for losses := 1; ; losses++ {
			before, after := l.prepare(), l.prepare()
			l.send(before, lost)
			lost.losePower(0, 0, false)
			lost.on()
			awaitReady(l.c, lost)
			l.send(after, lost)
			w.sleep(20 * time.Second)
			untested := l.check(other)
			if len(untested) == 0 || t.Failed() {
				break
			}
			if losses == mostLosses {
				w.fatalf("the test shows nothing about %q", untested)
			}
		}
		l.send(l.prepare(), lost)
		lost.losePower(0, 0, false)
		w.machines = w.others(lost)
		w.sleep(time.Minute)
		l.check(other)
		for _, f := range w.findings {
			t.Error(f)
		}
	})
}

// awaitReady returns as soon as a machine serves clients.
func awaitReady(c *client, m *machine) {
	for range 1000 {
		resp, _ := c.Send(c.w.ctx, m.address(adminPort), call.New(http.MethodGet, "/admin/v1/registrations"))
		if resp.Status == http.StatusOK {
			return
		}
		c.w.sleep(50 * time.Millisecond)
	}
	c.w.fatalf("%s is not ready", m.name)
}
