package batchtrace

import (
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"vertebra/api/fhir"
	"vertebra/api/framework/matching"
	"vertebra/api/framework/people"
	"vertebra/api/framework/tabular"
)

// The columns of a reply in the original form. The columns that are not named stay empty.
const (
	outReference, outNumber, outFamily, outGiven, outOtherGiven = 0, 1, 2, 3, 4
	outGender, outBirth, outDeath, outLines                     = 5, 6, 7, 8
	outPostcode, outPractice, outLocalID, outInternalID         = 13, 14, 17, 18
	outLandline, outMobile, outEmail, outSensitive              = 19, 20, 21, 22
	outCode, outMatched, outIndicator, outPercentages           = 24, 25, 26, 27
	outColumns                                                  = 33
)

// The response codes for a row.
const (
	rowOK             = "00"
	rowNoReference    = "10"
	rowLongField      = "11"
	rowBadGender      = "12"
	rowMalformed      = "13"
	rowTooManyColumns = "17"
	rowSuperseded     = "90"
	rowInvalidated    = "91"
	rowRestricted     = "92"
	rowTooLittle      = "96"
	rowSeveral        = "97"
	rowNoMatch        = "98"
)

// The placeholders for the matched NHS number.
const (
	numberOfNone    = "0000000000"
	numberOfSeveral = "9999999999"
)

const maxFieldCharacters = 100

// clip truncates a field of the reply.
func clip(field string) string {
	if utf8.RuneCountInString(field) <= maxFieldCharacters {
		return field
	}
	return string([]rune(field)[:maxFieldCharacters])
}

// parse returns the details in a row, or the code of the row's fault.
func (r request) parse() (d matching.Details, fault string) {
	field := func(i int) string { return tabular.Trim(r.field(i)) }
	code := func(i int) string { return tabular.Code(r.field(i)) }
	number, invalid := tabular.NHSNumber(r.field(inNumber))
	badDate := slices.ContainsFunc(dateFields, func(i int) bool {
		return field(i) != "" && !isTime(code(i), dateLayout)
	})
	switch {
	case r.hasExtraColumns():
		return d, rowTooManyColumns
	case field(inReference) == "":
		return d, rowNoReference
	case r.hasLongField():
		return d, rowLongField
	case !slices.Contains([]string{"", "0", "1", "2", "9"}, code(inGender)):
		return d, rowBadGender
	case badDate, invalid != nil && field(inNumber) != "":
		return d, rowMalformed
	}
	name := matching.Name{Family: field(inFamily), Given: field(inGiven), Further: field(inOtherGiven)}
	d = matching.Details{Number: number, Names: []matching.Name{name}, Postcode: tabular.Postcode(r.field(inPostcode))}
	if birth := code(inBirth); birth != "" {
		d.Birth = birth[:4] + "-" + birth[4:6] + "-" + birth[6:]
	}
	switch code(inGender) {
	case "1":
		d.Gender = "male"
	case "2":
		d.Gender = "female"
	}
	return d, ""
}

// reply returns the reply row for a fault, or else for the result of matching. found is the NHS number of the person
// that the row reports on, if any.
func (r request) reply(fault string, result matching.Result, now time.Time) (out []string, found fhir.Number) {
	out = make([]string, outColumns, outColumns+1)
	out[outReference], out[outNumber] = clip(r.field(inReference)), clip(r.field(inNumber))
	out[outLocalID], out[outInternalID] = clip(r.field(inLocalID)), clip(r.field(inInternalID))
	out[outSensitive], out[outCode], out[outIndicator] = "N", rowOK, strconv.Itoa(int(result.Step))
	var fit matching.Fit
	var registered string
	switch person := result.Person; {
	case fault != "":
		out[outCode] = fault
	case result.Number == people.Invalidated:
		out[outCode], out[outMatched], out[outIndicator] = rowInvalidated, numberOfNone, "0"
	case result.Outcome == matching.Insufficient:
		out[outCode] = rowTooLittle
	case result.Outcome == matching.Several:
		out[outCode], out[outMatched] = rowSeveral, numberOfSeveral
	case result.Outcome == matching.None:
		out[outCode], out[outMatched] = rowNoMatch, numberOfNone
	case person.Security != people.Unrestricted:
		// Omit the scores too, which would reveal a hidden name letter by letter.
		out[outCode], out[outSensitive], out[outIndicator], found = rowRestricted, "S", "0", person.Number
	default:
		if result.Number == people.Superseded {
			out[outCode] = rowSuperseded
		}
		p, registration := person.Demographics, people.CurrentRegistration(person.Patient, now)
		out[outFamily], out[outGiven] = escapeFormula(p.Family), escapeFormula(p.FirstGiven())
		out[outOtherGiven] = escapeFormula(strings.Join(p.Given[min(1, len(p.Given)):], " "))
		out[outGender] = "0"
		if code, known := map[string]string{"male": "1", "female": "2", "other": "9"}[p.Gender]; known {
			out[outGender] = code
		}
		out[outBirth] = escapeFormula(strings.ReplaceAll(p.Birth, "-", ""))
		out[outDeath] = escapeFormula(strings.ReplaceAll(people.DeathOf(person.Patient).Day(), "-", ""))
		for i, line := range p.Lines[:min(len(p.Lines), outPostcode-outLines)] {
			out[outLines+i] = escapeFormula(line)
		}
		out[outPostcode], out[outPractice] = escapeFormula(p.Postcode), escapeFormula(registration.Practice)
		contacts := people.ContactsOf(person.Patient, now)
		out[outLandline], out[outMobile] = escapeFormula(contacts.Landline), escapeFormula(contacts.Mobile)
		out[outEmail] = escapeFormula(contacts.Email)
		out[outMatched], fit, found = string(person.Number), person.Fit, person.Number
		if r.layout != nil {
			registered, _, _ = strings.Cut(registration.Start, "T")
		}
	}
	for i, part := range [...]float64{fit.Score, fit.Family, fit.Given, fit.Birth, fit.Gender, fit.Postcode} {
		out[outPercentages+i] = strconv.FormatFloat(100*part, 'f', 2, 64)
	}
	if r.layout != nil {
		out = slices.Insert(out, outPractice+1, escapeFormula(strings.ReplaceAll(registered, "-", "")))
	}
	return out, found
}

// escapeFormula escapes a stored value against formula injection, because replies are opened in spreadsheets. A phone number
// such as +44 113 496 0000 is left unchanged.
func escapeFormula(value string) string {
	value = strings.TrimSpace(value)
	if value != "" && strings.Contains("=+-@", value[:1]) && (value[0] != '+' || strings.Trim(value[1:], "0123456789 ()-") != "") {
		value = "'" + value
	}
	return clip(value)
}
