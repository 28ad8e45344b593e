package client

import (
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"
)

const formerlyJones = `{"resourceType": "Patient", "meta": {"versionId": "3", "security": [{"code": "R"}]},
	"identifier": [{"system": "local", "value": "1"},
		{"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}],
	"name": [{"use": "nickname", "given": ["Meg"]}, {"use": "usual", "family": "Jones", "period": {"end": "1999"}},
		{"use": "usual", "prefix": ["Dr"], "given": ["Megan", "Ann"], "family": "Kenworth"}],
	"gender": "female", "birthDate": "1987-10", "deceasedDateTime": "1999-12-31",
	"address": [{"use": "temp", "postalCode": "A"}, {"use": "home", "postalCode": "B", "period": {"end": "1999-12-31"}},
		{"use": "home", "line": ["", "9 Dock Street", "Leeds"], "postalCode": "LS10 1NA", "period": {"end": "2000-01"}}],
	"generalPractitioner": [{"identifier": {"value": "A83008"}}]}`

func TestPatientViewShowsWhatIsCurrent(t *testing.T) {
	simulate(t, func(t *testing.T, _ *fakeCluster) { // on 1 January 2000
		usual := Name{"usual", []string{"Dr"}, []string{"Megan", "Ann"}, "Kenworth"}
		want := Patient{
			NHSNumber: nhsNumber, Version: "3", Name: usual, Gender: "female", BirthDate: "1987-10", Deceased: true,
			Names:    []Name{{Use: "nickname", Given: []string{"Meg"}}, {Use: "usual", Family: "Jones"}, usual},
			Address:  Address{[]string{"9 Dock Street", "Leeds"}, "LS10 1NA"},
			Practice: "A83008", Restricted: true, Raw: []byte(formerlyJones),
		}
		if got, err := ParsePatient([]byte(formerlyJones)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v", got, err)
		}
	})
}

// releasedOrder has an item with a contained medicine, and a cancelled one.
const releasedOrder = `{"resourceType": "Bundle", "entry": [
	{"fullUrl": "urn:p", "resource": {"resourceType": "Patient",
		"identifier": [{"system": "https://fhir.nhs.uk/Id/nhs-number", "value": "9993997404"}]}},
	{"fullUrl": "urn:a", "resource": {"resourceType": "MedicationRequest", "subject": {"reference": "urn:p"},
		"identifier": [{"system": "https://fhir.nhs.uk/Id/prescription-order-item-number", "value": "a"}],
		"contained": [{"id": "m", "code": {"coding": [{"code": "1"}], "text": "Aspirin"}}],
		"medicationReference": {"reference": "#m"}, "basedOn": [{"display": "second issue"}],
		"dispenseRequest": {"quantity": {"value": 2.50, "unit": "ml"}}}},
	{"resource": {"resourceType": "MedicationRequest", "subject": {"reference": "urn:p"},
		"identifier": [{"system": "https://fhir.nhs.uk/Id/prescription-order-item-number", "value": "b"}],
		"contained": [{"id": "r", "identifier": [{"value": "role"}]}], "requester": {"reference": "#r"},
		"extension": [{"url": "https://fhir.nhs.uk/StructureDefinition/Extension-EPS-DispensingInformation",
			"extension": [{"url": "dispenseStatus", "valueCoding": {"code": "0005"}}]}]}}]}`

const release = `{"resourceType": "Parameters", "id": "release", "parameter": [
	{"name": "passedPrescriptions", "resource": {"entry": [{"resource": ` + releasedOrder + `}]}},
	{"name": "failedPrescriptions", "resource": {"entry": [{"resource": {"resourceType": "OperationOutcome"}},
		{"resource": ` + releasedOrder + `}]}}]}`

var testDispenser = Dispenser{
	ODSCode: "VNE51", Name: "Pharmacy", Phone: "1", UserID: "2", RoleID: "3", ReimbursementAuthority: "T1450",
}

func TestNotificationReportsEveryItem(t *testing.T) {
	r, err := ParseRelease([]byte(release))
	if err != nil || len(r.Passed) != 1 || len(r.Failed) != 1 {
		t.Fatalf("got %+v, %v", r, err)
	}
	p, now := r.Passed[0], time.Now()
	if a := p.Items[0]; p.NHSNumber != nhsNumber || a.Medicine.Display != "Aspirin" || a.Quantity.Value != 2.5 {
		t.Errorf("got %+v", p)
	}
	for item, want := range map[ItemStatus]PrescriptionStatus{
		ItemDispensed: PrescriptionDispensed, ItemPartlyDispensed: PrescriptionActive, ItemOwing: PrescriptionActive,
		ItemNotDispensed: PrescriptionNotDispensed,
	} {
		message, err := testDispenser.Notification(p, now, Supply{ItemID: "A", Status: item})
		lines := gjson.GetBytes(message, `entry.#(resource.resourceType=="MedicationDispense")#.resource`)
		got := fmt.Sprint(stringsOf(lines.Get("#.type.coding.0.code")), " ", lines.Get("0.extension.0.valueCoding.code"),
			" ", lines.Get("0.contained.1.basedOn.0.display"))
		if err != nil || got != fmt.Sprintf("[%s 0005] %s second issue", item, want) {
			t.Errorf("%s: got %s, %v", item, got, err)
		}
	}
	supply := Supply{ItemID: "a", Status: ItemDispensed}
	errorOf := func(_ []byte, err error) error { return err }
	for name, err := range map[string]error{
		"no supply":      errorOf(testDispenser.Notification(p, now)),
		"unknown item":   errorOf(testDispenser.Notification(p, now, supply, Supply{ItemID: "c", Status: ItemOwing})),
		"no status":      errorOf(testDispenser.Notification(p, now, Supply{ItemID: "a"})),
		"no time":        errorOf(testDispenser.Notification(p, time.Time{}, supply)),
		"failed release": errorOf(testDispenser.Notification(r.Failed[0], now, supply)),
		"no dispenser":   errorOf(Dispenser{}.Notification(p, now, supply)),
		"no pharmacy":    errorOf(Dispenser{}.ReleaseNominated()),
		"half a user":    errorOf(Dispenser{ODSCode: "VNE51", Name: "Pharmacy", UserID: "2"}.ReleaseNominated()),
		"no ID":          errorOf(testDispenser.ReleaseByID("")),
	} {
		if !errors.Is(err, ErrInvalid) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

var signals = []string{
	`{"specversion": "1.0", "id": "1", "source": "s", "type": "t", "time": "2025-03-04T10:00:00Z",
		"subject": "9993997404", "dataref": "https://a/b"}`,
	`{"id": "1", "source": {}, "type": "t", "time": "2025-03-04T10:00:00Z", "subject": {"nhsNumber": "9993997404"},
		"data": {"fullUrl": "https://a/b"}}`,
}

func TestSignalsOfBothVersionsAreParsed(t *testing.T) {
	for _, signal := range signals {
		want := Event{"1", "t", nhsNumber, time.Date(2025, 3, 4, 10, 0, 0, 0, time.UTC), "https://a/b", "", []byte(signal)}
		if got, err := ParseEvent([]byte(signal)); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v", got, err)
		}
	}
}

// parseAll returns the errors of the views that reject data.
func parseAll(data []byte) (errs []error) {
	note := func(_ any, err error) {
		if err != nil {
			errs = append(errs, err)
		}
	}
	note(ParsePatient(data))
	note(ParsePointer(data))
	note(ParsePrescription(data))
	note(ParseRelease(data))
	note(ParseEvent(data))
	return errs
}

func TestViewsRejectOtherData(t *testing.T) {
	for _, data := range []string{
		"", "null", "<Bundle/>", "<" + nhsNumber, formerlyJones[:300], signals[0][:90], `{"type": "t"}`,
		`{"resourceType": "Bundle", "type": "message"}`, `{"resourceType": "OperationOutcome"}`,
	} {
		if errs := parseAll([]byte(data)); len(errs) != 5 || strings.Contains(fmt.Sprint(errs), nhsNumber) {
			t.Errorf("%q: got %v", data, errs)
		}
	}
}

func FuzzViews(f *testing.F) {
	for _, seed := range append([]string{formerlyJones, release, preparedDigest("RS256", testSignedInfo, time.Now()),
		`<Bundle><entry><resource><MessageHeader><event><code value="t"/></event>
		</MessageHeader></resource></entry></Bundle>`,
	}, signals...) {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		_, eventErr := ParseEvent(data)
		if errs := parseAll(data); eventErr != nil && len(errs) < 4 {
			t.Error("the data is two kinds of resource")
		}
		if signedInfo, _, err := parseDigest(data); err == nil && !strings.HasPrefix(string(signedInfo), "<SignedInfo") {
			t.Errorf("would sign %q", signedInfo)
		}
	})
}

func TestSummaryStatusIsNotInferredFromOtherErrors(t *testing.T) {
	simulate(t, func(t *testing.T, f *fakeCluster) {
		f.handle = respondWith("", http.StatusForbidden)
		if status, err := f.connect().ReadSummaryStatus(t.Context(), nhsNumber); !errors.Is(err, ErrForbidden) {
			t.Errorf("got %+v, %v", status, err)
		}
	})
}
