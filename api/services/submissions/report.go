package submissions

import (
	"encoding/binary"
	"encoding/json"
	"fmt"

	"vertebra/api/fhir"
	"vertebra/api/framework/matching"
	"vertebra/storage/record"
)

// reason is why a line was not stored, or 0. The numbers are stored.
type reason uint8

const (
	notJSON reason = iota + 1
	wrongType
	noIdentifier
	noSubject
	badNumber
	badDate
	backwardPeriod
	badBirthDate
	longLine
	noPerson
	severalPeople
	tooLittle
	longFile
	damagedFile
	tooDeep
	tooManyMembers
	badContent
	patientOptedOut
	numberWithdrawn
	onlyResembles
	otherGivenNames
	numberOfAnother
	severalWithPlaceholder
	onlyPlaceholders
	inheritedWithoutSubject
)

// unmatchedReason returns why the details matched no patient.
func unmatchedReason(d matching.Details, result matching.Result) reason {
	switch {
	case result.Doubt == matching.DoubtPostcode:
		return onlyResembles
	case result.Doubt == matching.DoubtFurtherNames:
		return otherGivenNames
	case result.Doubt == matching.DoubtOtherPerson:
		return numberOfAnother
	case result.Outcome == matching.Several && d.HasPlaceholder():
		return severalWithPlaceholder
	case result.Outcome == matching.Insufficient && d.HasPlaceholder():
		return onlyPlaceholders
	}
	switch result.Outcome {
	case matching.Several:
		return severalPeople
	case matching.Insufficient:
		return tooLittle
	}
	return noPerson
}

// message returns the code and the text for the report. The text never quotes the input.
func (r reason) message() (code, text string) {
	const kept = " The line is kept for 30 days and tried again each night."
	const placeholders = " A placeholder name or a ZZ99 postcode counts as not sent. Send the NHS number."
	switch r {
	case wrongType:
		return "type", "resourceType is not Encounter, Condition, Procedure or Observation."
	case noIdentifier:
		return "identifier", "identifier[0].value, the provider's own id of the resource, is missing or not a string."
	case noSubject:
		return "subject", "The subject has no identifier that is an NHS number, and does not refer to a contained Patient."
	case badNumber:
		return "subject", "The subject's NHS number is not ten digits with a valid check digit."
	case inheritedWithoutSubject:
		return "subject", "A closed organisation has submitted this identifier. To delete its resource, name the patient."
	case badDate:
		return "date", "A date is not written as 2026-10-01 or 2026-10-01T09:30:00Z, or does not exist."
	case backwardPeriod:
		return "date", "A period ends before it starts."
	case badBirthDate:
		return "date", "The Patient's birthDate is not written as 1987-10-21, or does not exist."
	case badContent:
		return "content", "The line is not valid FHIR R4."
	case patientOptedOut:
		return "opted-out", "The line is for research only, and the patient has opted out."
	case longLine:
		return "too-long", "The line has more than 64 KiB."
	case tooDeep:
		return "too-long", "The line has " + fhir.DepthLimit.String() + "."
	case tooManyMembers:
		return "too-long", "The line has " + fhir.MemberLimit.String() + "."
	case noPerson:
		return string(matching.None), "No person fits the subject." + kept
	case numberWithdrawn:
		return string(matching.None), "The patient's NHS number was invalidated while the file was read."
	case severalPeople:
		return string(matching.Several), "Several people fit the subject." + kept
	case tooLittle:
		return string(matching.Insufficient), "The Patient needs a birth date with an NHS number, or with a name and a gender or postcode." + kept
	case onlyResembles:
		return string(matching.None), "The names do not identify a person. " +
			"Send the NHS number, the home postcode, or both names as they are recorded." + kept
	case otherGivenNames:
		return string(matching.None), "No person has these further given names. Check them, or send the NHS number." + kept
	case numberOfAnother:
		return string(matching.Several), "The NHS number and the other details describe different people. " +
			"Check the number, the names and the birth date." + kept
	case severalWithPlaceholder:
		return string(matching.Several), "Several people fit the subject." + placeholders + kept
	case onlyPlaceholders:
		return string(matching.Insufficient), "The Patient has too few details." + placeholders + kept
	case longFile:
		return "too-long", "The file has more than 10 million lines or 10 GiB. Nothing of it was stored."
	case damagedFile:
		return "json", "The file is gzip that is cut off or damaged. Nothing of it was stored."
	}
	return "json", "The line is not one JSON object in UTF-8, or has a member twice."
}

// outcome is the effect of a line. The numbers are stored.
type outcome uint8

const (
	stored outcome = iota
	replaced
	unchanged
	deleted
	rejected
	unmatched
	outcomes
)

// String returns the outcome's name in reports and metrics.
func (o outcome) String() string {
	return [...]string{"stored", "replaced", "unchanged", "deleted", "refused", "unmatched"}[o]
}

// lineResult is the result of a line.
type lineResult struct {
	outcome outcome
	reason  reason
	// step is the matching step that found the patient, or 0.
	step matching.Step
}

// maxListed limits the lines listed in a report.
const maxListed = 10_000

// report counts the lines of a file.
type report struct {
	Counts [outcomes]int64                 `json:"counts"`
	ByStep [matching.Algorithmic + 1]int64 `json:"steps"`
	// Faults holds Listed pairs of a line number and a reason, as varints.
	Listed int    `json:"listed,omitempty"`
	Faults []byte `json:"faults,omitempty"`
	Notes  notes  `json:"notes,omitzero"`
	// Warnings counts, for each rule of form, the lines that an override has corrected.
	Warnings map[string]int64 `json:"warnings,omitempty"`
}

// add counts a line. If the line was not stored and the report has room, it also lists the line with its notes.
func (r *report) add(line int64, v lineResult, notes ...string) {
	r.Counts[v.outcome]++
	r.ByStep[v.step]++
	if v.reason != 0 && r.Listed < maxListed {
		r.Listed++
		r.Faults = binary.AppendUvarint(binary.AppendUvarint(r.Faults, uint64(line)), uint64(v.reason))
		r.Notes.add(line, notes)
	}
}

// ndjson returns the report as it is sent to the provider.
func (r *report) ndjson() []byte {
	var lines int64
	for _, n := range r.Counts {
		lines += n
	}
	b := fmt.Appendf(nil, `{"lines":%d`, lines)
	for o, n := range r.Counts {
		b = fmt.Appendf(b, `,"%s":%d`, outcome(o), n)
	}
	b = fmt.Appendf(b, `,"byStep":{"1":%d,"3":%d,"4":%d}`, r.ByStep[matching.CrossCheck], r.ByStep[matching.Alphanumeric], r.ByStep[matching.Algorithmic])
	if r.Warnings != nil {
		warnings, _ := json.Marshal(r.Warnings) // a map of numbers
		b = append(append(b, `,"warnings":`...), warnings...)
	}
	b = append(b, "}\n"...)
	faults, notes := record.Decoder{Rest: r.Faults}, r.Notes.byLine()
	for range r.Listed {
		line := faults.Uvarint()
		code, text := reason(faults.Uvarint()).message()
		b = append(fhir.AppendString(fmt.Appendf(b, `{"line":%d,"code":"%s","text":`, line, code), text+notes[line]), "}\n"...)
	}
	return b
}
