package summaries_test

import (
	"testing"

	"vertebra/api/services/summaries"
	"vertebra/storage/record"
)

// alert is an AuditEvent as a viewer sends it.
func alert(number string) string {
	agent := func(system, value, more string) string {
		return `{"who":{"identifier":{"system":"` + system + `","value":"` + value + `"}},` + more + `"requestor":false}`
	}
	return `{"resourceType":"AuditEvent","id":"example","extension":[{"url":"https://fhir.nhs.uk/StructureDefinition/Extension-SCR-NotificationMessage",` +
		`"valueString":"Alert: Permission to view override"}],"type":{"system":"https://fhir.nhs.uk/CodeSystem/SCR-AlertType","code":"1","display":"x"},` +
		`"subtype":[{"system":"https://fhir.nhs.uk/CodeSystem/SCR-AlertReason","code":"1","display":"Access made in the public interest"}],` +
		`"recorded":"2020-11-13T00:00:00+00:00","agent":[` + agent(numberSystem, number, "") + `,` +
		agent("https://fhir.nhs.uk/Id/ods-organization-code", "T10101", "") + `,` +
		agent("https://fhir.nhs.uk/Id/sds-user-id", "U1", `"role":[{"text":"General Practitioner"}],`) + `],` +
		`"source":{"observer":{"identifier":{"system":"https://fhir.nhs.uk/Id/nhsSpineASID","value":"200000001162"}}},` +
		`"entity":[{"what":{"identifier":{"value":"1C03CF4F-D404-4D76-B192-4F81727059F6"}}}]}`
}

// TestParseAlert violates each requirement in turn.
func TestParseAlert(t *testing.T) {
	type m = map[string]any
	const ods, sds = "https://fhir.nhs.uk/Id/ods-organization-code", "https://fhir.nhs.uk/Id/sds-user-id"
	const message = "'extension' with 'url' 'https://fhir.nhs.uk/StructureDefinition/Extension-SCR-NotificationMessage'"
	entry := func(system string) string { return "'agent' entry with 'who.identifier.system' '" + system + "'" }
	copyOf := func(system string) m { return m{"who": m{"identifier": m{"system": system, "value": "1"}}} }
	for _, c := range []struct {
		path  string
		value any
		want  string
	}{
		{"resourceType", nil, "Missing value - 'resourceType'"},
		{"extension", nil, "Missing " + message},
		{"extension.0.url", "x", "Missing " + message},
		{"extension.-1", m{"url": "https://fhir.nhs.uk/StructureDefinition/Extension-SCR-NotificationMessage"}, "Expecting exactly one " + message},
		{"extension.0.valueString", nil, "Missing value - 'extension.valueString'"},
		{"id", nil, "Missing value - 'id'"},
		{"recorded", nil, "Missing value - 'recorded'"},
		{"recorded", "x", "Invalid value - x in field 'recorded'"},
		{"type", nil, "Missing value - 'type.system'"},
		{"type.system", "x", "Invalid value - x in field 'type.system'"},
		{"type.code", "-34", "Invalid value - -34 in field 'type.code'"},
		{"subtype", nil, "Expecting exactly one 'subtype'"},
		{"subtype.-1", m{}, "Expecting exactly one 'subtype'"},
		{"subtype.0.system", "x", "Invalid value - x in field 'subtype.system'"},
		{"subtype.0.code", "7", "Invalid value - 7 in field 'subtype.code'"},
		{"subtype.0.code", "11", "Invalid value - 11 in field 'subtype.code'"},
		{"subtype.0.display", nil, "Missing value - 'subtype.display'"},
		{"subtype.0.code", "5", "Invalid combination of alert type '1' and alert subtype '5'."},
		{"entity", nil, "Expecting exactly one 'entity'"},
		{"entity.-1", m{}, "Expecting exactly one 'entity'"},
		{"entity.0.what", nil, "Missing value - 'entity.what.identifier.value'"},
		{"agent.0", nil, "Missing " + entry(numberSystem) + " and non-empty 'value'"},
		{"agent.0.who.identifier.value", "", "Missing " + entry(numberSystem) + " and non-empty 'value'"},
		{"agent.1", nil, "Missing " + entry(ods) + " and non-empty 'value'"},
		{"agent.2", nil, "Missing " + entry(sds) + " and non-empty 'value'"},
		{"agent.-1", copyOf(numberSystem), "Expecting exactly one " + entry(numberSystem) + " and non-empty 'value'"},
		{"agent.-1", copyOf(ods), "Expecting exactly one " + entry(ods) + " and non-empty 'value'"},
		{"agent.-1", copyOf(sds), "Expecting exactly one " + entry(sds) + " and non-empty 'value'"},
		{"agent.0.requestor", true, "Missing or unsupported 'requestor' value for " + entry(numberSystem)},
		{"agent.1.requestor", nil, "Missing or unsupported 'requestor' value for " + entry(ods)},
		{"agent.2.requestor", "false", "Missing or unsupported 'requestor' value for " + entry(sds)},
		{"agent.2.role", nil, "Missing 'role' text or coding for " + entry(sds)},
		{"agent.0.who.identifier.value", "XYZ", "Invalid value - XYZ in field 'NHS_NUMBER'"},
	} {
		_, err := summaries.ParseAlert([]byte(with(t, alert(ann), c.path, c.value)), "")
		if textOf(err) != "400 value "+c.want {
			t.Errorf("%s = %v: %q, want %q", c.path, c.value, textOf(err), c.want)
		}
	}
}

// Three of the twelve combinations of type and subtype are invalid.
func TestAlertReasons(t *testing.T) {
	for _, kind := range []string{"1", "2"} {
		for _, reason := range []string{"1", "2", "3", "4", "5", "6"} {
			body := with(t, with(t, alert(ann), "type.display", "y"), "subtype.0.display", "y")
			if kind != "1" {
				body = with(t, body, "type.code", kind)
			}
			if reason != "1" {
				body = with(t, body, "subtype.0.code", reason)
			}
			want := ""
			if pair := kind + reason; pair == "15" || pair == "24" || pair == "26" {
				want = "400 value Invalid combination of alert type '" + kind + "' and alert subtype '" + reason + "'."
			}
			if _, err := summaries.ParseAlert([]byte(body), ""); textOf(err) != want {
				t.Errorf("%s/%s: %q", kind, reason, textOf(err))
			}
		}
	}
}

// TestAlertForms checks valid variations of the fixture.
func TestAlertForms(t *testing.T) {
	type m = map[string]any
	for path, value := range map[string]any{
		"outcomeDesc":  "Emergency override for direct care of patient",
		"agent.2.role": []m{{"coding": []m{{"code": "R0260"}}}},
		"agent.-1":     m{"who": m{"identifier": m{"system": numberSystem}}, "requestor": false},
	} {
		if _, err := summaries.ParseAlert([]byte(with(t, alert(ann), path, value)), ""); err != nil {
			t.Errorf("%s = %v: %s", path, value, textOf(err))
		}
	}
}

// A missing source defaults to the calling system, and an existing one is preserved.
func TestAlertSource(t *testing.T) {
	const value, system = "source.observer.identifier.value", "source.observer.identifier.system"
	for _, c := range []struct{ body, asid, value, system, site string }{
		{alert(ann), "200000000115", "200000001162", "https://fhir.nhs.uk/Id/nhsSpineASID", ""},
		{with(t, alert(ann), "source", nil), "200000000115", "200000000115", "https://fhir.nhs.uk/Id/nhsSpineASID", ""},
		{with(t, with(t, alert(ann), value, nil), "source.site", "here"), "200000000115", "200000000115", "https://fhir.nhs.uk/Id/nhsSpineASID", "here"},
		{with(t, alert(ann), "source", nil), "", "", "", ""},
		{with(t, alert(ann), "source", nil), "20000000011x", "", "", ""},
	} {
		a, err := summaries.ParseAlert([]byte(c.body), c.asid)
		if err != nil {
			t.Fatal(textOf(err))
		}
		body := string(raise(t, a, record.RequestID{}).Mutation.Appends[0].Body)
		if at(body, value) != c.value || at(body, system) != c.system || at(body, "source.site") != c.site {
			t.Error(body)
		}
	}
}

// Every alert is stored, and none overrides the permission.
func TestAlertsAreKept(t *testing.T) {
	c := newFakeShard(ann)
	c.must(t, c.upload(summary(ann, firstID)))
	c.must(t, c.permit(ann, "No"))
	for range 2 {
		a, err := summaries.ParseAlert([]byte(alert(ann)), "")
		c.must(t, err)
		c.must(t, c.make(raise(t, a, record.RequestID{}), nil))
	}
	kept := 0
	for range c.Scan(ann, record.SummaryAlerts) {
		kept++
	}
	if kept != 2 {
		t.Error("alerts kept:", kept)
	}
	if got := c.find(t, ann); got != refusal {
		t.Error("an alert opened a summary:", got)
	}
}
