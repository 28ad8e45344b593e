package demographics

import (
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/people"
)

// Limits on the fields of a Patient. The public API defines all but maxListItems.
const (
	maxGivenNames      = 5
	maxNameCharacters  = 35
	maxLines           = 5
	maxTextCharacters  = 100
	maxPostcode        = 8
	maxListItems       = 10
	minEmailCharacters = 7
	maxEmailCharacters = 89
)

// form is the Patient in a create request.
type form struct {
	patient *fhir.Value
	// at prefixes the paths in error messages, such as "entry/0/resource/".
	at  string
	now time.Time
	// extensions lists the URLs of the extensions to store.
	extensions []string
}

// check returns the first validation error in the public API's order: missing fields, JSON types, gender, birth date,
// and then other values.
func (f form) check() error {
	for _, name := range f.patient.Get("name").List() {
		normaliseName(name)
	}
	for _, rule := range []func() error{
		f.checkShapes, f.checkGender, f.checkBirthDate,
		f.checkName, f.checkAddresses, f.checkLists, f.checkAuthority, f.checkAsUpdate, f.checkOrder, f.checkMembers,
	} {
		if err := rule(); err != nil {
			return err
		}
	}
	return nil
}

func (f form) missing(path string) error { return issues.MissingValue(f.at + path) }

// invalid returns an error that quotes v. Values other than strings appear in Python syntax.
func (f form) invalid(v *fhir.Value, path string) error {
	return invalidField(v, f.at+path)
}

func valueText(v *fhir.Value) string {
	if v.Kind == fhir.KindString {
		return v.Text
	}
	return pythonValue(v)
}

// absent reports whether v is missing, null, a blank string or an empty array.
func absent(v *fhir.Value) bool {
	return v == nil || v.Kind == fhir.KindNull ||
		(v.Kind == fhir.KindString && strings.TrimSpace(v.Text) == "") || (v.Kind == fhir.KindArray && len(v.Items) == 0)
}

// unknownField returns the name of the first field of v that is not listed, or "".
func unknownField(v *fhir.Value, members ...string) string {
	for _, p := range v.Properties {
		if !slices.Contains(members, p.Name) {
			return fhir.Truncate(p.Name)
		}
	}
	return ""
}

// isObject, isArray and isString accept nil.
func isObject(v *fhir.Value) bool { return v != nil && v.Kind == fhir.KindObject }
func isArray(v *fhir.Value) bool  { return v != nil && v.Kind == fhir.KindArray }
func isString(v *fhir.Value) bool { return v != nil && v.Kind == fhir.KindString }

// checkShapes checks that the mandatory fields are present, and that the addresses and the name have the right JSON
// types.
func (f form) checkShapes() error {
	for _, name := range []string{"name", "address", "gender", "birthDate"} {
		if absent(f.patient.Get(name)) {
			return f.missing(name)
		}
	}
	addresses, names := f.patient.Get("address"), f.patient.Get("name")
	if !isArray(addresses) {
		return f.invalid(addresses, "address")
	}
	for i, address := range addresses.Items {
		path := indexed("address", i)
		if !isObject(address) {
			return f.invalid(address, path)
		}
		if absent(address.Get("period")) {
			return f.missing(path + "/period")
		}
	}
	if !isArray(names) {
		return f.invalid(names, "name")
	}
	if !isObject(names.At(0)) {
		return f.invalid(names.At(0), "name/0")
	}
	for _, member := range []string{"given", "prefix", "suffix"} {
		v := names.At(0).Get(member)
		if v == nil {
			continue
		}
		if !isArray(v) || slices.ContainsFunc(v.Items, func(one *fhir.Value) bool { return !isString(one) }) {
			return f.invalid(v, "name/0/"+member)
		}
	}
	return nil
}

// checkGender validates the gender. The code "other" is read-only.
func (f form) checkGender() error {
	gender := f.patient.Get("gender")
	switch gender.Str() {
	case "male", "female", "unknown":
		return nil
	}
	return f.invalid(gender, "gender")
}

func (f form) checkBirthDate() error {
	date := f.patient.Get("birthDate")
	_, isDay := fhir.ParseDay(date.Str())
	if fault, _ := people.CheckLifeDates(date.Str(), "", f.now); !isDay || fault != people.DatePossible {
		return f.invalid(date, "birthDate")
	}
	return nil
}

func (f form) checkName() error {
	list := f.patient.Get("name")
	if len(list.Items) > 1 {
		return tooManyValues(list, f.at+"name", 1)
	}
	name := list.At(0)
	if absent(name.Get("use")) {
		return f.missing("name/0/use")
	}
	if name.Get("use").Str() != "usual" {
		return f.invalid(name.Get("use"), "name/0/use")
	}
	if given := name.Get("given"); given != nil && len(given.Items) > maxGivenNames {
		return tooManyValues(given, f.at+"name/0/given", maxGivenNames)
	}
	family := name.Get("family")
	if absent(family) {
		return f.missing("name/0/family")
	}
	if !nameText(family) {
		return f.invalid(family, "name/0/family")
	}
	for _, member := range []string{"given", "prefix", "suffix"} {
		if bad := badNameText(name, member); bad != nil {
			return f.invalid(bad, "name/0/"+member)
		}
	}
	period := name.Get("period")
	if period == nil {
		return nil
	}
	if !isObject(period) {
		return f.invalid(period, "name/0/period")
	}
	if !absent(period.Get("end")) {
		return issues.InvalidCreate("An end date can not be provided on usual name")
	}
	return f.checkPeriod(period, "name/0/period", true)
}

// badNameText returns the first invalid string in a list field of a name, or nil. Blank strings are accepted here and
// dropped later.
func badNameText(name *fhir.Value, member string) *fhir.Value {
	for _, text := range name.Get(member).List() {
		if !nameText(text) || member == "suffix" && !absent(text) && (text.Text[0] < 'A' || text.Text[0] > 'Z') {
			return text
		}
	}
	return nil
}

func nameText(v *fhir.Value) bool {
	return isString(v) && utf8.RuneCountInString(v.Text) <= maxNameCharacters &&
		!strings.ContainsFunc(v.Text, func(r rune) bool { // the characters that PDS allows in names
			switch {
			case r == ' ', r == '\'', r == '-', r == '.',
				'0' <= r && r <= '9', 'A' <= r && r <= 'Z', 'a' <= r && r <= 'z',
				192 <= r && r <= 214, 216 <= r && r <= 246, 248 <= r && r <= 383:
				return false
			}
			return true
		})
}

// checkPeriod requires a start, and an end that is absent or not earlier. If begun is set, the start must not be in the
// future.
func (f form) checkPeriod(period *fhir.Value, path string, begun bool) error {
	if !isObject(period) {
		return f.invalid(period, path)
	}
	if stray := unknownField(period, "start", "end"); stray != "" {
		return issues.AdditionalProperties(stray)
	}
	start, end := period.Get("start"), period.Get("end")
	if absent(start) {
		return f.missing(path + "/start")
	}
	if !isStart(start.Str(), begun, f.now) {
		return f.invalid(start, path+"/start")
	}
	if absent(end) {
		return nil
	}
	if !isEnd(end.Str(), start.Str()) {
		return f.invalid(end, path+"/end")
	}
	return nil
}

// isStart reports whether a period may start at a date or time. If begun is set, that must not be in the future.
func isStart(start string, begun bool, now time.Time) bool {
	_, valid := fhir.ParseDateTime(start)
	return valid && (!begun || calendar.HasStarted(start, now))
}

// isEnd reports whether a period with a valid start may end at a date or time.
func isEnd(end, start string) bool {
	_, valid := fhir.ParseDateTime(end)
	first, _ := calendar.Parse(start)
	return valid && !calendar.HasEnded(end, first.Start)
}

// checkLists checks the types and lengths of the optional lists, and the email addresses in them.
func (f form) checkLists() error {
	for _, name := range []string{"telecom", "contact", "address"} {
		list := f.patient.Get(name)
		if list != nil && !isArray(list) {
			return f.invalid(list, name)
		}
		if len(list.List()) > maxListItems {
			return tooManyValues(list, f.at+name, maxListItems)
		}
		for i, item := range list.List() {
			if !isObject(item) {
				return f.invalid(item, indexed(name, i))
			}
			for _, point := range append([]*fhir.Value{item}, item.Get("telecom").List()...) {
				value := point.Get("value")
				if point.Get("system").Str() == "email" && !absent(value) && isText(value) && !isEmail(value.Text) {
					return issues.InvalidCreate("email format is invalid")
				}
			}
		}
	}
	return nil
}

// checkOrder validates the birth order: 1 to 7, 8 (not applicable) or 9 (unknown).
func (f form) checkOrder() error {
	order := f.patient.Get("multipleBirthInteger")
	if order == nil || isIntBetween(order, 1, 9) {
		return nil
	}
	return f.invalid(order, "multipleBirthInteger")
}

// isEmail reports whether s has a local part, one @, a domain with a dot and no spaces. Stricter checks reject real
// addresses.
func isEmail(s string) bool {
	name, domain, found := strings.Cut(s, "@")
	dot := strings.LastIndexByte(domain, '.')
	return found && name != "" && dot > 0 && dot < len(domain)-1 && !strings.ContainsAny(s, " \t\r\n,;") &&
		!strings.Contains(domain, "@") && minEmailCharacters <= len(s) && len(s) <= maxEmailCharacters
}

// pythonValue formats a value in Python syntax, as the public API's errors do, and truncates it.
func pythonValue(v *fhir.Value) string { return fhir.Truncate(fhir.PythonRepr(v)) }
