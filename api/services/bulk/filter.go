package bulk

import (
	"cmp"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/fhir/params"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
)

// predicate reports whether a resource matches at a given time.
type predicate func(r service.Resource, now time.Time) bool

// parameter compiles one value of a filter parameter. It returns nil if the value is invalid.
type parameter func(value string) predicate

// parameters lists the filter parameters of each type. Every type also supports _content.
var parameters = map[string]map[string]parameter{
	"Patient": {
		"gender": oneOf("gender", "male", "female", "other", "unknown"), "birthdate": date("birthDate"), "age": age, "address-postalcode": postcode,
		"general-practitioner": practice, "deceased": deceased,
	},
	"DocumentReference":  {"type": token("type"), "custodian": organisation("custodian")},
	"Immunization":       {"target-disease": token("protocolApplied.#.targetDisease"), "date": date("occurrenceDateTime"), "vaccine-type": kind, "vaccine-code": token("vaccineCode")},
	"MedicationRequest":  {"status": oneOf("status"), "authoredon": date("authoredOn"), "code": token("medicationCodeableConcept")},
	"MedicationDispense": {"whenhandedover": date("whenHandedOver"), "code": suppliedOrOrdered},
	"ServiceRequest":     {"status": oneOf("status"), "authored": date("authoredOn")},
	"Appointment":        {"status": oneOf("status"), "date": date("start")},
	"Communication":      {"category": token("category"), "sent": date("sent")},
	"DeviceUseStatement": {
		"device": device, "lot-number": lotNumber, "status": oneOf("status", "active", "completed", "entered-in-error"),
	},
	"Encounter": {
		"code": token("type"), "class": token("class"), "reason-code": token("reasonCode"), "date": date("period"),
		"status": oneOf("status", statusCodes.encounter...),
	},
	"Condition": {
		"code": token("code"), "date": date("onsetDateTime", "onsetPeriod", "recordedDate"),
		"verification-status": oneOf("verificationStatus", statusCodes.verification...),
		"clinical-status":     oneOf("clinicalStatus", statusCodes.clinical...),
	},
	"Procedure": {
		"code": token("code"), "date": date("performedDateTime", "performedPeriod"),
		"status": oneOf("status", statusCodes.procedure...),
	},
	"Observation": {
		"code": token("code"), "date": date("effectiveDateTime", "effectivePeriod", "effectiveInstant", "issued"),
		"status": oneOf("status", statusCodes.observation...),
	},
}

// dateParameters are the names under which types have a filter on the date of their event.
var dateParameters = []string{"date", "authoredon", "whenhandedover", "authored", "sent"}

// eventDate returns the parameter that compares the date of a type's event. It returns nil for a Patient.
func eventDate(resourceType string) parameter {
	switch resourceType {
	case "DocumentReference":
		return date("date")
	case "DeviceUseStatement":
		return date("timingPeriod.start")
	}
	for _, name := range dateParameters {
		if p := parameters[resourceType][name]; p != nil {
			return p
		}
	}
	return nil
}

// Limits on a filter.
const maxFilterBytes, maxFilterValues = 4096, 100

// filter is a query such as Patient?gender=female&age=ge68.
type filter struct {
	resourceType string
	// all is a conjunction of disjunctions.
	all [][]predicate
	// If set, fine names a parameter that would reveal more than a pseudonymised export contains.
	fine string
	// statuses are the codes that status and verification-status name.
	statuses []string
	// byAge and byContent are set if the filter has the parameter age or _content.
	byAge, byContent bool
	// byPractice is set if the filter has the parameter general-practitioner.
	byPractice bool
	// byDate is set if the filter has one of dateParameters.
	byDate bool
	// If set, view reduces a resource to what the filter may see.
	view func(service.Resource) service.Resource
}

// tooFine returns the name of a parameter that a pseudonymised export for the purpose must reject, or "".
func (f filter) tooFine(purpose string) string {
	if f.byPractice && purpose != "planning" {
		return "general-practitioner"
	}
	return f.fine
}

// fits reports whether a resource matches the filter at a time.
func (f filter) fits(r service.Resource, now time.Time) bool {
	if f.view != nil && r.Type == f.resourceType {
		r = f.view(r)
	}
	return r.Type == f.resourceType && !slices.ContainsFunc(f.all, func(any []predicate) bool {
		return !slices.ContainsFunc(any, func(t predicate) bool { return t(r, now) })
	})
}

// typeNamed returns the canonical spelling of a supported resource type.
func typeNamed(name string) (string, error) {
	for known := range parameters {
		if strings.EqualFold(known, strings.TrimSpace(name)) {
			return known, nil
		}
	}
	return "", unsupported("The type '%s' is not supported: there are %s", quoted(name), strings.Join(slices.Sorted(maps.Keys(parameters)), ", "))
}

// quoted prepares a client's text for an error message. It masks digits, which may be personal data.
func quoted(name string) string {
	return strings.Map(func(c rune) rune {
		if c >= '0' && c <= '9' {
			return '#'
		}
		return c
	}, fhir.Truncate(name))
}

func parseFilter(text string) (f filter, err error) {
	if len(text) > maxFilterBytes {
		return f, invalid("A filter has at most %d bytes", maxFilterBytes)
	}
	name, query, _ := strings.Cut(text, "?")
	if f.resourceType, err = typeNamed(name); err != nil {
		return f, err
	}
	count := 0
	for pair := range strings.SplitSeq(query, "&") {
		name, values, _ := strings.Cut(pair, "=")
		if unescaped, err := url.PathUnescape(values); err == nil {
			values = unescaped
		}
		name = strings.ToLower(strings.TrimSpace(name))
		made := parameters[f.resourceType][name]
		switch {
		case name == "" && values == "":
			continue
		case name == "_content":
			made, f.fine, f.byContent = content, name, true
		case slices.Contains([]string{"_sort", "_count", "_include", "_revinclude", "_summary", "_elements", "_total", "_contained"}, name):
			return f, invalid("A filter takes no result parameter such as %s", name)
		case made == nil:
			return f, unsupported("%s has no filter '%s': it has %s and _content", f.resourceType, quoted(name),
				strings.Join(slices.Sorted(maps.Keys(parameters[f.resourceType])), ", "))
		}
		var any []predicate
		for value := range strings.SplitSeq(values, ",") {
			value = strings.TrimSpace(value)
			if count++; count > maxFilterValues {
				return f, invalid("A filter has at most %d values", maxFilterValues)
			}
			t := made(value)
			if value == "" || t == nil {
				return f, invalid("A value of the filter %s of %s is empty or malformed", name, f.resourceType)
			}
			switch {
			case name == "address-postalcode" && isFinerThanDistrict(value), asksForDropped(name, value):
				f.fine = name
			case name == "general-practitioner":
				f.byPractice = true
			case name == "status" || name == "verification-status":
				f.statuses = append(f.statuses, codeOf(value))
			case name == "age":
				f.byAge = true
			case slices.Contains(dateParameters, name):
				f.byDate = true
			}
			any = append(any, t)
		}
		f.all = append(f.all, any)
	}
	return f, nil
}

// anyItem reports whether v, or any element of its nested arrays, satisfies fits.
func anyItem(v gjson.Result, fits func(gjson.Result) bool) bool {
	if v.IsArray() {
		return slices.ContainsFunc(v.Array(), func(item gjson.Result) bool { return anyItem(item, fits) })
	}
	return v.Exists() && fits(v)
}

// token compares codings with code, system|code, |code or system|.
func token(paths ...string) parameter {
	return func(value string) predicate {
		system, code, both := params.Token(value)
		system, code = strings.TrimSpace(system), strings.TrimSpace(code)
		fits := func(coding gjson.Result) bool {
			// String also reads a code that an earlier release stored as a JSON number.
			return (!both || strings.TrimSpace(coding.Get("system").Str) == system) &&
				(code == "" || strings.TrimSpace(coding.Get("code").String()) == code)
		}
		return func(r service.Resource, _ time.Time) bool {
			return slices.ContainsFunc(paths, func(path string) bool {
				return anyItem(gjson.GetBytes(r.Body, path), func(c gjson.Result) bool { return fits(c) || anyItem(c.Get("coding"), fits) })
			})
		}
	}
}

// suppliedOrOrdered is like token, for the product of a MedicationDispense or the one that was ordered, which is its Kind.
func suppliedOrOrdered(value string) predicate {
	supplied := token("medicationCodeableConcept")(value)
	system, code, both := params.Token(value)
	code = strings.TrimSpace(code)
	otherSystem := both && strings.TrimSpace(system) != "http://snomed.info/sct"
	if code == "" || otherSystem {
		return supplied
	}
	return func(r service.Resource, now time.Time) bool { return r.Kind == code || supplied(r, now) }
}

// organisation compares references with an ODS code, optionally prefixed by its system or "Organization/".
func organisation(path string) parameter {
	return func(value string) predicate {
		code := value[strings.LastIndexAny(value, "|/")+1:]
		return func(r service.Resource, _ time.Time) bool {
			return anyItem(gjson.GetBytes(r.Body, path), func(v gjson.Result) bool { return code != "" && strings.EqualFold(v.Get("identifier.value").Str, code) })
		}
	}
}

// practice is like organisation, for a Patient's current practice.
func practice(value string) predicate {
	code := value[strings.LastIndexAny(value, "|/")+1:]
	return func(r service.Resource, now time.Time) bool {
		return code != "" && strings.EqualFold(people.CurrentPractice(r.Body, now), code)
	}
}

// date compares the first of the fields that is present: a date, a time or a period. It matches if the field and the
// value overlap. Two times are compared as instants; otherwise a time stands for its British day.
func date(paths ...string) parameter {
	return func(value string) predicate {
		bound, value := params.CutPrefixFold(strings.ReplaceAll(value, " ", "+"))
		asked, ok := calendar.Parse(value)
		if !ok {
			return nil
		}
		first, last := asked.First(), asked.Last()
		compare := func(text string) int {
			switch has, _ := calendar.Parse(text); {
			case has.HasTime() && asked.HasTime():
				return has.Start.Compare(asked.Start)
			case has.Last() < first:
				return -1
			case has.First() > last:
				return 1
			}
			return 0
		}
		return func(r service.Resource, _ time.Time) bool {
			for _, path := range paths {
				v := gjson.GetBytes(r.Body, path)
				if start, end := cmp.Or(v.Str, v.Get("start").Str), cmp.Or(v.Str, v.Get("end").Str); start != "" || end != "" {
					return (!bound.Lower() || end == "" || compare(end) >= 0) && (!bound.Upper() || start == "" || compare(start) <= 0)
				}
			}
			return false
		}
	}
}

// age compares the age in whole years on the British day of now. A partial birth date counts as its first day, and a
// patient who was born later has no age.
func age(value string) predicate {
	bound, value := params.CutPrefixFold(value)
	asked, err := strconv.Atoi(value)
	if err != nil || asked < 0 {
		return nil
	}
	return func(r service.Resource, now time.Time) bool {
		born, _, ok := calendar.ParseDays(fhir.StringField(r.Body, "birthDate"))
		years := calendar.Age(born, calendar.DayOf(now), calendar.Years)
		return ok && years >= 0 && (!bound.Lower() || years >= asked) && (!bound.Upper() || years <= asked)
	}
}

func deceased(value string) predicate {
	if value = strings.ToLower(value); value != "true" && value != "false" {
		return nil
	}
	return func(r service.Resource, _ time.Time) bool { return people.DeathOf(r.Body).Dead == (value == "true") }
}

// device compares the GTIN of an implant, which the value may give in any of its lengths.
func device(value string) predicate {
	gtin, ok := service.ParseGTIN(value)
	if !ok {
		return nil
	}
	return func(r service.Resource, _ time.Time) bool {
		return deviceOf(r).Get("udiCarrier.0.deviceIdentifier").Str == gtin
	}
}

// lotNumber compares the lot of an implant by its letters and digits, as a recall does.
func lotNumber(value string) predicate {
	lot := service.FoldLot(value)
	if lot == "" {
		return nil
	}
	return func(r service.Resource, _ time.Time) bool {
		return service.FoldLot(deviceOf(r).Get("lotNumber").Str) == lot
	}
}

func deviceOf(r service.Resource) gjson.Result {
	return gjson.GetBytes(r.Body, `contained.#(resourceType=="Device")`)
}

func kind(value string) predicate {
	return func(r service.Resource, _ time.Time) bool { return strings.EqualFold(r.Kind, value) }
}

func content(value string) predicate {
	text := fhir.ParseContent(strings.ReplaceAll(value, "+", " "))
	if len(text) == 0 {
		return nil
	}
	return func(r service.Resource, _ time.Time) bool { return text.In(r.Body) }
}
