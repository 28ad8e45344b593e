package web

import (
	"cmp"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir/calendar"
)

// Patient formats a FHIR Patient for display, as of the time Now.
type Patient struct {
	gjson.Result
	Now time.Time
}

// Fact is one labelled detail of a person. It has no values where none is recorded.
type Fact struct {
	Label  string
	Values []string
}

// Number is the NHS number.
func (p Patient) Number() string { return p.Get("id").Str }

// Restricted reports whether the record is restricted or very restricted.
func (p Patient) Restricted() bool {
	code := p.Get("meta.security.0.code").Str
	return code != "" && code != "U"
}

// UsualName is the HumanName that the person goes by.
func (p Patient) UsualName() gjson.Result {
	if usual := p.Get(`name.#(use=="usual")`); usual.Exists() {
		return usual
	}
	return p.Get("name.0")
}

// Name returns the usual name in patient banner format: OKAFOR, Margaret Adaeze (Mrs).
func (p Patient) Name() string {
	if name := Name(p.UsualName()); name != "" {
		return name
	}
	if p.Restricted() {
		return "Name not shown"
	}
	return "No name recorded"
}

// Name formats a FHIR HumanName.
func Name(name gjson.Result) string {
	text := Join(", ", strings.ToUpper(name.Get("family").Str), Join(" ", Texts(name.Get("given"))...))
	if title := Join(" ", Texts(name.Get("prefix"))...); title != "" && text != "" {
		text += " (" + title + ")"
	}
	return text
}

// Address formats a FHIR Address.
func Address(address gjson.Result) string {
	return Join(", ", append(Texts(address.Get("line")), address.Get("city").Str, address.Get("postalCode").Str)...)
}

// Concept is the text of a CodeableConcept, or else its first display or code.
func Concept(concept gjson.Result) string {
	return cmp.Or(concept.Get("text").Str, concept.Get("coding.0.display").Str, concept.Get("coding.0.code").Str)
}

// Organisation returns the display name of a Reference, or else its identifier.
func Organisation(reference gjson.Result) string {
	return cmp.Or(reference.Get("display").Str, reference.Get("identifier.value").Str)
}

// Extension returns the extension of an element whose URL ends in the name.
func Extension(of gjson.Result, name string) gjson.Result {
	return of.Get(`extension.#(url%"*` + name + `")`)
}

// Texts returns the strings of a JSON array.
func Texts(array gjson.Result) (texts []string) {
	for _, item := range array.Array() {
		texts = append(texts, item.Str)
	}
	return texts
}

// Born is the birth date.
func (p Patient) Born() string {
	if born := p.Get("birthDate").Str; born != "" {
		return Date(born)
	}
	if p.Restricted() {
		return "not shown"
	}
	return "not known"
}

// deathStatus returns the code of the death notification: 1 is informal, 2 is formal, and U is a removed one.
func (p Patient) deathStatus() string {
	status := Extension(Extension(p.Result, "DeathNotificationStatus"), "deathNotificationStatus")
	return status.Get("valueCodeableConcept.coding.0.code").Str
}

// Died returns the day of death, "(date not recorded)" for a death without one, or "" if no death is recorded.
func (p Patient) Died() string {
	if date := p.Get("deceasedDateTime").Str; date != "" {
		return day(date)
	}
	if p.Get("deceasedBoolean").Type == gjson.True || p.DeathSource() != "" {
		return "(date not recorded)"
	}
	return ""
}

// DeathSource says whether a registrar has confirmed the death. It is empty without a death notification.
func (p Patient) DeathSource() string {
	switch p.deathStatus() {
	case "1":
		return "Reported, but not yet confirmed by a registrar"
	case "2":
		return "Confirmed by a registrar"
	}
	return ""
}

// Age returns the current age or the age at death, in a suitable unit. It is empty if a date is partial or missing.
func (p Patient) Age() string {
	born, known := calendar.ParseDay(p.Get("birthDate").Str)
	until, prefix := calendar.DayOf(p.Now), ""
	if p.Died() != "" {
		died, dated := calendar.Parse(p.Get("deceasedDateTime").Str)
		until, prefix = died.First(), "died aged "
		known = known && dated && died.Precision >= calendar.ToDay
	}
	if !known || until < born {
		return ""
	}
	switch months, days := calendar.Age(born, until, calendar.Months), calendar.Age(born, until, calendar.Days); {
	case months >= 24:
		return prefix + count(months/12, "year")
	case months >= 12:
		return prefix + count(months, "month")
	case days >= 28:
		return prefix + count(days/7, "week")
	default:
		return prefix + count(days, "day")
	}
}

// Gender is the administrative gender.
func (p Patient) Gender() string { return cmp.Or(p.Get("gender").Str, "not stated") }

// Current returns the items of a list whose period has not ended.
func (p Patient) Current(list string) (items []gjson.Result) {
	for _, item := range p.Get(list).Array() {
		if !calendar.HasEnded(item.Get("period.end").Str, p.Now) {
			items = append(items, item)
		}
	}
	return items
}

// Language is the preferred language, and whether an interpreter is needed.
func (p Patient) Language() (language string, interpreter bool) {
	communication := Extension(p.Result, "NHSCommunication")
	return Concept(Extension(communication, "language").Get("valueCodeableConcept")),
		Extension(communication, "interpreterRequired").Get("valueBoolean").Bool()
}

// Facts returns the details other than name, birth, gender and death. The labels and their order are always the same.
func (p Patient) Facts() []Fact {
	fact := func(label string, items []gjson.Result, write func(gjson.Result) string) Fact {
		f := Fact{Label: label}
		for _, item := range items {
			text := write(item)
			if use := item.Get("use").Str; text != "" && use != "" && use != "home" {
				text += " (" + use + ")"
			}
			if text != "" {
				f.Values = append(f.Values, text)
			}
		}
		return f
	}
	telecom := func(label, system string) Fact {
		return fact(label, p.Current(`telecom.#(system=="`+system+`")#`), func(t gjson.Result) string { return t.Get("value").Str })
	}
	language, _ := p.Language()
	return []Fact{
		fact("Address", p.Current("address"), Address),
		telecom("Phone", "phone"),
		telecom("Email", "email"),
		fact("In an emergency", p.Current("contact"), func(c gjson.Result) string { return Join(", ", Texts(c.Get("telecom.#.value"))...) }),
		fact("Practice", p.Get("generalPractitioner").Array(), Organisation),
		fact("Pharmacy", Extension(p.Result, "NominatedPharmacy").Get("valueReference").Array(), Organisation),
		fact("Language", []gjson.Result{{}}, func(gjson.Result) string { return language }),
		fact("Other names", p.Get(`name.#(use!="usual")#`).Array(), Name),
	}
}
