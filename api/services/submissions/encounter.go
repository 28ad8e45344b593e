package submissions

import (
	"bytes"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/storage/record"
)

// EncounterStart returns the FHIR dateTime at which a stored Encounter began. It returns "" for other resource types,
// and for an Encounter that is only planned or was cancelled.
func EncounterStart(rec record.Record) string {
	if !bytes.HasPrefix(rec.Attributes, []byte("Encounter\x00")) {
		return ""
	}
	switch strings.ToLower(strings.TrimSpace(gjson.GetBytes(rec.Body, "status").Str)) {
	case "planned", "cancelled":
		return ""
	}
	return gjson.GetBytes(rec.Body, "period.start").Str
}
