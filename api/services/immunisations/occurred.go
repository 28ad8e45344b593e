package immunisations

import "vertebra/storage/record"

// OccurrenceTime returns the FHIR dateTime at which a stored vaccination was given, or "" if it was deleted.
func OccurrenceTime(rec record.Record) string {
	s, err := decode(rec)
	if err != nil || s.deleted {
		return ""
	}
	return s.occurrence
}
