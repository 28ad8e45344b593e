package registration

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/storage/record"
)

// TestStatusChanges tries every status, from every status, as every party.
func TestStatusChanges(t *testing.T) {
	type move struct {
		kind, to string
		by       party
	}
	allowedFrom := map[move][]string{
		{application, completed, owner}: {requested}, {application, rejected, owner}: {requested},
		{application, cancelled, patient}: {requested}, {transfer, inProgress, owner}: {requested},
		{transfer, completed, requester}: {requested, inProgress},
		{transfer, failed, owner}:        {requested, inProgress}, {transfer, failed, requester}: {requested, inProgress},
	}
	for kind, statuses := range map[string][]string{
		application: {requested, completed, rejected, cancelled, failed}, transfer: {requested, inProgress, completed, failed},
	} {
		for _, from := range statuses {
			stored := task{version: 1, resource: fhir.Object("status", from,
				"code", fhir.Object("coding", fhir.Array(fhir.Object("system", codeSystem, "code", kind))))}
			for _, to := range []string{requested, inProgress, completed, rejected, cancelled, failed, "draft"} {
				for _, by := range []party{0, patient, owner, requester} {
					want := "conflict"
					if sources := allowedFrom[move{kind, to, by}]; sources == nil {
						want = "forbidden"
					} else if slices.Contains(sources, from) {
						want = "<nil>"
					}
					if got := fmt.Sprint(statusChange{to, fhir.Object("text", "why"), 1}.check(stored, by)); got != want {
						t.Errorf("%s from %s to %s by party %d: %s, want %s", kind, from, to, by, got, want)
					}
				}
			}
		}
	}
}

func TestLimits(t *testing.T) {
	now := time.Date(2025, 6, 1, 0, 0, 0, 0, time.UTC)
	resource := fhir.Object("code", fhir.Object("coding", fhir.Array(fhir.Object("system", codeSystem, "code", application))))
	for _, c := range []struct {
		count   int
		age     time.Duration
		allowed bool
	}{{4, 0, true}, {5, day - 1, false}, {199, day, true}, {200, day, false}} {
		all := taskSet{}
		for i := range c.count {
			all[fmt.Sprint(i)] = task{created: now.Add(-c.age), resource: resource}
		}
		if err := all.checkLimits(now); (err == nil) != c.allowed {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestAnApplicationSaysOnlyWhatItsAuthorMay(t *testing.T) {
	const forged = `"extension":[{"url":"urn:vertebra:proxy","valueString":"x"}]`
	const sent = `"priority":"stat","note":[{"authorString":"Dr Hale","text":"Soon"}]`
	const named = `"extension":[{"url":"urn:vertebra:proxy","valueIdentifier":` +
		`{"system":"https://fhir.nhs.uk/Id/nhs-number","value":"9000000017"}}]`
	for _, c := range []struct {
		author access.Caller
		want   string
	}{
		{access.Caller{Mode: access.HealthcareWorker}, sent},
		{access.Caller{Mode: access.Patient}, `"note":[{"text":"Soon"}]`},
		{access.Caller{Mode: access.Patient, Proxy: "9000000017"}, named + `,"note":[{"text":"Soon"}]`},
	} {
		resource, _ := fhir.ParseJSON([]byte("{" + forged + "," + sent + "}"))
		(task{resource: resource}).attribute(c.author)
		if string(resource.JSON()) != "{"+c.want+"}" {
			t.Errorf("%+v: got %s", c.author, resource.JSON())
		}
	}
}

func TestAPendingChangeIsMadeOnce(t *testing.T) {
	change := pendingChange{Survivor: "9000000009", Version: 3, From: "OLD", To: "NEW"}
	for _, c := range []struct {
		patient  record.Subject
		version  uint64
		practice string
		want     bool
	}{
		{"9000000009", 3, "OLD", true}, {"9000000009", 4, "OLD", true},
		{"9000000009", 4, "NEW", false}, {"9000000009", 5, "LATER", false},
		{"9000000017", 3, "OWN", true}, {"9000000017", 3, "NEW", false}, // the number has been unmerged
	} {
		body := fmt.Appendf(nil, `{"generalPractitioner":[{"identifier":{"value":%q}}]}`, c.practice)
		patient := record.Record{Key: record.Key{Subject: c.patient}, Version: c.version, Body: body}
		if got := change.isNeeded(patient, time.Time{}); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}
