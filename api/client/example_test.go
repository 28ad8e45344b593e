package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path"
	"strings"

	"vertebra/api/client"
)

// cannedResponses is a test double. It holds the body to return for the last segment of a request's path.
type cannedResponses map[string]string

func (c cannedResponses) RoundTrip(req *http.Request) (*http.Response, error) {
	body, ok := c[path.Base(req.URL.Path)]
	if !ok {
		return &http.Response{StatusCode: http.StatusNotFound, Body: http.NoBody}, nil
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(body))}, nil
}

// connectTo returns a client that needs no cluster.
func connectTo(responses cannedResponses) *client.Client {
	return must(client.New(context.Background(), client.Config{
		Endpoints: []string{"https://vertebra.example"}, DisableDiscovery: true,
		WrapTransport: func(http.RoundTripper) http.RoundTripper { return responses },
	}))
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

const megan = `{"resourceType": "Patient", "birthDate": "1987-10-21",
	"identifier": [{"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}],
	"name": [{"use": "usual", "given": ["Megan"], "family": "Kenworth"}],
	"address": [{"use": "home", "line": ["10 Heathfield"], "postalCode": "BD17 0EF"}],
	"generalPractitioner": [{"identifier": {"value": "A83008"}}]}`

func Example() {
	ctx, c := context.Background(), connectTo(cannedResponses{"9993997404": megan})
	defer c.Close()
	for _, nhsNumber := range []string{"9993997404", "9000000009"} {
		resp, err := c.ReadPatient(ctx, nhsNumber)
		if errors.Is(err, client.ErrNotFound) {
			fmt.Println("no such patient")
			continue
		}
		patient := must(client.ParsePatient(must(resp, err).Body))
		fmt.Println(patient.Name, patient.BirthDate, patient.Address.Postcode, patient.Practice)
	}
	// Output:
	// Megan Kenworth 1987-10-21 BD17 0EF A83008
	// no such patient
}

func ExampleClient_SearchPatientEntries() {
	c := connectTo(cannedResponses{"Patient": `{"resourceType": "Bundle", "total": 1,
		"entry": [{"search": {"score": 0.93}, "resource": ` + megan + `}]}`})
	defer c.Close()
	query := url.Values{
		"family": {"Kenwurth"}, "given": {"Megan"}, "birthdate": {"eq1987-10-21"}, "_fuzzy-match": {"true"},
	}
	for entry, err := range c.SearchPatientEntries(context.Background(), query) {
		if must(entry, err).Mode == client.ModeMatch {
			fmt.Println(must(client.ParsePatient(entry.Resource)).NHSNumber, entry.Score, entry.Total)
		}
	}
	// Output: 9993997404 0.93 1
}

func ExampleClient_SearchPointers() {
	c := connectTo(cannedResponses{"DocumentReference": `{"resourceType": "Bundle", "entry": [{"resource": {
		"resourceType": "DocumentReference", "type": {"coding": [{"code": "736253002"}]},
		"custodian": {"identifier": {"value": "A83008"}},
		"content": [{"attachment": {"url": "https://records.example/crisis-plan.pdf"}}]}}]}`})
	defer c.Close()
	for resource, err := range c.SearchPointers(context.Background(), "9993997404", nil) {
		pointer := must(client.ParsePointer(must(resource, err)))
		fmt.Println(pointer.Type.Code, pointer.Custodian, pointer.Attachments[0].URL)
	}
	// Output: 736253002 A83008 https://records.example/crisis-plan.pdf
}

func ExampleClient_ReadSummaryStatus() {
	c := connectTo(cannedResponses{"DocumentReference": `{"resourceType": "Bundle", "entry": [{"resource": {
		"resourceType": "DocumentReference", "securityLabel": [{"coding": [{"code": "Ask"}]}]}}]}`})
	defer c.Close()
	status := must(c.ReadSummaryStatus(context.Background(), "9993997404"))
	fmt.Println(status.State, status.AskFirst)
	// Output: available true
}

func ExampleClient_TrackPrescriptions() {
	c := connectTo(cannedResponses{"Task": `{"resourceType": "Bundle", "entry": [{"resource": {
		"resourceType": "Task", "groupIdentifier": {"value": "24F5DA-A83008-7EFE6Z"},
		"businessStatus": {"coding": [{"code": "0006"}]},
		"input": [{"valueReference": {"display": "Amoxicillin 250mg capsules"}}]}}]}`})
	defer c.Close()
	for task, err := range c.TrackPrescriptions(context.Background(), url.Values{"patient:identifier": {"9993997404"}}) {
		p := must(client.ParsePrescription(must(task, err)))
		fmt.Println(p.ID, p.Items[0].Medicine.Display, p.Status == client.PrescriptionDispensed)
	}
	// Output: 24F5DA-A83008-7EFE6Z Amoxicillin 250mg capsules true
}

func ExampleDispenser_ReleaseNominated() {
	c := connectTo(cannedResponses{"$release": `{"resourceType": "OperationOutcome",
		"issue": [{"details": {"coding": [{"code": "NO_MORE_PRESCRIPTIONS"}]}}]}`})
	defer c.Close()
	pharmacy := client.Dispenser{ODSCode: "VNE51", Name: "The Simple Pharmacy"}
	resp := must(c.ReleasePrescriptions(context.Background(), must(pharmacy.ReleaseNominated())))
	release := must(client.ParseRelease(resp.Body))
	fmt.Println(len(release.Passed), "to dispense,", len(release.Failed), "with an invalid signature")
	// Output: 0 to dispense, 0 with an invalid signature
}

func ExampleParseEvent() {
	event := must(client.ParseEvent([]byte(`{"specversion": "1.0", "id": "1", "source": "uk.nhs.example",
		"type": "pds-change-of-gp-2", "time": "2025-03-04T10:00:00Z", "subject": "9993997404"}`)))
	fmt.Println(event.Type, event.Subject, event.Time.Year())
	// Output: pds-change-of-gp-2 9993997404 2025
}

// requestPrinter prints the method and status of each request. It omits the URL, which can contain an NHS number.
type requestPrinter struct{ next http.RoundTripper }

func (p requestPrinter) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := p.next.RoundTrip(req)
	if err == nil {
		fmt.Println(req.Method, resp.StatusCode)
	}
	return resp, err
}

func ExampleConfig_wrapTransport() {
	c := must(client.New(context.Background(), client.Config{
		Endpoints: []string{"https://vertebra.example"}, DisableDiscovery: true,
		WrapTransport: func(http.RoundTripper) http.RoundTripper {
			return requestPrinter{cannedResponses{"9993997404": megan}} // with a cluster, wrap the argument
		},
	}))
	defer c.Close()
	must(c.ReadPatient(context.Background(), "9993997404"))
	// Output: GET 200
}
