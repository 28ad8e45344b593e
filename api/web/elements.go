package web

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

// This file compares two Patients by whatever they contain, so that a page cannot miss a detail that it has no format for.

// factsOfElement maps an element or an extension to the labels of the facts that show parts of it.
var factsOfElement = map[string][]string{
	"name": {"Name", "Other names"}, "birthDate": {"Born"}, "gender": {"Gender"}, "deceasedDateTime": {"Died"},
	"multipleBirthInteger": {"Birth order"}, "address": {"Address"}, "telecom": {"Phone", "Email"},
	"contact": {"In an emergency"}, "generalPractitioner": {"Practice"}, "NominatedPharmacy": {"Pharmacy"},
	"NHSCommunication": {"Language"},
}

// elementLabels has the labels that do not follow from an element's name.
var elementLabels = map[string]string{
	"telecom": "Contact details", "contact": "Contacts", "generalPractitioner": "Registration",
	"NHSCommunication": "Communication", "deceasedDateTime": "Time of death",
}

var wordStart = regexp.MustCompile(`([a-z0-9])([A-Z])`)

// Label returns the name of a FHIR element or extension as words.
func Label(name string) string {
	return cmp.Or(elementLabels[name], Capital(strings.ToLower(wordStart.ReplaceAllString(name, "$1 $2"))))
}

// extensionName returns the last part of an extension's URL, without the prefix of its publisher.
func extensionName(extension gjson.Result) string {
	name := path.Base(extension.Get("url").Str)
	return name[strings.LastIndexByte(name, '-')+1:]
}

// leaf is a primitive value, with the names that lead to it.
type leaf struct{ label, value string }

// item is an element, or one entry of a list.
type item []leaf

func (i item) String() string {
	var parts []string
	for _, l := range i {
		parts = append(parts, Join(": ", l.label, l.value))
	}
	return strings.Join(parts, ", ")
}

// unlabelled matches the names that only give a value's FHIR type.
var unlabelled = regexp.MustCompile(`^(value([A-Z]\w*)?|extension|coding|identifier|display|text)$`)

// leavesOf returns the values within an element. It omits the IDs of elements, which the server chooses.
func leavesOf(value gjson.Result, label string) (all item) {
	if !value.IsObject() && !value.IsArray() {
		return item{{label, value.String()}}
	}
	if text := codingText(value); text != "" {
		return item{{label, text}}
	}
	value.ForEach(func(key, inner gjson.Result) bool {
		switch name := key.Str; {
		case name == "id", name == "url":
		case value.IsArray() && inner.Get("url").Exists():
			all = append(all, leavesOf(inner, Join(" ", label, strings.ToLower(Label(extensionName(inner)))))...)
		case value.IsArray(), unlabelled.MatchString(name):
			all = append(all, leavesOf(inner, label)...)
		case name == "system" && strings.Contains(inner.Str, "/"):
			all = append(all, leaf{Join(" ", label, name), path.Base(inner.Str)})
		default:
			all = append(all, leavesOf(inner, Join(" ", label, strings.ToLower(Label(name))))...)
		}
		return true
	})
	return all
}

// codingText returns a Coding that has a display as one text, such as "Braille (12 in Formats)". It returns "" for any
// other value, and for a Coding with further elements.
func codingText(value gjson.Result) string {
	display, code, system := value.Get("display").Str, value.Get("code").Str, value.Get("system").Str
	if display == "" || code == "" || system == "" || len(value.Map()) != 3 {
		return ""
	}
	return display + " (" + code + " in " + path.Base(system) + ")"
}

// elements returns the items of each element and extension, other than the record's own ID, number and metadata.
func (p Patient) elements() map[string][]item {
	all := map[string][]item{}
	p.ForEach(func(key, value gjson.Result) bool {
		for _, entry := range value.Array() {
			name, leaves := key.Str, leavesOf(entry, "")
			switch name {
			case "resourceType", "id", "meta":
				continue
			case "extension", "modifierExtension":
				name = extensionName(entry)
			case "identifier":
				leaves = slices.DeleteFunc(leaves, func(l leaf) bool { return l.value == p.Number() })
			}
			all[name] = append(all[name], leaves)
		}
		return true
	})
	return all
}

// Contrast is a detail in which two Patients differ, with the values that only one of them has.
type Contrast struct {
	Label  string
	Values [2][]string
}

// Contrasts returns the differences between two Patients that a page's facts do not show. Both lists of facts have the
// same labels. Texts count as equal if normal returns the same for them.
func Contrasts(patients [2]Patient, facts [2][]Fact, normal func(string) string) (all []Contrast) {
	elements := [2]map[string][]item{patients[0].elements(), patients[1].elements()}
	var names []string
	for _, side := range elements {
		for name := range side {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		a, b := elements[0][name], elements[1][name]
		only := [2][]item{without(a, b, normal), without(b, a, normal)}
		if len(only[0])+len(only[1]) == 0 || isShown(only, facts, factsOfElement[name], normal) {
			continue
		}
		c := Contrast{Label: Label(name)}
		if slices.ContainsFunc(facts[0], func(f Fact) bool { return f.Label == c.Label }) {
			c.Label += " in full"
		}
		for side, items := range only {
			for _, one := range items {
				c.Values[side] = append(c.Values[side], one.String())
			}
		}
		all = append(all, c)
	}
	return all
}

// without returns the items of a that have no counterpart in b.
func without(a, b []item, normal func(string) string) (rest []item) {
	key := func(i item) string {
		var leaves []string
		for _, l := range i {
			leaves = append(leaves, l.label+"="+normal(l.value))
		}
		slices.Sort(leaves) // the order of an object's members means nothing
		return strings.Join(leaves, "\n")
	}
	counterparts := map[string]int{}
	for _, one := range b {
		counterparts[key(one)]++
	}
	for _, one := range a {
		if k := key(one); counterparts[k] > 0 {
			counterparts[k]--
		} else {
			rest = append(rest, one)
		}
	}
	return rest
}

// isShown reports whether the facts with some labels differ, and have each value that only one side's items have.
func isShown(only [2][]item, facts [2][]Fact, labels []string, normal func(string) string) bool {
	var shown [2]string
	for side := range facts {
		for _, fact := range facts[side] {
			if slices.Contains(labels, fact.Label) && len(fact.Values) > 0 {
				shown[side] += normal(fact.Label + " " + strings.Join(fact.Values, " ") + " ")
			}
		}
	}
	if shown[0] == shown[1] {
		return false
	}
	for side, items := range only {
		others, text := slices.Concat(only[1-side]...), strings.ToLower(shown[side])
		for _, l := range slices.Concat(items...) {
			if !slices.Contains(others, l) && !l.isImplied() && !strings.Contains(text, strings.ToLower(normal(Date(l.value)))) {
				return false
			}
		}
	}
	return true
}

// isImplied reports whether a leaf adds nothing to a fact that differs: a new value has a new start, for example.
func (l leaf) isImplied() bool {
	switch l.label {
	case "period start", "system", "type":
		return true
	case "use":
		return l.value == "home" || l.value == "usual"
	}
	return false
}
