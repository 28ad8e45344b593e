package e2e

import (
	"fmt"
	"net/http/httptest"
	"path"
	"strconv"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"vertebra/api"
	"vertebra/api/fhir/validate"
	"vertebra/api/framework/access"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/cluster/clustertest"
)

// get reads from the production server as a persona.
func (r *productionRig) get(persona, path string) *httptest.ResponseRecorder {
	r.tokens[access.TokenID(persona)], _ = access.PersonaCaller(persona)
	return sendTo(r.production, "GET", path, nil, "Authorization", "Bearer "+persona,
		"X-Request-ID", uuid.NewString(), "X-Correlation-ID", uuid.NewString())
}

// expectListed checks that each list has the text hers, and lacks the text his. A list is a persona and a path.
func (r *productionRig) expectListed(lists [][2]string, hers, his string) {
	r.t.Helper()
	for _, list := range lists {
		resp := r.get(list[0], list[1])
		if body := resp.Body.String(); !strings.Contains(body, hers) || strings.Contains(body, his) {
			r.t.Errorf("%s must have %s and not %s: %d %.600s", list[1], hers, his, resp.Code, body)
		}
	}
}

// observable describes what a sender learns from the response to a record.
func observable(resp *httptest.ResponseRecorder) string {
	return fmt.Sprint(resp.Code, resp.Header().Get("ETag"), resp.Header().Get(validate.WarningHeader), resp.Body.Len())
}

func TestAnotherPersonsOrderStaysOutOfAVeryRestrictedRecord(t *testing.T) {
	t.Parallel()
	r := newProductionRig(t)
	r.put(t, winifred.line("V", "", ""))
	serial := 0
	order := func(d details) (id, observed string) {
		serial++
		id = prescriptionID(serial)
		prescriber := fmt.Sprint("user:prescriber:A8300", 8+serial%2) // one application serves two practices
		resp := r.post(r.production, prescriber, eps+"/$process-message", orderFor(t, d, id))
		if resp.Code != 200 {
			t.Fatalf("order %d: %d %.300s", serial, resp.Code, resp.Body)
		}
		return id, observable(resp)
	}
	boy := winifred.with("given", "Thomas", "birth", "2016-09-30")
	hers, right := order(winifred)
	his, wrong := order(boy)
	if right != wrong {
		t.Errorf("her own order gives %q, and another's %q", right, wrong)
	}
	if found := r.get("user:dispenser", eps+"/Task?identifier="+his); !strings.Contains(found.Body.String(), his) {
		t.Errorf("the pharmacy cannot track his order: %d %.300s", found.Code, found.Body)
	}
	everything := recordPath + winifred.number + "/$everything"
	tracker := [2]string{"user:dispenser", eps + "/Task?patient:identifier=" + winifred.number}
	expectOnlyHers := func(other string) {
		t.Helper()
		r.expectListed([][2]string{tracker}, hers, other)
		// Her whole record has no IDs of prescriptions.
		if resp := r.get("user:clinician", everything); gjson.Get(resp.Body.String(), "total").Int() != 3 {
			t.Errorf("her record must have the Patient and the two items of one order: %.300s", resp.Body)
		}
	}
	expectOnlyHers(his)
	for range 9 {
		order(boy)
	}
	guessed, _ := order(winifred)
	expectOnlyHers(guessed)

	r.put(t, winifred.plain())
	later, _ := order(winifred)
	r.expectListed([][2]string{
		tracker,
		{"user:clinician", everything},
		{"user:clinician", recordSearchPath + winifred.number + "?_content=amoxicillin"},
		{"patient-access:" + winifred.number, "/prescriptions-for-patients/Bundle"},
	}, later, his)
}

func TestAnotherPersonsDoseStaysOutOfAVeryRestrictedRecord(t *testing.T) {
	t.Parallel()
	r := newProductionRig(t)
	r.put(t, winifred.line("V", "", ""))
	vaccinate := func(d details) (id, observed string) {
		resp := r.post(r.production, "app:imms", imms, doseFor(t, d))
		id = path.Base(resp.Header().Get("Location"))
		return id, fmt.Sprint(observable(resp), r.get("app:imms", imms+"/"+id).Code)
	}
	hers, right := vaccinate(winifred)
	his, wrong := vaccinate(winifred.with("given", "Thomas", "birth", "2016-09-30"))
	if right != wrong {
		t.Errorf("her own dose gives %q, and another's %q", right, wrong)
	}

	r.put(t, winifred.plain())
	r.expectListed([][2]string{
		{"app:imms", byPerson + winifred.number},
		{"app:imms", byPerson + winifred.number + "&_count=5"},
		{"user:clinician", recordPath + winifred.number + "/$everything"},
	}, hers, his)
	if resp := r.get("app:imms", imms+"/"+his); resp.Code != 200 {
		t.Errorf("the supplier cannot read his dose in order to delete it: %d", resp.Code)
	}
	for _, persona := range []string{"patient-access:" + winifred.number, "user:clinician"} {
		if own, other := r.get(persona, imms+"/"+hers), r.get(persona, imms+"/"+his); own.Code != 200 || other.Code != 404 {
			t.Errorf("%s gets %d for her dose and %d for his", persona, own.Code, other.Code)
		}
	}
}

// loadLine loads a line through the production server.
func (r *productionRig) loadLine(line string) codes.Code {
	const loader = "user:clinician"
	r.tokens[access.TokenID(loader)], _ = access.PersonaCaller(loader)
	ctx := metadata.AppendToOutgoingContext(r.t.Context(), "authorization", "Bearer "+loader)
	put := &vertebrav1.WriteRequest_PutPerson{PutPerson: &vertebrav1.PutPerson{Json: []byte(line)}}
	_, err := vertebrav1.NewLocatorClient(r.dial(r.t)).Write(ctx, &vertebrav1.WriteRequest{Write: put})
	return status.Code(err)
}

func TestAWithheldLineReplacesNoDoseAndConfirmsNoGuess(t *testing.T) {
	t.Parallel()
	r := newProductionRig(t)
	r.edge = r.productionEdge
	load := func(d details, lot string) {
		t.Helper()
		line := withJSON(doseFor(t, d), "identifier.0.value", `"one"`, "lotNumber", strconv.Quote(lot))
		if code := r.loadLine(line); code != codes.OK {
			t.Errorf("lot %s: %v", lot, code)
		}
	}
	lists := [][2]string{
		{"app:imms", byPerson + winifred.number},
		{"app:imms", byPerson + winifred.number + "&_count=5"},
		{"app:imms", bySupplier + "one"},
		{"user:clinician", recordPath + winifred.number + "/$everything"},
	}
	r.put(t, winifred.line("V", "", ""))
	load(winifred, "HERS")
	for _, lot := range []string{"HIS1", "HIS2", "HIS3"} {
		load(winifred.with("given", "Thomas", "birth", "2016-09-30"), lot)
	}
	r.put(t, winifred.plain())
	r.expectListed(lists, "HERS", "HIS")
	load(winifred, "CORRECTED")
	r.expectListed(lists, "CORRECTED", "HERS")
}

func TestARecallNeitherLosesAWithheldDoseNorCallsItHers(t *testing.T) {
	clustertest.Simulate(t, func(t *testing.T) {
		s := newSpine(t)
		s.load(winifred.line("V", "", ""))
		sandbox := s.handler
		s.handler = handlerOf(t, newEdge(t, api.Config{Cluster: s, Access: productionPersonas{access.Sandbox{Tokens: s}}}))
		vaccinate := func(d details, lot, day string) {
			body := withJSON(doseFor(t, d), "lotNumber", strconv.Quote(lot), "occurrenceDateTime", strconv.Quote(day))
			s.expect(s.ask("app:imms", "POST", imms, body, "X-Correlation-ID", uuid.NewString()), 201)
		}
		const earlier, later = "2025-10-10T10:20:00+00:00", "2025-10-11T10:20:00+00:00"
		boy := winifred.with("given", "Thomas", "birth", "2016-09-30")
		vaccinate(winifred, "HERS", earlier)
		vaccinate(winifred, "BOTH", earlier)
		vaccinate(boy, "BOTH", later)
		vaccinate(boy, "HIS", later)
		s.handler = sandbox

		// While she is very restricted, a right guess must look like a wrong one.
		for _, lot := range []string{"HERS", "BOTH", "HIS"} {
			s.recall("lot="+lot, "total", "0", "withheld", "1")
		}
		s.load(winifred.plain())
		s.recall("lot=HERS", "people.0.when", earlier, "people.0.unconfirmed", "")
		s.recall("lot=BOTH", "people.0.when", earlier, "people.0.unconfirmed", "some")
		s.recall("lot=HIS", "people.0.when", later, "people.0.unconfirmed", "all")

		current := s.expect(s.office("new-identity", adoptionArgs(winifred.number)), 200).Get(newPath).Str
		s.recall("lot=HERS", "total", "1", "withheld", "0", "people.0.nhsNumber", current)
		s.recall("lot=BOTH", "total", "1", "withheld", "1", "people.0.nhsNumber", current, "people.0.unconfirmed", "")
		s.recall("lot=HIS", "total", "0", "withheld", "1")
	})
}
