package system

import (
	"errors"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"vertebra/api/client"
	"vertebra/api/framework/access"
)

// A user whose application has one scope, and whose role has no activity, learns what each request lacks.
func TestErrorsNameTheMissingRight(t *testing.T) {
	t.Parallel()
	const worker, patients = "urn:nhsd:apim:user-nhs-id:aal3:", "/personal-demographics/FHIR/R4/Patient"
	const needs = "the token needs the scope " + worker
	node := startProcess(t, builtBinary(t), "dev", "--patients", "0", "--access", "strict")
	r := newRegistrar(t, node.admin)
	user, _ := access.PersonaCaller("user:clinician")
	user.Application = "my-system"
	credentials := r.register(user, worker+"record-locator")
	claims := claimsOf(user, user.Application, time.Now())
	delete(claims["nhsid_nrbac_roles"].([]any)[0].(map[string]any), "activity_codes")
	credentials.IDToken = client.StaticToken(resultOf(r.provider.sign(claims)).must(t))
	c := resultOf(client.New(t.Context(), client.Config{Endpoints: []string{node.base()}, Credentials: credentials})).must(t)
	defer c.Close()

	example := func(name string) string { return string(resultOf(os.ReadFile(examplesDir + "/" + name)).must(t)) }
	const signal = `{"id":"1","source":"urn:x","specversion":"1.0","type":"gpreg-change-gp-req-1","time":"2026-12-22T10:00:00Z"}`
	for _, test := range []struct {
		request, body string
		status        int
		want          string
	}{
		{"GET " + patients + "/9000000009", "", 403, needs + "personal-demographics-service"},
		{"PATCH " + patients + "/9000000009", "{}", 403,
			needs + "personal-demographics-service; the user's role needs the activity B0825"},
		{"GET /personal-demographics/FHIR/R4/Coverage", "", 403, "the token needs the access mode patient-access"},
		{"GET /summary-care-record/FHIR/R4/DocumentReference", "", 403, needs + "summary-care-record"},
		{"GET /record-locator/consumer/FHIR/R4/DocumentReference?subject:identifier=https://fhir.nhs.uk/Id/nhs-number|9000000009",
			"", 403, "the application needs a grant of pointer types for the organisation A83008"},
		{"POST /fhir-prescribing/FHIR/R4/$process-message", example("order.json"), 403,
			needs + "fhir-prescribing; the user's role needs the activity B0420 or B0058"},
		{"POST /fhir-dispensing/FHIR/R4/Task/$release", example("release.json"), 403,
			needs + "fhir-dispensing; the user's role needs the activity B0570 or B0572"},
		{"GET /multicast-notification-service/subscriptions", "", 403, needs + "mns:subscribe"},
		{"POST /multicast-notification-service/events", signal, 403, needs + "events:create:gpreg-change-gp-req-1"},
		{"GET /nems/STU3/Subscription/1", "", 403, needs + "patient/Subscription.write"},
		{"POST /fhir-prescribing/FHIR/R4/$validate", strings.ReplaceAll(example("order.json"), "-item-number", ""), 400,
			"MedicationRequest.identifier must have a UUID with the system"},
		{"GET /Patient/9000000009", "", 404, "each service has its own prefix: try " + patients + ","},
		{"GET /metadata", "", 404, "each service has its own prefix: try /personal-demographics/FHIR/R4/metadata,"},
	} {
		method, target, _ := strings.Cut(test.request, " ")
		u := resultOf(url.Parse(target)).must(t)
		req := client.Request{Method: method, Path: u.Path, Query: u.Query(), Body: []byte(test.body)}
		if method == http.MethodPatch {
			req.Header = http.Header{"Content-Type": {"application/json-patch+json"}, "If-Match": {`W/"1"`}}
		}
		if test.body == signal {
			req.Header = http.Header{"Content-Type": {"application/cloudevents+json"}}
		}
		_, err := c.Do(t.Context(), req)
		rejection, ok := errors.AsType[*client.Error](err)
		if !ok {
			t.Fatalf("%s: %v", test.request, err)
		}
		detail := rejection.Response.Header.Get("Vertebra-Error-Detail")
		if rejection.Response.Status != test.status || !strings.HasPrefix(detail, test.want) || strings.Contains(detail, "9000000009") {
			t.Errorf("%s: %v with the detail %q; want %d with %q", test.request, err, detail, test.status, test.want)
		}
	}
}
