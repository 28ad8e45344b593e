package load

import "github.com/tidwall/gjson"

// The values of resourceType in the lines of a generated history that are not FHIR.
const (
	// PrescriptionHistory has the fields id, nhsNumber and messages. Each message has the fields at and body.
	PrescriptionHistory = "PrescriptionHistory"
	// AccessHistory has the fields id and accesses, which are invented audit entries.
	AccessHistory = "AccessHistory"
)

// HistoryScope allows a caller who has access.LoadScope to load a PrescriptionHistory too. It is separate because a
// loaded prescription can be dispensed.
const HistoryScope = "vertebra:load-prescriptions"

// CodeAccessesLeftOut is the error code with which a node that is not for testing rejects an AccessHistory.
const CodeAccessesLeftOut = "INVENTED_ACCESSES"

// Accesses returns the number of accesses in a line, and reports whether it is an AccessHistory.
func Accesses(text []byte) (int64, bool) {
	if gjson.GetBytes(text, "resourceType").Str != AccessHistory {
		return 0, false
	}
	return gjson.GetBytes(text, "accesses.#").Int(), true
}

// isOtherRecord reports whether a valid line is neither a patient's present record nor a vaccination.
func isOtherRecord(text []byte) bool {
	switch gjson.GetBytes(text, "resourceType").Str {
	case "Patient", "Immunization":
		return false
	case "":
		return gjson.GetBytes(text, "pds.earlier").Bool()
	}
	return true
}
