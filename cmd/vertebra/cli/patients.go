package cli

import (
	"vertebra/bench/people"
)

// PatientGenerator appends the JSON of synthetic patient i, counting from 0, to line. It adds no newline.
type PatientGenerator func(i int, line []byte) []byte

// MaxPatients is the number of distinct NHS numbers that the generator can assign.
const MaxPatients = people.MaxPeople

// MaxYears limits the history of synthetic patients.
const MaxYears = 30

// YearsUsage is the help text of --years.
const YearsUsage = "years of history per patient: prescriptions, summaries, pointers, changes and accesses"

// CheckYears adds an error to f unless years is a valid value of --years.
func CheckYears(f *SettingErrors, years int) {
	f.Check(years >= 0 && years <= MaxYears, "years", "%d is not between 0 and %d", years, MaxYears)
}

// MaxVaccinations limits the vaccinations per synthetic patient.
const MaxVaccinations = 100

// NationalDensityUsage is the help text of --national-density.
const NationalDensityUsage = "2,500 patients share each birth date, and many family names are rare, as in a nation"

// SyntheticPatients returns the generator of synthetic patients for a seed.
func SyntheticPatients(seed uint64) PatientGenerator {
	generator := people.New(seed)
	return func(i int, line []byte) []byte { return generator.Person(i).AppendLine(line) }
}
