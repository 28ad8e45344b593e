package e2e

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/framework/txn"
	"vertebra/api/server/delivery"
	"vertebra/api/services/events"
	"vertebra/api/services/mailboxes"
	"vertebra/cluster/clustertest"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/cluster/placement"
	"vertebra/lab/testenv"
	"vertebra/storage/record"
)

const (
	movesCriteria = "eventType=pds-change-of-gp-2"
	hookTarget    = "hook"
	withheldTotal = "vertebra_api_deliveries_withheld_total"
)

// deliveryRig has subscribers, and a model of what they may receive. It is also the receiver of the webhook.
type deliveryRig struct {
	*erasureRig
	hook string

	model sync.Mutex // guards the fields below against the receiver
	// host is where the receiver listens, and outage is its status for every signal, or 0.
	host   string
	outage int
	// patients has the patient of each signal, by ID. The receiver always rejects those in refused.
	patients []string
	refused  map[int]bool
	// barred has the restricted patients, and the mailboxes of removed applications.
	barred   map[string]bool
	accepted map[string][]int // by target, in order
	repeats  int
}

func newDeliveryRig(t *testing.T, nodes int) *deliveryRig {
	w := &deliveryRig{
		erasureRig: newErasureRig(t, nodes), host: "first.invalid",
		refused: map[int]bool{}, barred: map[string]bool{}, accepted: map[string][]int{},
	}
	for _, s := range w.spines {
		s.edge.Deliverer.Client.Transport = w
	}
	w.hook = w.expect(w.admin("POST", "events/webhook", "criteria", movesCriteria, "url", "http://"+w.host), 200).Get("id").Str
	return w
}

// RoundTrip implements http.RoundTripper.
func (w *deliveryRig) RoundTrip(req *http.Request) (*http.Response, error) {
	body, err := io.ReadAll(req.Body)
	id, status := int(gjson.GetBytes(body, "id").Int()), 200
	w.model.Lock()
	defer w.model.Unlock()
	switch {
	case slices.Contains(w.accepted[hookTarget], id):
		// A new leader or a replaced webhook may repeat a signal, and a receiver must ignore that.
		w.repeats++
	case req.URL.Host != w.host:
		status = 404
	case w.outage != 0:
		status = w.outage
	case w.refused[id]:
		status = 400
	default:
		w.accept(hookTarget, id)
	}
	return &http.Response{StatusCode: status, Body: http.NoBody}, err
}

func (w *deliveryRig) locked(do func()) {
	w.model.Lock()
	defer w.model.Unlock()
	do()
}

func (w *deliveryRig) isBarred(target string, id int) bool {
	return w.barred[target] || w.barred[w.patients[id]]
}

func (w *deliveryRig) accept(target string, id int) {
	if w.isBarred(target, id) {
		w.t.Errorf("%s got signal %d without the right to it", target, id)
	}
	w.accepted[target] = append(w.accepted[target], id)
}

// bar updates the model, once every node must know of a restriction or removal.
func (w *deliveryRig) bar(name string) {
	clustertest.Pause(w.t, 1100*time.Millisecond)
	w.locked(func() { w.barred[name] = true })
}

func (w *deliveryRig) restrictPatient(number string) {
	w.expect(w.office("restrict", numberArg("patient", number), codeArg("confidentiality", "R")), 200)
	w.bar(number)
}

func (w *deliveryRig) grant(application, scope string) {
	w.expect(w.adminJSON("POST", "applications", fmt.Sprintf(`{"apiKey":%q,"scopes":[%q]}`, application, scope)), 200)
}

// subscribeSignals returns the warning of the response.
func (s *spine) subscribeSignals(persona, mailbox string) string {
	resp := s.ask(persona, "POST", "/multicast-notification-service/subscriptions",
		`{"resourceType":"Subscription","status":"requested","reason":"Care","criteria":"`+movesCriteria+`","channel":
		{"type":"message","endpoint":"mesh://`+mailbox+`?workflow_id=W","payload":"application/json"}}`,
		"Content-Type", "application/fhir+json", "X-Correlation-ID", uuid.NewString())
	s.expect(resp, 201)
	return resp.Header().Get("Vertebra-Validation-Warning")
}

func (w *deliveryRig) publishSignal(number string, refused bool) {
	id := len(w.patients)
	w.locked(func() { w.patients, w.refused[id] = append(w.patients, number), refused })
	w.expect(w.ask("app:publisher", "POST", "/multicast-notification-service/events", fmt.Sprintf(
		`{"specversion":"1.0","id":"%d","source":"s","type":"pds-change-of-gp-2","time":"2026-11-20T12:00:00Z","subject":%q}`,
		id, number), "Content-Type", "application/cloudevents+json", "X-Correlation-ID", uuid.NewString()), 200)
}

// empty downloads and acknowledges a mailbox's messages, and returns those that were handed over.
func (w *deliveryRig) empty(mailbox string) (bodies []string) {
	w.pass(time.Second)
	inbox := "/messageexchange/" + mailbox + "/inbox"
	for _, id := range w.expect(w.ask(mailbox, "GET", inbox, ""), 200).Get("messages").Array() {
		if resp := w.ask(mailbox, "GET", inbox+"/"+id.Str, ""); resp.Code != 410 {
			w.expect(resp, 200)
			bodies = append(bodies, resp.Body.String())
		}
		w.expect(w.ask(mailbox, "PUT", inbox+"/"+id.Str+"/status/acknowledged", ""), 200)
	}
	return bodies
}

func (w *deliveryRig) collectSignals(mailbox string) {
	for _, body := range w.empty(mailbox) {
		w.locked(func() { w.accept(mailbox, int(gjson.Get(body, "id").Int())) })
	}
}

func (w *deliveryRig) passSteps(count int, step time.Duration) {
	for range count {
		w.pass(step)
	}
}

// letterIDs lists the dead letters in small pages.
func (w *deliveryRig) letterIDs() (ids []string) {
	for from := ""; ; {
		page := w.expect(w.admin("GET", "events/dead-letters?limit=3&from="+from), 200)
		for _, id := range page.Get("letters.#.id").Array() {
			ids = append(ids, id.Str)
		}
		from = page.Get("next").Str
		if from == "" {
			return ids
		}
	}
}

func (w *deliveryRig) resendAll() {
	for _, id := range w.letterIDs() {
		w.expect(w.admin("POST", "events/resend", "id", id), 200)
	}
	w.passSteps(3, time.Minute)
}

// deadSignals returns the sorted IDs of the signals in a target's dead letters.
func (w *deliveryRig) deadSignals(target string) (ids []int) {
	subject := mailboxes.Subject(target)
	if target == hookTarget {
		subject = events.HookSubject(w.hook)
	}
	err := w.store.View(w.t.Context(), subject, func(r record.Reader) error {
		letters, err := txn.Table[jobapi.Delivery]{ID: record.DeadLetters}.All(r, subject)
		for _, d := range letters {
			n, _ := events.DecodeNotice(d.Body)
			ids = append(ids, int(gjson.GetBytes(n.Body, "id").Int()))
		}
		return err
	})
	if err != nil {
		w.t.Fatal(err)
	}
	slices.Sort(ids)
	return ids
}

// checkEnds checks that each signal has exactly one end at each target, and returns the number of dead letters.
func (w *deliveryRig) checkEnds(targets []string) (letters int) {
	withheld := 0
	for _, target := range targets {
		dead, ends := w.deadSignals(target), make([]int, len(w.patients))
		letters += len(dead)
		w.locked(func() {
			for _, id := range slices.Concat(w.accepted[target], dead) {
				ends[id]++
			}
		})
		for id, count := range ends {
			if count == 0 && w.isBarred(target, id) {
				withheld++
			} else if count != 1 {
				w.t.Errorf("signal %d has %d ends at %s", id, count, target)
			}
		}
	}
	counted := 0
	for _, s := range w.spines {
		counted += int(s.measured(withheldTotal))
	}
	if listed := len(w.letterIDs()); listed != letters || counted < withheld {
		w.t.Errorf("%d of %d dead letters are listed, and %d of %d withheld are counted", listed, letters, counted, withheld)
	}
	w.t.Logf("%d deliveries: %d dead letters, %d withheld", len(targets)*len(w.patients), letters, withheld)
	return letters
}

// wantNote checks that the status is healthy, and has a note with some text.
func (w *deliveryRig) wantNote(text string) {
	w.t.Helper()
	clustertest.Until(w.t, "the note "+text, func() bool {
		status, err := w.Control().Status(w.t.Context())
		return err == nil && status.Healthy && strings.Contains(fmt.Sprint(status.Problems), text)
	})
}

// Whatever befalls the subscribers, each delivery is accepted, withheld for a reason, or becomes a dead letter that can be
// resent. Each patient's accepted signals are in order.
func TestEveryDeliveryHasOneEnd(t *testing.T) {
	t.Parallel()
	for seed := range testenv.Size(1, 12) {
		clustertest.RunSimulated(t, fmt.Sprint("seed ", seed), func(t *testing.T) {
			w, targets := newDeliveryRig(t, 3), []string{"CLINIC", "B86016GP", hookTarget}
			w.grant("sandbox-mns", "mns:subscribe")
			w.subscribeSignals("app:mns", targets[0])
			w.subscribeSignals("app:mns2", targets[1])
			w.disturb(rand.New(rand.NewPCG(uint64(seed), 0)), targets[:2])

			w.locked(func() { w.outage = 0 })
			w.expect(w.admin("POST", "events/resume"), 200)
			w.pass(time.Minute) // the last signals have no lag yet
			// If no later signal gets through, refused ones wait for three days. A longer step would count as a pause.
			for i := 0; i < 200 && w.expect(w.admin("GET", "events/webhooks"), 200).Get("webhooks.0.lagSeconds").Exists(); i++ {
				w.pass(time.Hour + time.Minute)
			}
			w.pass(mailboxes.CollectTime + time.Hour)
			if w.checkEnds(targets) > 0 {
				w.wantNote("dead letters")
			}
			w.locked(func() {
				for target, ids := range w.accepted {
					last := map[string]int{}
					for _, id := range ids {
						if id < last[w.patients[id]] {
							t.Errorf("%s got signal %d after %d", target, id, last[w.patients[id]])
						}
						last[w.patients[id]] = id
					}
				}
				clear(w.refused)
			})

			w.resendAll()
			w.collectSignals(targets[0])
			w.collectSignals(targets[1])
			if left := w.checkEnds(targets); left > 0 {
				t.Errorf("%d dead letters remain", left)
			}
		})
	}
}

// disturb publishes signals between troubles of every kind, in random order.
func (w *deliveryRig) disturb(rng *rand.Rand, inboxes []string) {
	var open []string
	for range 6 {
		open = append(open, w.newPatient().number)
	}
	troubles := slices.Repeat([]func(){
		func() { w.collectSignals(inboxes[0]) },
		func() { w.collectSignals(inboxes[1]) },
		func() { w.locked(func() { w.outage = []int{400, 429, 503}[rng.IntN(3)] }) },
		func() { w.locked(func() { w.outage = 0 }) },
		func() { w.passSteps(8, 20*time.Minute) },
		func() { w.publishSignal(open[0], true) },
		func() {
			w.pass(time.Second) // the patient's events are matched first
			w.restrictPatient(open[0])
			open = open[1:]
			w.collectSignals(inboxes[rng.IntN(2)])
		},
		func() {
			w.locked(func() { w.host = "next." + w.host })
			w.expect(w.admin("POST", "events/webhook", "replace", w.hook, "url", "http://"+w.host), 200, "id", w.hook)
		},
		func() {
			for id := range placement.ShardID(3) {
				to := fmt.Sprint("n", 1+rng.IntN(3))
				w.await("the transfer", func() bool { return w.TransferLeader(w.t.Context(), id, to) == nil })
			}
		},
	}, 2)
	troubles = append(troubles,
		func() { w.pass(mailboxes.CollectTime) },
		func() { w.passSteps(40, 115*time.Minute) }, // longer steps would count as downtime
		func() {
			w.expect(w.admin("DELETE", "applications?apiKey=sandbox-mns"), 200)
			w.bar(inboxes[0])
			w.collectSignals(inboxes[0])
		})
	for _, i := range rng.Perm(len(troubles)) {
		w.publishSignal(open[0], false)
		w.publishSignal(open[rng.IntN(len(open))], false)
		troubles[i]()
	}
	for _, number := range open { // a refused signal is recognised only by those behind it
		w.publishSignal(number, false)
	}
	w.pass(2 * time.Second)
}

// Without a fault, no signal is repeated, whichever step of an attempt the next signal meets.
func TestHealthyWebhookGetsNoRepeats(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		w := newDeliveryRig(t, 3)
		for i := range 200 {
			w.publishSignal(nth(i%7), false)
			clustertest.Pause(t, time.Duration(i%20)*100*time.Microsecond)
		}
		w.passSteps(2, time.Second)
		w.checkEnds([]string{hookTarget})
		if w.repeats > 0 {
			t.Errorf("%d signals were repeated", w.repeats)
		}
	})
}

// An uncollected result of any size can be resent, with the redaction that a merged patient has by then.
func TestUncollectedResultsAreResent(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		w := newDeliveryRig(t, 1)
		w.load(george.plain(), georgeII.plain(), harold.plain())
		report := func(number string, size int) {
			w.expect(w.ask("app:lab", "POST", labPath, labDocument(number, uuid.NewString(),
				"entry.3.resource.identifier.0.value", `"B86016"`,
				"entry.-1", `{"resource":{"resourceType":"Patient","address":[{"city":"Halifax"}]}}`,
				labReportAt+"conclusion", `"`+strings.Repeat("Normal. ", size/8)+`"`)), 200)
		}
		for _, size := range []int{100, 100 << 10, 300 << 10} {
			report(george.number, size)
		}
		report(harold.number, 100)
		w.passSteps(3, time.Minute)
		w.pass(9 * 24 * time.Hour)
		w.wantNote("dead letters (4)")
		w.mustErase(harold.number)
		w.expect(w.office("merge", mergeArgs(george.number, georgeII.number)), 200)
		w.restrictPatient(georgeII.number)
		w.awaitRegister("erasures.#.swept", "[true]")
		w.resendAll()
		got := w.empty("B86016GP")
		if len(got) != 3 || len(w.letterIDs()) > 0 {
			t.Fatalf("%d results, and the dead letters %q", len(got), w.letterIDs())
		}
		for _, body := range got {
			if strings.Contains(body, "Halifax") {
				t.Errorf("not redacted: %.2000s", body)
			}
		}
	})
}

// An event message in an inbox is withheld when its subscriber loses a right, or its patient is restricted under another
// number. The operator sees why, and can end the subscription.
func TestEventMessagesFollowRights(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		const list, application = "events/subscriptions?mailbox=B86016GP", "sandbox-nems:A83008"
		w := newDeliveryRig(t, 1)
		w.load(george.plain(), georgeII.plain())
		w.expect(w.ask("nems:A83008", "POST", "/nems/STU3/Subscription", `{"resourceType":"Subscription","status":"requested",
			"contact":[{"system":"url","use":"work","value":"https://directory.spineservices.nhs.uk/STU3/Organization/B86016"}],
			"criteria":"/Bundle?type=message&Patient.identifier=http://fhir.nhs.net/Id/nhs-number|`+george.number+
			`&MessageHeader.event=pds-change-of-address-1","reason":"Care","channel":{"type":"message","endpoint":"B86016GP"}}`,
			"Content-Type", "application/fhir+json", "fromASID", "200000000115", "toASID", "200000000116",
			"InteractionID", events.CreateInteraction.ID), 201)
		moves := 0
		moveThen := func(state string, want int, change func()) {
			t.Helper()
			moves++
			w.load(george.but(func(d *details) { d.postcode = fmt.Sprintf("LS%d 1AA", moves) }).line("U", "", `"announce":true`))
			w.pass(time.Second)
			change()
			w.expect(w.admin("GET", list), 200, "subscriptions.#.state", `["`+state+`"]`)
			status := "active"
			if state == "withheld" {
				status = "error"
			}
			path := "/nems/STU3/Subscription/" + w.expect(w.admin("GET", list), 200).Get("subscriptions.0.id").Str
			headers := append(subscriptionHeaders("Get"), "Accept", "application/fhir+json")
			w.expect(w.ask("nems:A83008", "GET", path, "", headers...), 200, "status", status)
			if got := w.empty("B86016GP"); len(got) != want {
				t.Errorf("%d messages, want %d", len(got), want)
			}
		}
		moveThen("owner-unknown", 1, func() {})
		for _, ods := range []string{"A83008", "B86016"} {
			w.expect(w.admin("POST", "organisations", "ods", ods), 200)
			moveThen("withheld", 0, func() { w.expect(w.admin("DELETE", "organisations?ods="+ods), 200) })
			moveThen("active", 0, func() { w.expect(w.admin("POST", "organisations", "ods", ods), 200) })
		}
		moveThen("active", 1, func() { w.grant(application, events.ScopeWrite) })
		moveThen("withheld", 0, func() { w.grant(application, "mns:subscribe") })
		w.grant(application, events.ScopeRead)
		moveThen("active", 0, func() {
			w.expect(w.office("merge", mergeArgs(george.number, georgeII.number)), 200)
			w.restrictPatient(georgeII.number)
		})
		listed := w.expect(w.admin("GET", list), 200)
		if counted := w.measured(withheldTotal); strings.Contains(listed.Raw, george.number) || counted != 6 {
			t.Errorf("%v are counted as withheld: %s", counted, listed.Raw)
		}
		for _, status := range []int{200, 404} {
			w.expect(w.admin("POST", "events/unsubscribe", "id", listed.Get("subscriptions.0.id").Str), status)
		}
		w.expect(w.admin("GET", list+"&from=x"), 400)
	})
}

// A replay replaces the dead letters of a missing mailbox, a strict one and an uncollected one.
func TestReplayClearsDeadLetters(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		w, inboxes := newDeliveryRig(t, 1), []string{"MISSING", "STRICT", "CLINIC", "B86016GP"}
		w.change(string(mailboxes.RegistrySubject("STRICT")), txn.Rule("", func(tx *txn.Tx) error {
			return mailboxes.Register(tx, mailboxes.Mailbox{ID: "STRICT", ODS: "STRICT", Password: "p", SharedKey: "k", Strict: true})
		}))
		for _, mailbox := range inboxes {
			if warning := w.subscribeSignals("app:mns", mailbox); (warning != "") != (mailbox == "MISSING") {
				t.Errorf("%s: warning %q", mailbox, warning)
			}
		}
		w.expect(w.admin("GET", "events/subscriptions"), 200, "subscriptions.#", "4")
		w.publishSignal(george.number, false)
		w.passSteps(2, time.Minute)
		w.wantNote("dead letters (2)")
		w.pass(mailboxes.CollectTime)
		for _, mailbox := range inboxes[:3] {
			w.change(string(mailboxes.RegistrySubject(mailbox)), practiceMailbox(mailbox))
			resp := w.expect(w.admin("POST", "events/replay", "mailbox", mailbox, "since", "2026-11-01T00:00:00Z"), 200)
			if got := w.empty(mailbox); len(got) != 1 || !resp.Get("note").Exists() {
				t.Errorf("%s got %q after %s", mailbox, got, resp.Raw)
			}
		}
		w.wantNote("dead letters (1)")
		w.expect(w.admin("POST", "events/discard", "id", w.letterIDs()[0]), 200)
		w.await("no note", func() bool { return w.Jobs().Backlogs.DeliveryNotes() == nil })
	})
}

// Paused webhooks show in the status, do not hold up the clock, and lose nothing.
func TestPausedWebhooks(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		w := newDeliveryRig(t, 1)
		w.change(string(delivery.PauseKey().Subject), txn.Rule("", func(tx *txn.Tx) error {
			tx.Put(record.Write{Key: delivery.PauseKey(), Body: []byte("restored")})
			return nil
		}))
		w.publishSignal(george.number, false)
		w.passSteps(2, 96*time.Hour)
		w.wantNote("webhooks are paused")
		w.wantNote("hours behind")
		w.expect(w.admin("POST", "events/resume"), 200, "paused", "true")
		w.pass(time.Second)
		if w.checkEnds([]string{hookTarget}) > 0 {
			t.Error("the signal expired during the pause")
		}
	})
}

// A receiver that refuses everything keeps its queue. Signals that alone are refused make way for the others, also for
// those of the same patient.
func TestRefusedSignalsMakeWay(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		w := newDeliveryRig(t, 1)
		wantDead := func(ids ...int) {
			t.Helper()
			w.passSteps(18, 5*time.Minute)
			if got := w.deadSignals(hookTarget); !slices.Equal(got, ids) {
				t.Errorf("dead letters %v, want %v", got, ids)
			}
		}
		w.locked(func() { w.outage = 400 })
		for id, patient := range []int{1, 2, 1, 3, 2, 4} {
			w.publishSignal(nth(patient), id < 2)
		}
		wantDead()
		w.locked(func() { w.outage = 0 })
		w.expect(w.admin("POST", "events/resume"), 200)
		wantDead(0, 1)
		w.publishSignal(nth(1), true)
		w.publishSignal(nth(1), false)
		wantDead(0, 1, 6)
		// No other patient's signal shows that the receiver works.
		for id, patient := range []int{1, 2, 1, 2} {
			w.publishSignal(nth(patient), id < 2)
		}
		wantDead(0, 1, 6, 8, 9)
		w.checkEnds([]string{hookTarget})
	})
}
