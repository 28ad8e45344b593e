package summaries_test

import (
	"errors"
	"strings"
	"testing"

	"vertebra/api/fhir"
	"vertebra/api/services/summaries"
)

func TestParseFind(t *testing.T) {
	const good = numberSystem + "|" + ann
	for _, c := range []struct {
		parameters map[string][]string
		want       string
	}{
		{map[string][]string{"patient": {good}}, ""},
		{map[string][]string{"patient": {good}, "type": {"http://snomed.info/sct|196981000000101"}, "_sort": {"date"}, "_count": {"1"}}, ""},
		{map[string][]string{"patient": {good}, "_format": {"json"}}, ""},
		{nil, "400 value Invalid value -  in field 'patient'"},
		{map[string][]string{"patient": {"1234"}}, "400 value Invalid value - 1234 in field 'patient'"},
		{map[string][]string{"patient": {ann}}, "400 value Invalid value - 9990000018 in field 'patient'"},
		{map[string][]string{"patient": {numberSystem + "|9990000019"}}, "400 value Invalid value - " + numberSystem + "|9990000019 in field 'patient'"},
		{map[string][]string{"patient": {good, good}}, "400 value Invalid value - " + good + "," + good + " in field 'patient'"},
		{map[string][]string{"patient": {good}, "type": {"http://snomed.info/sct|1"}}, "400 value Invalid value - http://snomed.info/sct|1 in field 'type'"},
		{map[string][]string{"patient": {good}, "_sort": {"xyz"}}, "400 value Invalid value - xyz in field '_sort'"},
		{map[string][]string{"patient": {good}, "_sort": {""}}, "400 value Invalid value -  in field '_sort'"},
		{map[string][]string{"patient": {good}, "_count": {"2"}}, "400 value Invalid value - 2 in field '_count'"},
		{map[string][]string{"patient": {"x"}, "_count": {"2"}}, "400 value Invalid value - x in field 'patient'"},
	} {
		if _, err := summaries.ParseFind(c.parameters); textOf(err) != c.want {
			t.Errorf("%v: %q", c.parameters, textOf(err))
		}
	}
}

// The total counts the DocumentReference but not the Patient.
func TestFind(t *testing.T) {
	c := newFakeShard(ann)
	const none = `{"resourceType":"Bundle","id":"` + answerID + `","type":"searchset","total":0}`
	if got := c.find(t, ann); got != none {
		t.Errorf("nothing held: %s", got)
	}
	if got := c.find(t, stranger); got != none {
		t.Errorf("nobody's number: %s", got)
	}
	c.must(t, c.upload(summary(ann, firstID)))
	c.opened = 0
	got, id := c.find(t, ann), strings.ToUpper(firstID)
	for path, want := range map[string]string{
		"total": "1", "type": "searchset", "id": answerID, "entry.#": "2",
		"entry.0.resource.resourceType":                    "DocumentReference",
		"entry.0.resource.masterIdentifier.system":         "https://fhir.nhs.uk/Id/nhsSCRUUID",
		"entry.0.resource.masterIdentifier.value":          id,
		"entry.0.resource.status":                          "current",
		"entry.0.resource.type.coding.0.code":              "196981000000101",
		"entry.0.resource.type.coding.0.display":           " General Practice Summary",
		"entry.0.resource.subject.reference":               "Patient/P1",
		"entry.0.resource.securityLabel.0.coding.0.system": permissionSystem,
		"entry.0.resource.securityLabel.0.coding.0.code":   "Ask",
		"entry.0.resource.context.event.0.coding.0.code":   "196981000000101",
		"entry.0.search.mode":                              "match",
		"entry.1.resource.resourceType":                    "Patient",
		"entry.1.resource.id":                              "P1",
		"entry.1.resource.identifier.0.value":              ann,
		"entry.1.search":                                   "",
		"entry.0.resource.content.0.attachment.url": "https://api.service.nhs.uk/summary-care-record/FHIR/R4/Bundle?composition.identifier=" + id +
			"&composition.subject:Patient.identifier=" + numberSystem + "|" + ann,
	} {
		if at(got, path) != want {
			t.Errorf("%s: %q, want %q", path, at(got, path), want)
		}
	}
	if !strings.Contains(got, `=`+numberSystem+`|`+ann+`"`) {
		t.Error("the address of the summary is escaped:", got)
	}
	if c.opened > 0 {
		t.Error("a find reads the summary itself")
	}
}

func TestParseGet(t *testing.T) {
	const id, subject = "composition.identifier", "composition.subject:Patient.identifier"
	for _, c := range []struct {
		parameters map[string][]string
		want       string
	}{
		{map[string][]string{id: {firstID}, subject: {numberSystem + "|" + ann}}, ""},
		{map[string][]string{id: {"unheard of"}, subject: {numberSystem + "|" + ann}}, ""},
		{map[string][]string{id: {firstID, secondID}, subject: {numberSystem + "|" + ann}}, "400 value Invalid value - " + firstID + "," + secondID + " in field '" + id + "'"},
		{map[string][]string{subject: {numberSystem + "|" + ann}}, "400 value Missing value - '" + id + "'"},
		{map[string][]string{id: {""}, subject: {numberSystem + "|" + ann}}, "400 value Missing value - '" + id + "'"},
		{map[string][]string{id: {firstID}}, "400 value Missing value - '" + subject + "'"},
		{map[string][]string{id: {firstID}, subject: {ann}}, "400 value Invalid value - " + ann + " in field '" + subject + "'"},
	} {
		if _, err := summaries.ParseGet(c.parameters); textOf(err) != c.want {
			t.Errorf("%v: %q", c.parameters, textOf(err))
		}
	}
}

// Only the patient's current identifier matches, ignoring case.
func TestGet(t *testing.T) {
	c := newFakeShard(ann, bob)
	c.must(t, c.upload(summary(ann, firstID)))
	c.must(t, c.upload(summary(bob, "00000000-0000-0000-0000-000000000001")))
	got := c.get(t, ann, firstID)
	for path, want := range map[string]string{
		"type": "searchset", "total": "4", "entry.#": "4", "id": "B1", "timestamp": "2020-12-14T13:23:10+00:00",
		"identifier.value":                    strings.ToUpper(firstID),
		"entry.0.resource.resourceType":       "Composition",
		"entry.0.resource.identifier.value":   "2399D29D-B61E-4BA5-B682-4DD6B80469B8",
		"entry.1.resource.resourceType":       "Organization",
		"entry.2.resource.onsetDateTime":      "1998",
		"entry.2.resource.recordedDate":       "2003-02",
		"entry.3.resource.resourceType":       "Patient",
		"entry.3.resource.identifier.0.value": ann,
		"entry.3.fullUrl":                     "http://scr.nhs.uk/Patient/P1",
	} {
		if at(got, path) != want {
			t.Errorf("%s: %q, want %q", path, at(got, path), want)
		}
	}
	const none = `{"resourceType":"Bundle","id":"` + answerID + `","type":"searchset","total":0}`
	for _, other := range []struct{ what, number, id string }{
		{"another's id", bob, firstID}, {"an unknown id", ann, secondID}, {"no id at all", ann, "x"}, {"nobody", stranger, firstID},
	} {
		if got := c.get(t, other.number, other.id); got != none {
			t.Errorf("%s: %s", other.what, got)
		}
	}
	c.must(t, c.upload(summary(ann, secondID)))
	if got := c.get(t, ann, firstID); got != none {
		t.Errorf("a replaced summary: %s", got)
	}
	if got := c.get(t, ann, strings.ToLower(secondID)); at(got, "identifier.value") != secondID {
		t.Errorf("the replacement: %s", got)
	}
}

// The locator returns the same summary as GET, and a denial as an OperationOutcome.
func TestLocatorResponse(t *testing.T) {
	c := newFakeShard(ann)
	held := func() string {
		found, err := summaries.ReadLatest(c, ann)
		c.must(t, err)
		resp, err := summaries.LocatorResponse(c, found, ann)
		return answered(t, resp, err)
	}
	if got := held(); got != `{"resourceType":"Bundle","type":"searchset","total":0}` {
		t.Error("nothing held:", got)
	}
	c.must(t, c.upload(summary(ann, firstID)))
	if got := held(); got != c.get(t, ann, firstID) {
		t.Error("a summary:", got)
	}
	c.must(t, c.permit(ann, "No"))
	var refused *fhir.Issue
	if _, err := summaries.ReadLatest(c, ann); !errors.As(err, &refused) {
		t.Fatal("a refusal:", err)
	}
	if a := summaries.DeniedResponse(refused); a.Status != 403 || at(string(a.Body), "issue.0.details.text") != strings.TrimPrefix(refusal, "403 forbidden ") {
		t.Error("a refusal:", a)
	}
}
