package summaries_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"vertebra/api/services/summaries"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

// TestParseUpload violates each requirement in turn.
func TestParseUpload(t *testing.T) {
	type m = map[string]any
	const unknown = "400 value Spine processing finished with errors:\n- 400: Invalid Request\n- 35160: [PSIS-35160] - Invalid input message. " +
		"Mandatory field NHS Number is missing or incorrect"
	composition := func(path string) string { return compositionPath + path }
	for _, c := range []struct {
		path  string
		value any
		want  string
	}{
		{"resourceType", "Patient", "Invalid value - Patient in field 'resourceType'"},
		{"type", "message", "Invalid value - message in field 'Bundle.type'"},
		{"type", nil, "Missing value - 'Bundle.type'"},
		{"type", 7, "Invalid value - 7 in field 'Bundle.type'"},
		{"identifier", nil, "Missing value - 'Bundle.identifier.value'"},
		{"identifier.value", "17", "Invalid value - 17 in field 'Bundle.identifier.value'"},
		{"timestamp", nil, "Missing value - 'Bundle.timestamp'"},
		{"timestamp", "yesterday", "Invalid value - yesterday in field 'Bundle.timestamp'"},
		{"entry", nil, "Composition missing from payload"},
		{composition("resourceType"), "List", "Composition missing from payload"},
		{"entry.0.resource.resourceType", "Composition", "Expecting exactly one Composition in payload"},
		{composition("status"), "preliminary", "Invalid value - preliminary in field 'Composition.status'"},
		{composition("status"), nil, "Missing value - 'Composition.status'"},
		{composition("type"), nil, "Missing value - 'Composition.type.coding.system'"},
		{composition("type.coding.0.system"), "x", "Invalid value - x in field 'Composition.type.coding.system'"},
		{composition("type.coding.0.code"), "196971000000103", "Invalid value - 196971000000103 in field 'Composition.type.coding.code'"},
		{composition("type.coding.0.display"), " General Practice Summary", "Invalid value -  General Practice Summary in field 'Composition.type.coding.display'"},
		{composition("category"), []any{}, "Missing value - 'Composition.category.coding.system'"},
		{composition("category.0.coding.0.code"), "1", "Invalid value - 1 in field 'Composition.category.coding.code'"},
		{composition("category.0.coding.0.display"), "x", "Invalid value - x in field 'Composition.category.coding.display'"},
		{composition("identifier"), nil, "Missing value - 'Composition.identifier.system'"},
		{composition("identifier.system"), "x", "Invalid value - x in field 'Composition.identifier.system'"},
		{composition("identifier.value"), nil, "Missing value - 'Composition.identifier.value'"},
		{composition("identifier.value"), []any{"a"}, `Invalid value - ["a"] in field 'Composition.identifier.value'`},
		{composition("date"), nil, "Missing value - 'Composition.date'"},
		{composition("date"), "2020-13", "Invalid value - 2020-13 in field 'Composition.date'"},
		{composition("meta.lastUpdated"), nil, "Missing value - 'Composition.meta.lastUpdated'"},
		{composition("author"), nil, "Missing value - 'Composition.author'"},
		{composition("author.0.reference"), " ", "Invalid value -   in field 'Composition.author'"},
		{composition("section"), nil, "Missing value - 'Composition.section'"},
		{composition("section"), []any{}, "Missing value - 'Composition.section'"},
		{composition("section.0"), "a", "Missing value - 'Composition.section'"},
		{composition("section.-1"), "a", "Missing value - 'Composition.section'"},
		{"entry.-1", "a", "Missing value - 'Bundle.entry.resource'"},
		{"entry.-1", m{"resource": m{"id": "a"}}, "Missing value - 'Bundle.entry.resource'"},
		{"entry.-1", m{"resource": m{"resourceType": 7}}, "Invalid value - 7 in field 'Bundle.entry.resource'"},
		{composition("subject"), nil, "Missing value - 'Composition.subject'"},
		{composition("subject.reference"), "Patient/P2", "Invalid value - Patient/P2 in field 'Composition.subject'"},
		{composition("relatesTo"), []any{}, "Missing value - 'Composition.relatesTo.code'"},
		{composition("relatesTo"), []m{{"code": "appends"}}, "Invalid value - appends in field 'Composition.relatesTo.code'"},
		{composition("relatesTo"), []m{{"code": "replaces"}}, "Missing value - 'Composition.relatesTo.targetIdentifier.value'"},
		{patientPath + "resourceType", "Person", "Patient missing from payload"},
		{"entry.0.resource.resourceType", "Patient", "Expecting exactly one Patient in payload"},
		{patientPath + "id", nil, "Missing value - 'Patient.id'"},
		{patientPath + "id", "P 1", "Invalid value - P 1 in field 'Patient.id'"},
		{patientPath + "identifier", nil, "Missing Patient.identifier with system '" + numberSystem + "'"},
		{patientPath + "identifier.1", m{"system": numberSystem, "value": bob}, "Expecting exactly one Patient.identifier with system '" + numberSystem + "'"},
		{patientPath + "identifier.0.value", "9990000019", strings.TrimPrefix(unknown, "400 value ")},
		{patientPath + "identifier.0.value", nil, strings.TrimPrefix(unknown, "400 value ")},
	} {
		_, err := summaries.ParseUpload([]byte(with(t, summary(ann, firstID), c.path, c.value)))
		if textOf(err) != "400 value "+c.want {
			t.Errorf("%s = %v: %q, want %q", c.path, c.value, textOf(err), c.want)
		}
	}
	if err := newFakeShard(ann).upload(summary(stranger, firstID)); textOf(err) != unknown {
		t.Errorf("nobody's number: %q", textOf(err))
	}
	if _, err := summaries.ParseUpload([]byte(`{"a":`)); textOf(err) != "400 value Failed to parse JSON encoded FHIR content: unexpected end at byte 5 in 'a'" {
		t.Errorf("half a body: %q", textOf(err))
	}
	if _, err := summaries.ParseUpload(make([]byte, summaries.MaxBundleBytes+1)); textOf(err) !=
		fmt.Sprintf("413 too-long The Bundle is too large: the limit is %d bytes", summaries.MaxBundleBytes) {
		t.Errorf("too large: %q", textOf(err))
	}
}

// TestUploadForms checks valid variations of the fixture.
func TestUploadForms(t *testing.T) {
	type m = map[string]any
	for path, value := range map[string]any{
		compositionPath + "date":              "2020",
		compositionPath + "meta.lastUpdated":  "2017-10-11T09:50+00:00",
		compositionPath + "subject.reference": "http://scr.nhs.uk/Patient/P1",
		compositionPath + "relatesTo":         []m{{"code": "replaces", "targetIdentifier": m{"value": secondID}}},
		patientPath + "identifier.-1":         m{"system": "local", "value": "1"},
		"identifier.system":                   nil,
	} {
		if err := newFakeShard(ann).upload(with(t, summary(ann, firstID), path, value)); err != nil {
			t.Errorf("%s = %v: %s", path, value, textOf(err))
		}
	}
}

// TestIncompleteContent checks the limits of what is accepted although FHIR forbids it.
func TestIncompleteContent(t *testing.T) {
	type m = map[string]any
	const clinical = "entry.-1"
	recommendation := func(fields m) m {
		fields["resourceType"], fields["recommendation"] = "ImmunizationRecommendation", []m{{"description": "Booster"}}
		fields["patient"] = m{"reference": "Patient/P1"}
		return m{"resource": fields}
	}
	for _, c := range []struct {
		path  string
		value any
		fault string
	}{
		{compositionPath + "date", "2020-02-29T14:05+01:00", ""},
		{compositionPath + "date", "2020-02-29T14:05Z", ""},
		{compositionPath + "date", "2020-02-29T14:05", "Composition.date must be"},
		{compositionPath + "date", "2020-02-29T14:05:00", "Composition.date must be"},
		{clinical, m{"resource": m{"resourceType": "Procedure", "status": "completed"}}, ""},
		{clinical, m{"resource": m{"resourceType": "Procedure"}}, "Procedure.status is missing"},
		{clinical, recommendation(m{"date": "2020"}), ""},
		{clinical, recommendation(m{"date": "2020-02-29T14:05Z"}), "ImmunizationRecommendation.date must be"},
	} {
		_, err := summaries.ParseUpload([]byte(with(t, summary(ann, firstID), c.path, c.value)))
		if (err == nil) != (c.fault == "") || err != nil && !strings.Contains(textOf(err), c.fault) {
			t.Errorf("%s = %v: got %q, want %q", c.path, c.value, textOf(err), c.fault)
		}
	}
}

// TestDateTimes checks which forms of meta.lastUpdated are accepted.
func TestDateTimes(t *testing.T) {
	accepts := func(moment string) bool {
		_, err := summaries.ParseUpload([]byte(with(t, summary(ann, firstID), compositionPath+"meta.lastUpdated", moment)))
		return err == nil
	}
	for _, good := range []string{"2020", "2020-02", "2020-02-29", "2020-02-29T23:59", "2020-02-29T23:59Z", "2020-02-29T23:59:60Z",
		"2020-02-29T23:59:59.123+14:00", "2020-02-29T23:59-01:00", "2012-03-15T06:51:38Z"} {
		if !accepts(good) {
			t.Errorf("%q is refused", good)
		}
	}
	for _, bad := range []string{"20", "2020-2", "2021-02-29", "2020T10:00", "2020-02T10:00", "2020-02-29T", "2020-02-29T24:00", "2020-02-29T10",
		"2020-02-29T10:60", "2020-02-29T10:00:61", "2020-02-29T10:00:00.", "2020-02-29T10:00.5", "2020-02-29T10:00+1:00", "2020-02-29T10:00ZZ",
		"2020-02-29T10:00+01:00Z", "2020-02-29T10:00Z+01:00", "2020-02-29T+0:00", "2020-02-29 10:00", "2020-02-29T10:00+15:00"} {
		if accepts(bad) {
			t.Errorf("%q is accepted", bad)
		}
	}
}

// Validation errors are always reported, but a duplicate only if the patient has given permission.
func TestValidationComesBeforeConsent(t *testing.T) {
	c := newFakeShard(ann)
	c.must(t, c.upload(summary(ann, firstID)))
	c.must(t, c.permit(ann, "No"))
	wrong := with(t, summary(ann, firstID), compositionPath+"status", "draft")
	if got := textOf(c.upload(wrong)); !strings.HasPrefix(got, "400 value") {
		t.Error("a wrong message:", got)
	}
	for _, id := range []string{firstID, secondID} {
		if got := textOf(c.upload(summary(ann, id))); got != refusal {
			t.Error("an upload against consent:", got)
		}
	}
	if got := c.find(t, ann); got != refusal {
		t.Error("find:", got)
	}
	if got := c.get(t, ann, firstID); got != refusal {
		t.Error("get:", got)
	}
	if got := c.get(t, ann, secondID); got != refusal {
		t.Error("get of what there is not:", got)
	}
	c.must(t, c.permit(ann, "Ask"))
	if got := c.get(t, ann, firstID); at(got, "total") != "4" {
		t.Error("the old summary is not back:", got)
	}
}

// An identifier can be used once per patient, ignoring case.
func TestDuplicateEvent(t *testing.T) {
	c := newFakeShard(ann, bob)
	c.must(t, c.upload(summary(ann, firstID)))
	want := "400 value [PSIS-30134] - Duplicate event with eventId " + strings.ToUpper(firstID) + " and nhsNumber " + ann + "."
	again := func(when string) {
		for _, id := range []string{firstID, strings.ToLower(firstID)} {
			if got := textOf(c.upload(summary(ann, id))); got != want {
				t.Errorf("%s: %q", when, got)
			}
		}
	}
	again("at once")
	c.must(t, c.upload(summary(ann, secondID)))
	again("once it was replaced")
	c.must(t, c.upload(summary(bob, firstID)))
}

// Replaced summaries stay in the history, in order of arrival.
func TestReplacementChain(t *testing.T) {
	c := newFakeShard(ann)
	ids := []string{strings.ToUpper(firstID), secondID, "00000000-0000-0000-0000-00000000000A"}
	for _, id := range ids {
		c.must(t, c.upload(summary(ann, id)))
	}
	key := record.Key{Subject: ann, Table: record.Summaries}
	var kept []string
	for _, rec := range c.versions(key) {
		kept = append(kept, at(string(rec.Body), "identifier.value"))
	}
	if !slices.Equal(kept, ids) {
		t.Error(kept)
	}
	if got := c.Records[key].Version; got != 3 {
		t.Error("version", got)
	}
}

// Of two transactions on the same snapshot, the second must fail its preconditions.
func TestConcurrentWritesConflict(t *testing.T) {
	decide := func(c *fakeShard, what string) written {
		if what == "No" {
			p, err := summaries.ParsePermission([]byte(permission(ann, what)))
			c.must(t, err)
			d, err := c.setPermission(p, record.RequestID{})
			c.must(t, err)
			return d
		}
		u, err := summaries.ParseUpload([]byte(summary(ann, what)))
		c.must(t, err)
		d, err := c.store(u, record.RequestID{})
		c.must(t, err)
		return d
	}
	for _, pair := range [][2]string{{firstID, firstID}, {firstID, secondID}, {firstID, "No"}, {"No", firstID}, {"No", "No"}} {
		c := newFakeShard(ann)
		a, b := decide(c, pair[0]), decide(c, pair[1])
		if c.apply(a.Mutation) != nil || !errors.Is(c.apply(b.Mutation), recordtest.ErrCondition) {
			t.Errorf("%v: both or neither were applied", pair)
		}
	}
	c := newFakeShard(ann)
	d := decide(c, firstID)
	delete(c.Records, record.Key{Subject: ann, Table: record.Demographics})
	if !errors.Is(c.apply(d.Mutation), recordtest.ErrCondition) {
		t.Error("a summary was written of a person who is gone")
	}
}

// Every write and its retry get 201 without a body.
func TestWriteResponses(t *testing.T) {
	c := newFakeShard(ann)
	u, err := summaries.ParseUpload([]byte(summary(ann, firstID)))
	c.must(t, err)
	p, err := summaries.ParsePermission([]byte(permission(ann, "Yes")))
	c.must(t, err)
	a, err := summaries.ParseAlert([]byte(alert(ann)), "")
	c.must(t, err)
	request := record.RequestID{7}
	stored, err := c.store(u, request)
	c.must(t, err)
	set, err := c.setPermission(p, request)
	c.must(t, err)
	for _, d := range []written{stored, set, raise(t, a, request)} {
		again, err := summaries.Replay(c, d.Mutation.Outcome)
		c.must(t, err)
		if d.Answer.Status != 201 || len(d.Answer.Body) > 0 || again.Status != 201 || len(again.Body) > 0 {
			t.Error(d.Answer, again)
		}
		if d.Mutation.Request != request || d.Mutation.Subject != ann || d.Mutation.Outcome.Subject != ann || d.Mutation.IsZero() {
			t.Error("the outcome is not remembered as it should be")
		}
		command := record.Command{Kind: record.KindMutation, Mutation: d.Mutation}
		if _, err := command.AppendBinary(nil); err != nil {
			t.Error(err)
		}
	}
	if u.Subject() != ann || p.Subject() != ann || a.Subject() != ann {
		t.Error("the subject is another's")
	}
}

// A load is idempotent, needs neither permission nor a patient, and preserves the permission.
func TestLoad(t *testing.T) {
	c := newFakeShard()
	u, err := summaries.ParseUpload([]byte(summary(ann, firstID)))
	c.must(t, err)
	d, err := c.load(u)
	c.must(t, c.make(d, err))
	if d.Answer.Status != 201 {
		t.Error(d.Answer)
	}
	again, err := c.load(u)
	if err != nil || again.Answer.Status != 200 || !again.Mutation.IsZero() {
		t.Error(again, err)
	}
	c = newFakeShard(ann)
	c.must(t, c.permit(ann, "No"))
	d, err = c.load(u)
	c.must(t, c.make(d, err))
	if got := c.find(t, ann); got != refusal {
		t.Error("a load took the refusal away:", got)
	}
	c.must(t, c.permit(ann, "Yes"))
	if got := c.find(t, ann); at(got, "entry.0.resource.securityLabel.0.coding.0.code") != "Yes" {
		t.Error(got)
	}
}

// A summary that is resent hours later must not displace its successors.
func TestASummaryThatComesLate(t *testing.T) {
	const newestID, constantID = "00000000-0000-4000-8000-00000000000A", "00000000-0000-4000-8000-0000000000cc"
	type m = map[string]any
	made := func(hour, id, composition, old string) string {
		s := with(t, with(t, summary(ann, id), "timestamp", "2026-12-23T"+hour+":00:00Z"), compositionPath+"identifier.value", composition)
		return with(t, s, compositionPath+"relatesTo", []m{{"code": "replaces", "targetIdentifier": m{"value": old}}})
	}
	for name, of := range map[string][3]string{ // the identifiers used in relatesTo
		"by Bundle":               {firstID, secondID, newestID},
		"by Composition":          {"00000000-0000-4000-8000-0000000000c1", "00000000-0000-4000-8000-0000000000c2", "00000000-0000-4000-8000-0000000000c3"},
		"all Compositions as one": {constantID, constantID, constantID},
	} {
		c := newFakeShard(ann)
		c.must(t, c.upload(made("10", secondID, of[1], of[0])))
		c.must(t, c.upload(made("11", newestID, of[2], of[1])))
		first := made("09", firstID, of[0], constantID)
		c.must(t, c.upload(first))
		if got := c.get(t, ann, newestID); at(got, "total") != "4" {
			t.Errorf("%s: the newest is not shown any more: %s", name, got)
		}
		if got := c.get(t, ann, firstID); at(got, "total") != "0" {
			t.Errorf("%s: one that was replaced is shown: %s", name, got)
		}
		if got := textOf(c.upload(first)); !strings.Contains(got, "PSIS-30134") {
			t.Errorf("%s: the same event again: %q", name, got)
		}
	}
}

// A summary cannot be replaced by an older one, even if the older one's clock was fast.
func TestAWrongReferenceHidesNoSummary(t *testing.T) {
	type m = map[string]any
	for _, clock := range []string{"2020-12-14T13:23:09Z", "2999-01-01T00:00:00Z"} {
		c := newFakeShard(ann)
		wrong := with(t, summary(ann, firstID), compositionPath+"relatesTo", []m{{"code": "replaces", "targetIdentifier": m{"value": secondID}}})
		c.must(t, c.upload(with(t, wrong, "timestamp", clock)))
		c.must(t, c.upload(with(t, summary(ann, secondID), "timestamp", "2026-12-23T12:30:00Z")))
		if got := c.get(t, ann, secondID); at(got, "total") != "4" {
			t.Errorf("%s: the newest is not shown: %s", clock, got)
		}
	}
}
