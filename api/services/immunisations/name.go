package immunisations

import (
	"slices"

	"vertebra/api/fhir"
)

// checkedName returns the one name of a Patient or Practitioner that must be complete and within the limits.
//
// The candidates are the names that have both given and family and were in use at the time of the vaccination. The
// first official one is chosen, else the first that is not old, else the first. Without a candidate it is name[0].
func checkedName(person element, occurrence string) element {
	names := person.get("name").items()
	at, dated := fhir.ParseDateTime(occurrence)
	names = slices.DeleteFunc(names, func(name element) bool {
		period := name.value.Get("period")
		start, starts := fhir.ParseDateTime(period.Get("start").Str())
		end, ends := fhir.ParseDateTime(period.Get("end").Str())
		return name.value.Get("given") == nil || name.value.Get("family") == nil ||
			dated && (starts && at.EndsBefore(start) || ends && end.EndsBefore(at))
	})
	if len(names) == 0 {
		return person.get("name").at(0)
	}
	i := slices.IndexFunc(names, func(name element) bool { return name.value.Get("use").Str() == "official" })
	if i < 0 {
		i = slices.IndexFunc(names, func(name element) bool { return name.value.Get("use").Str() != "old" })
	}
	return names[max(i, 0)]
}
