package demographics_test

import (
	"strings"
	"testing"

	"github.com/tidwall/gjson"
	"github.com/tidwall/sjson"

	"vertebra/api/framework/people"
)

// Paths in birthBundle.
const (
	babyPath       = "entry.0.resource."
	stillbirthPath = "entry.2.resource.valueCodeableConcept.coding.0.code"
)

// edited applies changes, which are pairs of a path and its JSON value.
func edited(t *testing.T, body string, changes ...string) string {
	t.Helper()
	for i := 0; i < len(changes); i += 2 {
		var err error
		if body, err = sjson.SetRaw(body, changes[i], changes[i+1]); err != nil {
			t.Fatal(err)
		}
	}
	return body
}

func birthTime(at string) string {
	return `{"extension":[{"url":"http://hl7.org/fhir/StructureDefinition/patient-birthTime","valueDateTime":"` + at + `"}]}`
}

func deathStatus(code string) string {
	return `{"url":"` + deathURL + `","extension":[{"url":"deathNotificationStatus","valueCodeableConcept":{"coding":[{"code":"` +
		code + `"}]}}]}`
}

// deathAfter returns the date and the notification status of the Patient that a request creates, or its error's code.
func deathAfter(t *testing.T, body string) string {
	t.Helper()
	d, _, err := createFrom([]byte(body))
	if err != nil {
		code, _, _ := strings.Cut(diagnostics(err), ":")
		return code
	}
	stored := d.Mutation.Writes[0].Body
	status := gjson.GetBytes(d.Answer.Body, `extension.#(url=="`+deathURL+`").extension.0.valueCodeableConcept.coding.0.code`).Str
	death := strings.TrimSpace(gjson.GetBytes(d.Answer.Body, "deceasedDateTime").Str + " " + status)
	if people.DeathOf(stored).Dead != (death != "") {
		t.Errorf("the response shows the death %q, but the record is %s", death, stored)
	}
	return death
}

func TestBirthKeepsTheDeath(t *testing.T) {
	const born, died = "2025-05-30T04:12:00+01:00", "2025-05-30T09:00:00+01:00"
	for _, c := range []struct{ name, indicator, birthTime, date, status, want string }{
		{"alive", "1", born, "", "", ""},
		{"alive, with a removed notification", "1", born, "", "U", ""},
		{"died after the birth", "1", born, died, "", died + " 1"},
		{"died at an unknown time", "1", born, "", "1", "1"},
		{"a formal death of a live birth", "1", born, died, "2", "INSERT_BIRTH_DEATH_STATUS_INCONSISTENT"},
		{"stillborn, formally", "2", born, died, "2", died + " 2"},
		{"stillborn, with nothing else", "3", born, "", "", born + " 1"},
		{"stillborn, with a removed notification", "4", born, "", "U", born + " 1"},
		{"stillborn, without a time of birth", "2", "", "", "2", "2025-05-30 2"},
		{"stillborn, with a malformed time of birth", "2", "04:12", "", "", "2025-05-30 1"},
		{"stillborn just after midnight in summer", "2", "2025-05-29T23:20:00Z", "", "", "2025-05-29T23:20:00+00:00 1"},
		{"a time without an offset is British", "2", born, "2025-05-30T09:00:00", "", died + " 1"},
		{"a death before the birth", "2", born, "2025-05-29T22:59:59Z", "", "INVALID_VALUE"},
		{"a death in the future", "1", born, "2025-06-02", "", "INVALID_VALUE"},
		{"a malformed date", "2", born, "yesterday", "", "INVALID_VALUE"},
		{"an unknown status", "2", born, died, "7", "INVALID_VALUE"},
	} {
		body := edited(t, birthBundle(), stillbirthPath, `"`+c.indicator+`"`, babyPath+"_birthDate", birthTime(c.birthTime),
			babyPath+"deceasedDateTime", `"`+c.date+`"`)
		if c.status != "" {
			body = edited(t, body, babyPath+"extension.-1", deathStatus(c.status))
		}
		if got := deathAfter(t, body); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestCreateKeepsTheDeath(t *testing.T) {
	for _, c := range []struct{ field, value, want string }{
		{"deceasedDateTime", `"2024-02-29"`, "2024-02-29"},
		{"deceasedDateTime", `"1984-03-01"`, "INVALID_VALUE"},
		{"deceasedDateTime", `5`, "INVALID_VALUE"},
		{"deceasedBoolean", `true`, "1"},
		{"deceasedBoolean", `false`, ""},
		{"deceasedBoolean", `"true"`, "INVALID_VALUE"},
	} {
		if got := deathAfter(t, edited(t, newcomer, c.field, c.value)); got != c.want {
			t.Errorf("%s %s: got %q, want %q", c.field, c.value, got, c.want)
		}
	}
}
