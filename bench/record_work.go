package bench

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/bench/call"
)

// recordKind selects a request on a patient's records.
type recordKind uint8

const (
	// The requests are a consumer's pointer search, a summary read, a read of all records, and a summary upload.
	askPointers recordKind = iota + 1
	askSummary
	askAll
	putSummary
)

// RecordWorkloads returns the workloads on pointers and summaries. The node must be loaded with the seed's [Records].
// The last workload uploads summaries for patients that have none.
func RecordWorkloads() []Workload {
	return []Workload{
		{"pointer-search", "consumer search, three pointers", HTTP, 1, nil, askPointers},
		{"summary-get", "GET /Bundle of 50 kB", HTTP, 1, nil, askSummary},
		{"locator-all", "Locator.Get of everything, with a summary", Unary, 1, nil, askAll},
		{"summary-upload", "POST /Bundle of 50 kB", HTTP, 1, nil, putSummary},
	}
}

type recordRequest struct {
	call.Request
	kind   recordKind
	number string
}

const (
	numberSystem = "https://fhir.nhs.uk/Id/nhs-number|"
	consumerPath = "/record-locator/consumer/FHIR/R4/DocumentReference?"
	producerPath = "/record-locator/producer/FHIR/R4/DocumentReference"
	summaryPath  = "/summary-care-record/FHIR/R4/Bundle"
)

// drawRecord returns a request on the records of a random patient.
func (m *loadClient) drawRecord(ctx context.Context, kind recordKind) (readRequest, error) {
	p := m.load.people.withRecords()
	records := Records{p.generator}
	for range maxDraws {
		i := m.rng.IntN(p.count)
		switch kind {
		case askSummary, askAll:
			i -= i % SummaryEvery
		case putSummary:
			group := m.load.settings.partition().near(i/SummaryEvery, max(p.count/SummaryEvery, 1))
			i = min(group*SummaryEvery+1, p.count-1)
		}
		person := p.person(i)
		if !person.Live {
			continue
		}
		r := &recordRequest{kind: kind, number: string(person.Number), Request: call.Request{Method: http.MethodGet}}
		switch kind {
		case askPointers:
			r.Path = consumerPath + url.Values{"subject:identifier": {numberSystem + r.number}}.Encode()
			r.Header = http.Header{
				"Nhsd-Correlation-Id": {"bench"}, "Nhsd-Client-Rp-Details": {`{"developer.app.name":"bench","developer.app.id":"bench"}`},
				"Nhsd-Connection-Metadata": {`{"nrl.ods-code":"` + recordOrganisation + `","nrl.app-id":"bench","nrl.permissions":["allow-all-pointer-types"]}`},
			}
		case askSummary:
			r.Path = summaryPath + "?" + url.Values{
				"composition.identifier": {records.SummaryID(i)}, "composition.subject:Patient.identifier": {numberSystem + r.number}}.Encode()
		case putSummary:
			if err := m.confirm(ctx, i, r.number); err != nil {
				return readRequest{}, err
			}
			r.Method, r.Path, r.Header = http.MethodPost, summaryPath, http.Header{"Content-Type": {"application/fhir+json"}}
			r.Body = records.appendBundle(nil, i, uuid.NewString(), m.rng) // a new summary each time
		}
		return readRequest{numbers: []string{r.number}, record: r}, nil
	}
	return readRequest{}, errNoSuitablePatient
}

// check checks a response. It avoids parsing large bodies, which would dominate the client's CPU time.
func (r *recordRequest) check(body []byte) verdict {
	right := false
	switch head := body[:min(len(body), 400)]; r.kind {
	case askPointers:
		_, total, _ := bytes.Cut(head, []byte(`"total":`))
		total, _, _ = bytes.Cut(total, []byte(","))
		found, err := strconv.ParseInt(string(total), 10, 64)
		right = err == nil && plausiblePointerCount(found) && bytes.Contains(head, []byte(r.number))
	case askSummary:
		right = len(body) > summaryBytes && !bytes.Contains(head, []byte(`"total":0`)) && bytes.Contains(body[len(body)-400:], []byte(r.number))
	case askAll:
		right = gjson.GetBytes(body, "patient").Str == r.number && plausiblePointerCount(gjson.GetBytes(body, "pointers").Int()) && gjson.GetBytes(body, "summary").Int() > summaryBytes
	case putSummary:
		right = len(body) == 0
	}
	if !right {
		return verdict{fault: faultOther}
	}
	return verdict{}
}

// plausiblePointerCount reports whether a pointer count is plausible. Merges, open referrals and bookings add pointers.
func plausiblePointerCount(pointers int64) bool { return pointers >= PointersEach }

// kindsIn summarises a patient's records as a small JSON object.
func kindsIn(held *vertebrav1.Held) []byte {
	words := []byte(`{"held":1`)
	for _, record := range held.GetRecords() {
		switch record.GetKind() {
		case vertebrav1.Kind_KIND_PATIENT:
			words = fmt.Appendf(words, `,"patient":%q`, gjson.GetBytes(record.GetJson(), "id").Str)
		case vertebrav1.Kind_KIND_POINTERS:
			words = fmt.Appendf(words, `,"pointers":%d`, gjson.GetBytes(record.GetJson(), "total").Int())
		case vertebrav1.Kind_KIND_SUMMARY:
			words = fmt.Appendf(words, `,"summary":%d`, len(record.GetJson()))
		}
	}
	return append(words, '}')
}
