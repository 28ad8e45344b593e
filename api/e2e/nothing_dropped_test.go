package e2e

import (
	"fmt"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/fhir/validate"
	"vertebra/api/framework/access"
	"vertebra/api/server/edge"
	"vertebra/cluster/clustertest"
)

const signalSubscriptions = "/multicast-notification-service/subscriptions"

// subscriptionTo returns a subscription to deaths.
func subscriptionTo(endpoint string) string {
	return `{"resourceType":"Subscription","status":"requested","reason":"Letters","criteria":"eventType=pds-death-notification-2",
		"channel":{"type":"message","endpoint":"` + endpoint + `","payload":"application/json"}}`
}

const queueEndpoint = "arn:aws:sqs:eu-west-2:000000000000:deaths"

// This table lists the requests after which nothing is stored or sent, and how the sender or an operator learns of it.
func TestNothingIsDroppedInSilence(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		w, by := newDeliveryRig(t, 1), author{"X27", "old", "200000000901"}
		stranger := author{"X28", "other", "200000000902"}
		w.enrol(by)
		w.enrol(stranger)
		type response = *httptest.ResponseRecorder
		var r *correctionRig
		upload := func(to, workflow string, headers ...string) func() response {
			return func() response {
				return r.ask("X27OLD", "POST", "/messageexchange/X27OLD/outbox", "text",
					append(headers, "mex-To", to, "mex-WorkflowID", workflow, "Content-Type", "application/octet-stream")...)
			}
		}
		for i, c := range []struct {
			name string
			do   func() response
			// want has the status, and then a part of the error's detail, the warning, the report or the dead letter.
			want string
		}{
			{"a submission with another workflow", upload("X26HC038", "DSP_SUBMISSIONS"), "417 only DSP_SUBMISSION"},
			{"a trace with another workflow", upload("X26HC037", "TRACE"), "417 SPINE_PDS_MESH_V1"},
			{"a trace without a subject", upload("X26HC037", "SPINE_PDS_MESH_V1", "mex-LocalID", "1"), "400 mex-Subject"},
			{"an opt-out check without a local ID", upload("X26HC036", "SPINE_NTT_UPHOLDING", "mex-Subject", "s"), "400 mex-LocalID"},
			{"mail for an unknown mailbox", upload("NOWHERE", "LETTERS"), "417 Unregistered"},
			{"a notice for an authority without a mailbox", func() response {
				r.plan(by, "Leeds")
				return r.sendAs(by, "user:clinician", "GET", "/cpis/FHIR/R4/CareTeam?setting=ED&care=unscheduled&patient="+r.patient.number, "")
			}, "200 the local authority X27 has no mailbox"},
			{"a notice for a practice without a mailbox", func() response {
				r.load(r.patient.line("U", `,"generalPractitioner":[{"identifier":{"value":"B99998"}}]`, ""))
				return r.office("invalidate", numberArg("patient", r.patient.number))
			}, "200 the organisation B99998 has no mailbox"},
			{"a subscription for a queue", func() response {
				production := newProductionRig(t)
				return production.post(production.production, "app:mns", signalSubscriptions, subscriptionTo(queueEndpoint))
			}, "400 SQS"},
			{"a subscription for an unknown mailbox", func() response {
				return r.sendAs(by, "app:mns", "POST", signalSubscriptions, subscriptionTo("mesh://NOWHERE?workflow_id=W"))
			}, "201 unknown-mailbox"},
			{"a result after its correction", func() response {
				r.result(by, "corrected", "04", "Melanoma")
				return r.result(by, "final", "02", "Benign")
			}, `200 not-stored="a report that was issued later`},
			{"a summary after a later one", func() response {
				r.gpSummary(by, "04", "New")
				return r.gpSummary(by, "02", "Old")
			}, `201 not-stored="a later summary`},
			{"an outdated vaccination message", func() response {
				r.vaccination(by, "update", "04")
				return r.vaccination(by, "new", "02")
			}, `202 not-stored="the message is outdated`},
			{"another publisher's withdrawal of a vaccination", func() response {
				r.vaccination(by, "new", "02")
				return r.vaccination(stranger, "delete", "04")
			}, "202 may not change this record"},
			{"an incomplete vaccination message", func() response {
				message, err := os.ReadFile("../services/immunisations/testdata/message.json")
				if err != nil {
					t.Fatal(err)
				}
				body := strings.NewReplacer("9991679847", r.patient.number, `"postalCode"`, `"city"`).Replace(string(message))
				return r.publish(by, "Vaccinations", body, "new", "02")
			}, `202 not-stored="the vaccination is incomplete`},
			{"an outdated screening", func() response {
				r.screening(by, "update", "04", "Refer")
				return r.screening(by, "new", "02", "Clear")
			}, `202 not-stored="the message is outdated`},
			{"a screening for an invalidated number", func() response {
				r.load(r.patient.line("U", "", `"invalidated":true`))
				return r.screening(by, "new", "02", "Clear")
			}, `202 not-stored="the NHS number is invalidated`},
			{"a submitted line for nobody", func() response {
				r.submit("X27OLD", "file", encounter("a", nth(99), "finished"))
				inbox, id := "/messageexchange/X27OLD/inbox", ""
				r.await("a report", func() bool {
					id = gjson.Get(r.ask("X27OLD", "GET", inbox, "").Body.String(), "messages.0").Str
					return id != ""
				})
				return r.ask("X27OLD", "GET", inbox+"/"+id, "")
			}, "200 No person fits"},
		} {
			r = &correctionRig{clinicalRig: clinicalRig{spine: w.spine}, serial: i + 1}
			r.patient = details{nth(100 + i), "Ormerod", "Harold", "male", fmt.Sprintf("20%02d-03-15", 10+i/2), "OL14 5QG"}
			r.load(r.patient.plain())
			resp := c.do()
			w.passSteps(3, time.Minute)
			told := resp.Header().Get(edge.HeaderErrorDetail) + resp.Header().Get(validate.WarningHeader) + resp.Body.String() +
				w.expect(w.admin("GET", "events/dead-letters"), 200).Get("letters.#.reason").Raw
			status, text, _ := strings.Cut(c.want, " ")
			if fmt.Sprint(resp.Code) != status || !strings.Contains(told, text) {
				t.Errorf("%s: got %d %.600s, want %s", c.name, resp.Code, told, c.want)
			}
		}

		// A resend keeps the dead letters until their recipients have mailboxes.
		w.resendAll()
		if letters := w.letterIDs(); len(letters) != 2 {
			t.Fatalf("after a resend without mailboxes: %q", letters)
		}
		w.addMailbox("COUNCIL", "X26")
		w.addMailbox("PRACTICE", "B99998", "IDENTITY_NOTICE")
		w.expect(w.admin("POST", "events/system", "council", "X27", "mailbox", "COUNCIL"), 200)
		w.pass(time.Second)
		w.resendAll()
		if got := [3]int{len(w.empty("COUNCIL")), len(w.empty("PRACTICE")), len(w.letterIDs())}; got != [3]int{1, 1, 0} {
			t.Errorf("the authority's messages, the practice's and the dead letters number %v", got)
		}
	})
}

func TestAnExistingSubscriptionForAQueueReadsAsAnError(t *testing.T) {
	t.Parallel()
	r := newProductionRig(t)
	id := gjson.Get(r.post(r.sandbox, "app:mns", signalSubscriptions, subscriptionTo(queueEndpoint)).Body.String(), "id").Str
	r.tokens[access.TokenID("subscriber")], _ = access.PersonaCaller("app:mns")
	send := func(method, path, body string) *httptest.ResponseRecorder {
		return sendTo(r.production, method, signalSubscriptions+path, strings.NewReader(body),
			"Authorization", "Bearer subscriber", "X-Correlation-ID", uuid.NewString(), "Content-Type", "application/fhir+json")
	}
	for _, path := range []string{"", "/" + id} {
		if resp := send("GET", path, ""); !strings.Contains(resp.Body.String(), `"status":"error"`) {
			t.Errorf("GET %s: %d %s", path, resp.Code, resp.Body)
		}
	}
	if resp := send("PUT", "/"+id, subscriptionTo(queueEndpoint)); resp.Code != 400 {
		t.Errorf("an update that keeps the queue: %d %s", resp.Code, resp.Body)
	}
	send("PUT", "/"+id, subscriptionTo("mesh://A?workflow_id=W"))
	if resp := send("GET", "/"+id, ""); !strings.Contains(resp.Body.String(), `"status":"active"`) {
		t.Errorf("after an update to a mailbox: %d %s", resp.Code, resp.Body)
	}
}
