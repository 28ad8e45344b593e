package e2e

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/server/apitest"
	"vertebra/api/server/backend"
	"vertebra/api/services/events"
	"vertebra/cluster/base"
	"vertebra/cluster/jobs/jobapi"
	"vertebra/storage/record"
)

// wholeRecord is the one operator route that returns unredacted records. See docs/operations/threat-model.md.
const wholeRecord = "POST /admin/v1/history"

// operatorRequests returns the query, for reads, or the body to send to each operator route.
func operatorRequests(w *disclosureRig) map[string]string {
	cardKey, erasure := "", ""
	if w.rig != nil { // allDisclosurePaths needs only the routes
		cardKey = w.idIn("PatientRecord/ReadCardKeys", `"kid":"`, `"`)
		erasure = w.prepareErasure()
		w.prepareSubscription()
	}
	hold := `{"nhsNumber":"` + w.number + `","reference":"case 7","reason":"inquest"}`
	return map[string]string{
		wholeRecord:                         `{"nhsNumber":"` + w.number + `"}`,
		"POST /admin/v1/accesses":           `{}`,
		"POST /admin/v1/accesses/log":       `{"log":"n1@ab"}`,
		"POST /admin/v1/accesses/verify":    `{}`,
		"POST /admin/v1/accesses/archive":   `{}`,
		"POST /admin/v1/mailboxes":          `{"mailbox_id":"OTHER","ods_code":"RR8","password":"password","shared_key":"key"}`,
		"GET /admin/v1/deaths/review":       "",
		"GET /admin/v1/mailboxes":           "",
		"DELETE /admin/v1/mailboxes":        "id=OTHER",
		"POST /admin/v1/limits":             `{"of":"each","to":{"quota":"30000/1m"}}`,
		"GET /admin/v1/limits":              "application=app",
		"POST /admin/v1/applications":       `{"apiKey":"app","scopes":["eps:dispensing"]}`,
		"GET /admin/v1/applications":        "apiKey=app",
		"DELETE /admin/v1/applications":     "apiKey=app",
		"GET /admin/v1/registrations":       "",
		"POST /admin/v1/permissions":        `{"appId":"app","odsCode":"A83008","pointerTypes":["` + crisisPlan + `"]}`,
		"POST /admin/v1/domains":            `{"domain":"dars-0002"}`,
		"GET /admin/v1/card-keys":           "",
		"POST /admin/v1/card-keys":          "",
		"DELETE /admin/v1/card-keys":        "kid=" + cardKey,
		"GET /admin/v1/vaccine-types":       "",
		"POST /admin/v1/vaccine-types":      `{"type":"VARICELLA","diseases":["38907003"]}`,
		"POST /admin/v1/issuers":            `{"issuer":"https://example.org","provider":"cis2","keysUrl":"https://example.org/keys","audiences":["vertebra"]}`,
		"GET /admin/v1/issuers":             "issuer=https://example.org",
		"DELETE /admin/v1/issuers":          "issuer=https://example.org",
		"POST /admin/v1/organisations":      `{"ods":"RR8","asids":["200000000116"]}`,
		"GET /admin/v1/organisations":       "ods=RR8",
		"DELETE /admin/v1/organisations":    "ods=RR8",
		"POST /admin/v1/sessions/end":       `{"user":"` + w.number + `"}`,
		"POST /admin/v1/events/stage":       `{"event":"vaccinations-1","stage":"deprecated"}`,
		"POST /admin/v1/events/area":        `{"postcode":"LS2","authority":"E08000035"}`,
		"POST /admin/v1/events/system":      `{"council":"A83008","mailbox":"MAILBOX"}`,
		"POST /admin/v1/events/webhook":     `{"criteria":"eventType=pds-record-change-2","url":"http://a/b"}`,
		"GET /admin/v1/events/webhooks":     "",
		"GET /admin/v1/events/dead-letters": "",
		"POST /admin/v1/events/person":      `{"nhsNumber":"` + w.number + `"}`,
		"POST /admin/v1/events/resume":      `{}`,
		"POST /admin/v1/events/resend":      `{"id":"0"}`,
		"POST /admin/v1/events/replay":      `{"mailbox":"MAILBOX","since":"2026-11-20T11:00:00Z"}`,

		"PATCH /admin/v1/mailboxes":     `{"mailbox_id":"OTHER","strict":true}`,
		"PATCH /admin/v1/limits":        `{"of":"each","to":{"spike":30000}}`,
		"PATCH /admin/v1/permissions":   `{"appId":"app","odsCode":"A83008","permissions":[]}`,
		"PATCH /admin/v1/issuers":       `{"issuer":"https://example.org","audiences":[]}`,
		"PATCH /admin/v1/organisations": `{"ods":"RR8","name":"A trust"}`,
		"PATCH /admin/v1/events/area":   `{"postcode":"LS2","ccg":"15F"}`,

		"POST /admin/v1/events/discard":      `{"id":"0"}`,
		"GET /admin/v1/events/subscriptions": "",
		"POST /admin/v1/events/unsubscribe":  `{"id":"` + spareSubscription + `"}`,

		"POST /admin/v1/erasures/plan":               `{"nhsNumber":"` + w.number + `"}`,
		"POST /admin/v1/erasures":                    erasure,
		"GET /admin/v1/erasures":                     "",
		"POST /admin/v1/erasures/reapply":            `{}`,
		"POST /admin/v1/erasures/checked":            `{}`,
		"POST /admin/v1/erasures/forget-destination": `{"archive":"/gone"}`,
		"POST /admin/v1/holds":                       hold,
		"POST /admin/v1/holds/list":                  `{}`,
		"POST /admin/v1/holds/release":               hold,
		"GET /admin/v1/retention":                    "",
		"POST /admin/v1/retention":                   `{"setting":"implants","years":30}`,

		"POST /admin/v1/validation/overrides":   `{"application":"sender","rules":["code-case"]}`,
		"GET /admin/v1/validation/overrides":    "",
		"DELETE /admin/v1/validation/overrides": "application=sender",
		"GET /admin/v1/validation/faults":       "",

		"POST /admin/v1/directory/organisations": `[{"organisation":{"code":"RR8","primaryRole":"RO197"}}]`,
		"POST /admin/v1/directory/systems":       `{"asid":"200000000902","ods":"RR8"}`,
		"GET /admin/v1/directory/systems":        "",
		"DELETE /admin/v1/directory/systems":     "asid=200000000902",
	}
}

const spareSubscription = "00000000-0000-4000-8000-000000000001"

// walkingCluster lets event delivery list the subscriptions of the patient and of the control group.
type walkingCluster struct{ deadLetterCluster }

func (c walkingCluster) Snapshots() service.Snapshots { return c }

func (walkingCluster) Moment(context.Context) (record.Moment, error) { return record.Moment{}, nil }

func (c walkingCluster) ViewSnapshot(
	ctx context.Context, _ record.Moment, subject record.Subject, look func(record.Reader) error,
) error {
	return backend.ViewFunc(c, base.Freshness{})(ctx, subject, look)
}

func (c walkingCluster) Walk(
	ctx context.Context, m record.Moment, from record.Cursor, _ []record.Table, visit func(record.Subject, record.Reader) error,
) (record.Cursor, error) {
	subject := events.RegistrySubject
	if from.Slot == 0 {
		subject = record.Subject(c.w.number)
	}
	err := c.ViewSnapshot(ctx, m, subject, func(r record.Reader) error { return visit(subject, r) })
	return record.Cursor{Slot: subject.Slot() + 1}, err
}

// prepareSubscription stores a subscription that the operator can list and end.
func (w *disclosureRig) prepareSubscription() {
	w.edge.Deliverer.Cluster = walkingCluster{deadLetterCluster{w.cluster, w}}
	key := record.Key{Subject: events.RegistrySubject, Table: record.Subscriptions, Rest: spareSubscription}
	err := backend.Update(w.Context(), w.cluster, key.Subject, func(tx *txn.Tx) error {
		tx.Put(record.Write{Key: key, Body: []byte(`{"id":"` + spareSubscription + `","service":"mns"}`)})
		return nil
	})
	if err != nil {
		w.Fatal(err)
	}
}

// prepareErasure stores a backup destination, and returns the request that erases an unused NHS number.
func (w *disclosureRig) prepareErasure() string {
	key := record.ErasureDestinationsKey()
	_, err := w.cluster.Update(w.Context(), key.Subject, record.RequestID{}, txn.Rule(key.Subject, func(tx *txn.Tx) error {
		tx.Put(record.Write{Key: key, Body: []byte(`[{"archive":"/gone"}]`)})
		return nil
	}))
	if err != nil {
		w.Fatal(err)
	}
	number := `"nhsNumber":"` + nth(7000) + `"`
	plan := sendAdmin(w.edge, "POST", "/admin/v1/erasures/plan", "{"+number+"}")
	return `{` + number + `,"reason":"case 7","confirm":` + gjson.Get(plan.Body.String(), "confirm").Raw + `}`
}

// askOperators calls every operator route.
func (w *disclosureRig) askOperators(check func(what, resp string), good func(string)) {
	asking := operatorRequests(w)
	for _, route := range w.edge.OperatorCalls() {
		call := route.Pattern
		text, known := asking[call]
		if !known {
			w.Errorf("%s: no request is known", call)
			continue
		}
		method, path, _ := strings.Cut(call, " ")
		if method != http.MethodPost && method != http.MethodPatch {
			path, text = path+"?"+text, ""
		}
		resp := sendAdmin(w.edge, method, path, text, "Authorization", "Bearer auditor")
		good(call)
		if resp.Code != http.StatusOK {
			w.Errorf("%s: %d %s", call, resp.Code, resp.Body)
		}
		if call != wholeRecord {
			check(call, resp.Body.String())
		} else if w.disclosed(resp.Body.String()) == "" {
			w.Errorf("%s does not tell operators: %s", call, resp.Body)
		}
	}
}

// deadLetterCluster is a cluster that reports every delivered notice as a dead letter.
type deadLetterCluster struct {
	*apitest.Cluster
	w *disclosureRig
}

func (p deadLetterCluster) Outbox() backend.Outbox { return p }

func (deadLetterCluster) Discard(context.Context, string) error { return nil }

func (p deadLetterCluster) DeadLetters(context.Context, int) ([]jobapi.DeadLetter, error) {
	return p.w.letters, nil
}

func (deadLetterCluster) Resend(context.Context, string) error { return nil }

func (deadLetterCluster) RecentEvents(context.Context, record.Subject) ([]jobapi.RecentEvent, error) {
	return nil, nil
}

func (deadLetterCluster) Replay(context.Context, record.Subject, time.Time) (int, error) {
	return 1, nil
}

func (deadLetterCluster) ReplayPart(context.Context, record.Subject, time.Time, jobapi.EventID) (int, *jobapi.EventID, error) {
	return 1, nil, nil
}
