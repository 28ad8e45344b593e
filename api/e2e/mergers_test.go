package e2e

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	"vertebra/api/services/mailboxes"
	"vertebra/cluster/clustertest"
	"vertebra/lab/testenv"
)

// The documents of two reports with one number arrive in any order, on any node, and under either of a patient's
// numbers.
func TestACorrectedReportEndsCurrentOnAnyNode(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		spines, rng := newSpines(t, 3), rand.New(rand.NewPCG(137, 0))
		for round := range testenv.Size(12, 200) {
			former := harold.but(func(d *details) { d.number = nth(100 + 2*round) })
			survivor := harold.but(func(d *details) { d.number = nth(101 + 2*round) })
			spines[0].load(survivor.plain(), former.line("U", "", `"supersededBy":"`+survivor.number+`"`))
			documents := [][4]string{
				{"preliminary", "01", "Pending", "skin"}, {"final", "02", "Benign naevus", "skin"},
				{"corrected", "04", "Melanoma", "skin"},
			}
			rng.Shuffle(len(documents), func(i, k int) { documents[i], documents[k] = documents[k], documents[i] })
			documents = slices.Insert(documents, rng.IntN(4), [4]string{"final", "03", "Potassium high", "potassium"})
			for _, d := range documents {
				s, number := spines[rng.IntN(3)], []string{former.number, survivor.number}[rng.IntN(2)]
				s.expect(s.ask("app:lab", "POST", labPath, numberedReport(number, d[0], d[1], d[2], d[3])), 200)
			}
			s := spines[rng.IntN(3)]
			found := s.expect(s.ask("user:clinician", "GET", reportsPath+ofPatient+survivor.number, ""), 200)
			got := found.Get(`entry.#(resource.status!="preliminary")#.resource.conclusion`).Raw
			if got != `["Melanoma","Potassium high"]` && got != `["Potassium high","Melanoma"]` {
				t.Errorf("after %v: %s", documents, got)
			}
		}
	})
}

func (s *spine) addMailbox(id, organisation string, receives ...string) {
	s.change(string(mailboxes.RegistrySubject(id)), txn.Rule("", func(tx *txn.Tx) error {
		return mailboxes.Register(tx,
			mailboxes.Mailbox{ID: id, ODS: organisation, Password: "password", SharedKey: "key", Receives: receives})
	}))
	s.pass(time.Second)
}

func TestMailFollowsThePracticeThatHasTakenOver(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		w := newDeliveryRig(t, 1)
		w.load(george.plain())
		report := func(size int) {
			w.expect(w.ask("app:lab", "POST", labPath, labDocument(george.number, uuid.NewString(),
				"entry.3.resource.identifier.0.value", `"B86016"`, labReportAt+"conclusion", `"`+strings.Repeat("x", size)+`"`)), 200)
			w.passSteps(3, time.Minute)
		}
		wantMail := func(when string, old, successor int) {
			t.Helper()
			got := [2]int{len(w.empty("B86016GP")), len(w.empty("HEIR"))}
			if got != [2]int{old, successor} {
				t.Errorf("%s: the closed practice and its successor have %v messages, want %d and %d", when, got, old, successor)
			}
		}
		w.subscribeSignals("app:mns", "B86016GP")
		w.publishSignal(george.number, false)
		report(10)
		report(100 << 10)
		w.pass(9 * 24 * time.Hour)
		w.addMailbox("HEIR", "B99999", "LETTERS")
		w.succeed("B86016", "B99999", true)
		report(10)
		wantMail("without a mailbox for results", 1, 0)

		w.addMailbox("HEIR", "B99999", "*")
		w.resendAll()
		wantMail("after the resend of two results and a subscription's signal", 1, 2)
		if letters := w.letterIDs(); len(letters) > 0 {
			t.Errorf("the dead letters %q remain", letters)
		}

		for _, code := range []string{"B99999", "B88888"} {
			w.expect(w.ask("app:mns", "POST", "/multicast-notification-service/subscriptions", fmt.Sprintf(`{
				"resourceType":"Subscription","status":"requested","reason":"Care","criteria":"eventType=%s AND %s='%s'",
				"channel":{"type":"message","endpoint":"mesh://HEIR?workflow_id=W","payload":"application/json"}}`,
				"pathology-laboratory-reporting-test-result-stored-1", "requestingOrganisationODS", code),
				"Content-Type", "application/fhir+json", "X-Correlation-ID", uuid.NewString()), 201)
		}
		report(10)
		signals := slices.DeleteFunc(w.empty("HEIR"), func(body string) bool { return !gjson.Get(body, "specversion").Exists() })
		if len(signals) != 1 {
			t.Errorf("the successor's filter gets %q", signals)
		}

		const subscriptions = "/multicast-notification-service/subscriptions"
		subscriber, _ := access.PersonaCaller("app:mns")
		w.grant(subscriber.Application, "mns:subscribe")
		for _, c := range [][2]string{{"patient/Subscription.read", "error"}, {"mns:subscribe", "active"}} {
			w.grant(subscriber.Application, c[0])
			w.pass(time.Second)
			listed := w.ask("app:mns", "GET", subscriptions, "", "X-Correlation-ID", uuid.NewString())
			id := w.expect(listed, 200, "entry.0.resource.status", c[1]).Get("entry.0.resource.id").Str
			w.expect(w.ask("app:mns", "GET", subscriptions+"/"+id, "", "X-Correlation-ID", uuid.NewString()), 200, "status", c[1])
		}
	})
}
