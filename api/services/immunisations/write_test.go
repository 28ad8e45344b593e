package immunisations

import (
	"encoding/json"
	"strings"
	"testing"

	"vertebra/api/framework/access"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
	"vertebra/storage/record/recordtest"
)

func TestPermissions(t *testing.T) {
	for _, c := range []struct {
		mode   access.Mode
		scopes string
		writes bool
		want   string
	}{
		{access.Application, "imms:FLU.CR", true, "CR"},
		{access.Application, "imms:flu.c imms:*.S", true, "CS"},
		{access.Application, "imms:HPV.CRUDS", true, ""},
		{access.Application, "imms:FLU.CX FLU.R", true, ""},
		{access.HealthcareWorker, "", false, "RS"},
		{access.HealthcareWorker, "imms:FLU.CRUDS", true, ""},
		{access.Patient, "imms:FLU.CRUDS", true, ""},
	} {
		may, got := permissionsOf(access.Caller{Mode: c.mode, Scopes: strings.Fields(c.scopes)}, c.writes), ""
		for letter := range strings.SplitSeq("CRUDS", "") {
			if may.allow(letter, "FLU") {
				got += letter
			}
		}
		if got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestCheckUpdate(t *testing.T) {
	const patient = "9991679847"
	body := edited(t, "immunization.json")
	resource, err := parse(body)
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		change func(old *vaccination)
		want   string
	}{
		"same version":     {func(*vaccination) {}, ""},
		"stale version":    {func(s *vaccination) { s.version = 3 }, "has changed since"},
		"future version":   {func(s *vaccination) { s.version = 1 }, "is inconsistent"},
		"deleted":          {func(s *vaccination) { s.version, s.deleted = 3, true }, ""},
		"forbidden type":   {func(s *vaccination) { s.vaccine = "HPV" }, "Unauthorized"},
		"other patient":    {func(s *vaccination) { s.record.Key.Subject = "9990000018" }, patientPath},
		"unidentified":     {func(s *vaccination) { s.record.Key.Subject = identifierKind + "/x" }, ""},
		"other identifier": {func(s *vaccination) { s.record.Body = []byte("{}") }, "identifier[0].system and"},
	} {
		old := vaccination{record: record.Record{Key: vaccinations.Key(patient, "id"), Body: body}, version: 2, vaccine: "FLU"}
		c.change(&old)
		got := diagnostics(t, checkUpdate(old, draft{resource, patient, "FLU"}, 2, permissions{"FLU": "U"}))
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestRecordLimit(t *testing.T) {
	ch := &change{person: "9991679847"}
	counter := record.Key{Subject: ch.person, Table: record.ImmunisationIdentifiers}
	for count, accepted := range map[uint64]bool{1: true, maxRecords - 1: true, maxRecords: false} {
		tx := txn.Begin(recordtest.New(record.Record{Key: counter, Version: count}), ch.person)
		if err := ch.register(tx, idName("id"), identifier{"a", "b"}.name()); (err == nil) != accepted {
			t.Errorf("with %d records: error %v, want accepted = %v", count, err, accepted)
		}
	}
}

func TestOnlyTheLatestWithdrawalsAreKept(t *testing.T) {
	ch := &change{person: "9991679847"}
	body, _ := json.Marshal(make([]withdrawal, maxWithdrawals))
	full := record.Record{Key: withdrawalsKey(ch.person, "app"), Version: 1, Body: body}
	tx := txn.Begin(recordtest.New(full), ch.person)
	if err := ch.noteWithdrawal(tx, withdrawal{Identifier: "latest"}, "app"); err != nil {
		t.Fatal(err)
	}
	all, err := withdrawals.Value(record.Record{Body: tx.Pending().Writes[0].Body})
	if len(all) != maxWithdrawals || all[len(all)-1].Identifier != "latest" {
		t.Errorf("got %d withdrawals, %v", len(all), err)
	}
}
