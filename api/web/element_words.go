package web

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

// This file puts an element of a Patient into words. A familiar element begins with its main members, and every other
// value follows with its name, so none is left out.

// elementLabels has the labels that do not follow from the name of an element or an extension.
var elementLabels = map[string]string{
	"birthDate": "Born", "multipleBirthInteger": "Birth order", "deceasedDateTime": "Died", "deceasedBoolean": "Died",
	"DeathNotificationStatus": "Death notification", "telecom": "Contact details", "contact": "In an emergency",
	"generalPractitioner": "Practice", "NominatedPharmacy": "Pharmacy", "NHSCommunication": "Language",
}

var wordStart = regexp.MustCompile(`([a-z0-9])([A-Z])`)

// inWords returns the name of an element or an extension as words in lower case.
func inWords(name string) string { return strings.ToLower(wordStart.ReplaceAllString(name, "$1 $2")) }

// extensionName returns the last part of an extension's URL, without the prefix of its publisher.
func extensionName(extension gjson.Result) string {
	name := path.Base(extension.Get("url").Str)
	return name[strings.LastIndexByte(name, '-')+1:]
}

// describe returns the label and the words for a top-level element, or for one item of it.
func describe(name string, value gjson.Result) (label, words string) {
	if name == "extension" || name == "modifierExtension" {
		name, value = extensionName(value), withoutMembers(value, "url")
	}
	label = cmp.Or(elementLabels[name], Capital(inWords(name)))
	var main []string // the members that words has
	switch name {
	case "name":
		words = Join(", ", value.Get("family").Str, Join(" ", Texts(value.Get("given"))...))
		main = []string{"family", "given"}
		if use := value.Get("use"); use.Str == "usual" || !use.Exists() {
			main = append(main, "use")
		} else {
			label = "Other names"
		}
	case "address":
		words, main = Address(value), []string{"line", "city", "postalCode"}
	case "telecom":
		words, main = value.Get("value").Str, []string{"value"}
		if system := value.Get("system").Str; system == "phone" || system == "email" {
			label, main = Capital(system), append(main, "system")
		}
	}
	if main != nil {
		value = withoutMembers(value, main...)
	}
	return label, Join("; ", append([]string{words}, valuesOf(value, "")...)...)
}

// withoutMembers returns a copy of an object without some of its members.
func withoutMembers(object gjson.Result, names ...string) gjson.Result {
	if !object.IsObject() {
		return object
	}
	var kept []string
	for key, value := range object.ForEach {
		if !slices.Contains(names, key.Str) {
			kept = append(kept, key.Raw+":"+value.Raw)
		}
	}
	return gjson.Parse("{" + strings.Join(kept, ",") + "}")
}

// unlabelled matches the names that only give a value's FHIR type.
var unlabelled = regexp.MustCompile(`^(value([A-Z]\w*)?|extension|coding|identifier|display|text)$`)

// valuesOf returns the values within an element, each after the names that lead to it. It omits the IDs of elements.
func valuesOf(value gjson.Result, label string) (all []string) {
	if !value.IsObject() && !value.IsArray() {
		return []string{Join(": ", label, exactDate(value.String()))}
	}
	if value.IsObject() && value.Get("code").Type == gjson.String {
		all = append(all, Join(": ", label, codingWords(value)))
		value = withoutMembers(value, "code", "display", "system", "version")
	}
	// The code of an organisation says more than the type and the system that usually precede it.
	if code := value.Get("identifier.value"); code.Type == gjson.String {
		identifier := value.Get("identifier")
		words := code.Str
		if system := identifier.Get("system").Str; system != "" {
			words += " (" + path.Base(system) + ")"
		}
		all = append(all, Join(": ", label, words))
		all = append(all, valuesOf(withoutMembers(identifier, "value", "system"), label)...)
		value = withoutMembers(value, "identifier")
	}
	// The system of a contact's phone number or email address is the best label for it.
	if system := value.Get("system").Str; label == "telecom" && system != "" && value.Get("value").Exists() {
		label, value = system, withoutMembers(value, "system")
	}
	for key, inner := range value.ForEach {
		switch name := key.Str; {
		case name == "id":
		case value.IsArray() && inner.Get("url").Exists():
			innerLabel := Join(" ", label, inWords(extensionName(inner)))
			all = append(all, valuesOf(withoutMembers(inner, "url"), innerLabel)...)
		case value.IsArray(), unlabelled.MatchString(name):
			all = append(all, valuesOf(inner, label)...)
		case name == "system" && strings.Contains(inner.Str, "/"):
			all = append(all, Join(" ", label, name)+": "+path.Base(inner.Str))
		default:
			all = append(all, valuesOf(inner, Join(" ", label, inWords(name)))...)
		}
	}
	return all
}

// usualDisplays has the displays of the codes that are often sent without one, by the end of the system and the code.
var usualDisplays = map[string]string{
	"v2-0131 C":                        "Emergency contact",
	"UKCore-DeathNotificationStatus 1": "Informal",
	"UKCore-DeathNotificationStatus 2": "Formal",
	"UKCore-DeathNotificationStatus U": "Removed",
}

// codingWords returns a Coding as one text, such as "Braille (12 in Formats)".
func codingWords(coding gjson.Result) string {
	code, system := coding.Get("code").Str, coding.Get("system").Str
	system = system[strings.LastIndexByte(system, '/')+1:]
	source := Join(" in ", code, Join(" ", system, coding.Get("version").String()))
	if display := cmp.Or(coding.Get("display").String(), usualDisplays[system+" "+code]); display != "" {
		return display + " (" + source + ")"
	}
	return source
}

// exactDate is like Date, but keeps a time as it was written, with its seconds and its zone.
func exactDate(text string) string {
	if day, clock, _ := strings.Cut(text, "T"); Date(day) != day {
		return Join(" ", Date(day), clock)
	}
	return text
}
