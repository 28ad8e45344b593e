package immunisations

import "vertebra/storage/record"

// Occurred returns the FHIR dateTime at which a stored vaccination was given, or "" if it was deleted.
func Occurred(rec record.Record) string {
	s, err := decode(rec)
	if err != nil || s.deleted {
		return ""
	}
	return s.occurrence
}
