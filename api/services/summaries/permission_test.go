package summaries_test

import (
	"errors"
	"strings"
	"testing"

	"vertebra/api/framework/txn"
	"vertebra/api/services/summaries"
	"vertebra/storage/record"
)

func TestParsePermission(t *testing.T) {
	type m = map[string]any
	const part = "parameter.0.part."
	const coded = "Parameter.Part named 'permissionCode' with valueCoding.system " + permissionSystem
	second := m{"name": "permissionCode", "valueCoding": m{"system": permissionSystem, "code": "No"}}
	for _, c := range []struct {
		path  string
		value any
		want  string
	}{
		{"resourceType", "Bundle", "Invalid value - Bundle in field 'resourceType'"},
		{part + "0", nil, "Missing value for Parameter.Part 'nhsNumber'"},
		{part + "0.valueString", "", "Missing value for Parameter.Part 'nhsNumber'"},
		{part + "0.valueString", 9, "Missing value for Parameter.Part 'nhsNumber'"},
		{part + "-1", m{"name": "nhsNumber", "valueString": stranger}, "Exactly 1 Parameter.Part 'nhsNumber' expected"},
		{part + "-1", second, "Exactly 1 " + coded + " expected"},
		{part + "1", nil, coded + " not found"},
		{part + "1.valueCoding.system", "x", coded + " not found"},
		{part + "1.valueCoding.code", "Maybe", "Invalid value - Maybe in field 'valueCoding.code'"},
		{part + "1.valueCoding.code", "no", "Invalid value - no in field 'valueCoding.code'"},
		{part + "1.valueCoding.code", nil, "Invalid value -  in field 'valueCoding.code'"},
		{"parameter.0.name", "x", "Parameter named 'setPermissions' name not found"},
		{"parameter", nil, "Parameter named 'setPermissions' name not found"},
		{"parameter.-1", m{"name": "setPermissions"}, "Exactly 1 Parameter named 'setPermissions' expected"},
		{part + "0.valueString", "9995000181", strings.TrimPrefix(numberUnknown, "400 value ")},
	} {
		_, err := summaries.ParsePermission([]byte(with(t, permission(ann, "No"), c.path, c.value)))
		if textOf(err) != "400 value "+c.want {
			t.Errorf("%s = %v: %q, want %q", c.path, c.value, textOf(err), c.want)
		}
	}
	if err := newFakeShard(ann).permit(stranger, "No"); textOf(err) != numberUnknown {
		t.Errorf("nobody's number: %q", textOf(err))
	}
	if _, err := summaries.ParsePermission(make([]byte, 1<<20)); textOf(err) != "413 too-long The Bundle is too large: the limit is 65536 bytes" {
		t.Errorf("too large: %q", textOf(err))
	}
}

const numberUnknown = "400 value Code: 400, Display: Invalid Request;Code: 35160, Display: [PSIS-35160] - Invalid input message. " +
	"Mandatory field NHS Number is missing or incorrect"

// A find shows the stored permission, and Yes behaves like Ask.
func TestPermission(t *testing.T) {
	c := newFakeShard(ann)
	c.must(t, c.permit(ann, "No"))
	if got := c.find(t, ann); got != refusal {
		t.Error("a refusal before there is a summary:", got)
	}
	c.must(t, c.permit(ann, "Yes"))
	c.must(t, c.upload(summary(ann, firstID)))
	for _, code := range []string{"Yes", "Ask"} {
		c.must(t, c.permit(ann, code))
		if got := c.find(t, ann); at(got, "entry.0.resource.securityLabel.0.coding.0.code") != code {
			t.Errorf("%s: %s", code, got)
		}
	}
	if kept := c.versions(record.Key{Subject: ann, Table: record.SummaryStates}); len(kept) != 5 {
		t.Error("states, with the one that holds:", len(kept))
	}
}

// The error for a corrupt record must not quote it.
func TestCorruptState(t *testing.T) {
	c := newFakeShard(ann)
	key := record.Key{Subject: ann, Table: record.SummaryStates}
	c.Records[key] = record.Record{Key: key, Version: 1, Body: []byte(`{"permission":7,"secret":1}`)}
	if _, err := summaries.ReadLatest(c, ann); !errors.Is(err, txn.ErrCorrupt) || strings.Contains(err.Error(), "secret") {
		t.Error(err)
	}
	c.Records[key] = record.Record{Key: key, Version: 1, Body: []byte(`{"current":"` + secondID + `"}`)}
	found, err := summaries.ReadLatest(c, ann)
	c.must(t, err)
	if _, err := summaries.LocatorResponse(c, found, ann); !errors.Is(err, txn.ErrCorrupt) {
		t.Error("a state without its summary:", err)
	}
}
