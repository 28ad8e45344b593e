package events

import (
	"net/url"
	"slices"
	"strconv"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/params"
	"vertebra/storage/record"
)

// Rule determines which patients a generic subscription covers.
type Rule string

// The rules of generic subscriptions.
const (
	// ByPractice selects the patients of a practice.
	ByPractice Rule = "GP_GP_GP"
	// ByAuthority selects the residents of a local authority.
	ByAuthority Rule = "UHV_POSTCODE_LACODE"
	// ByPracticeCCG selects the patients of a commissioning group's practices.
	ByPracticeCCG Rule = "CHO_GP_CCG"
	// ByPostcodeCCG selects the residents of a commissioning group's area.
	ByPostcodeCCG Rule = "CHO_POSTCODE_CCG"
	// ByCountry selects the residents of a country.
	ByCountry Rule = "COUNTRYCODE"
)

// criteriaStart is the required prefix of the criteria.
const criteriaStart = "/Bundle?type=message"

// numberParameter is the value of Patient.identifier before the number.
const numberParameter = "http://fhir.nhs.net/Id/nhs-number|"

// Limits of the criteria.
const (
	maxCriteriaBytes = 4096
	maxEvents        = 100
	maxAges          = 2
	maxTagBytes      = 100
)

// Criteria selects the events of a message subscription. An explicit subscription names one patient, and a generic one
// has a Rule.
type Criteria struct {
	// Service is the optional serviceType. It does not affect which events match.
	Service string
	// Person is set in an explicit subscription only.
	Person fhir.Number
	// Rule and Organisation are set in a generic subscription only.
	Rule         Rule
	Organisation string
	// Events lists the event types. A generic subscription has exactly one.
	Events []string
	Ages   []Age
	// If set, Registered selects patients with or without a practice.
	Registered *bool
	Tag        string
}

// Age is an exclusive bound on a patient's age in whole years.
type Age struct {
	// Below makes it an upper bound.
	Below bool
	Years int
}

// Holds reports whether an age is within the bound.
func (a Age) Holds(years int) bool {
	if a.Below {
		return years < a.Years
	}
	return years > a.Years
}

// Explicit reports whether the criteria name a patient.
func (c Criteria) Explicit() bool { return c.Person != "" }

// ParseCriteria parses Subscription.criteria. The error is an *fhir.Issue that names the invalid parameter.
func ParseCriteria(s string) (Criteria, error) {
	rest, ok := strings.CutPrefix(s, criteriaStart)
	const malformed = "criteria must begin with " + criteriaStart + "&"
	if len(s) > maxCriteriaBytes {
		return Criteria{}, badCriteria(malformed).WithLimit(maxCriteriaBytes, "bytes of criteria")
	}
	if !ok || rest == "" || rest[0] != '&' {
		return Criteria{}, badCriteria(malformed)
	}
	p := criteriaParser{}
	for part := range strings.SplitSeq(rest[1:], "&") {
		name, value, ok := strings.Cut(part, "=")
		value, malformed := url.PathUnescape(value) // values may be percent-encoded
		if !ok || value == "" || malformed != nil {
			return Criteria{}, badCriteria("criteria parameter without a value: " + fhir.Truncate(name))
		}
		if err := p.parameter(name, value); err != nil {
			return Criteria{}, err
		}
	}
	return p.criteria, p.whole()
}

type criteriaParser struct {
	criteria                           Criteria
	services, people, rules, orgs, gps int
	tags                               int
}

func (p *criteriaParser) parameter(name, value string) error {
	switch name {
	case "serviceType":
		p.services++
		p.criteria.Service = value
		switch value {
		case "GP", "CHO", "UHV", "EPCHR":
			return nil
		}
		return badCriteria("serviceType must be GP, CHO, UHV or EPCHR")
	case "Patient.identifier":
		return p.person(value)
	case "MessageHeader.event":
		if _, ok := messageType(value); !ok {
			return badCriteria("MessageHeader.event is not a known event: " + unknownEvent(value, messageNames()))
		}
		if len(p.criteria.Events) == maxEvents {
			return badCriteria("MessageHeader.event comes too often").WithLimit(maxEvents, "events")
		}
		p.criteria.Events = append(p.criteria.Events, value)
		return nil
	case "subscriptionRuleType":
		p.rules++
		p.criteria.Rule = Rule(value)
		switch p.criteria.Rule {
		case ByPractice, ByAuthority, ByPracticeCCG, ByPostcodeCCG, ByCountry:
			return nil
		}
		return badCriteria("subscriptionRuleType must be GP_GP_GP, UHV_POSTCODE_LACODE, CHO_GP_CCG, CHO_POSTCODE_CCG or COUNTRYCODE")
	case "Organization.identifier":
		return p.organisation(value)
	case "Patient.age":
		return p.age(value)
	case "GPRegistration":
		p.gps++
		registered := value == "RegisteredOnly"
		if !registered && value != "UnregisteredOnly" {
			return badCriteria("GPRegistration must be RegisteredOnly or UnregisteredOnly")
		}
		p.criteria.Registered = &registered
		return nil
	case "tag":
		p.tags++
		p.criteria.Tag = value
		if len(value) > maxTagBytes || strings.ContainsFunc(value, notInTag) {
			return badCriteria("tag must be at most 100 letters, digits, hyphens, underscores, bars and commas")
		}
		return nil
	}
	return badCriteria("criteria parameter is not supported: " + fhir.Truncate(name))
}

func (p *criteriaParser) person(value string) error {
	p.people++
	text, ok := strings.CutPrefix(value, numberParameter)
	number, valid := fhir.ParseNumber(text)
	if !ok || !valid {
		return badCriteria("Patient.identifier must be " + numberParameter + " and a valid NHS number")
	}
	p.criteria.Person = number
	return nil
}

// organisation parses a code with an optional system.
func (p *criteriaParser) organisation(value string) error {
	p.orgs++
	_, value, _ = params.Token(value)
	if !isCode(value) {
		return badCriteria("Organization.identifier must be a code of letters and digits")
	}
	p.criteria.Organisation = strings.ToUpper(value)
	return nil
}

// isCode reports whether s may be the code of an organisation, an area or a mailbox.
func isCode(s string) bool {
	const longest = 20
	if s == "" || len(s) > longest {
		return false
	}
	for _, c := range []byte(s) {
		if (c < '0' || c > '9') && (c < 'A' || c > 'Z') && (c < 'a' || c > 'z') {
			return false
		}
	}
	return true
}

func (p *criteriaParser) age(value string) error {
	const oldest = 150
	bound, below := strings.CutPrefix(value, "lt")
	if !below {
		var above bool
		if bound, above = strings.CutPrefix(value, "gt"); !above {
			return badCriteria("Patient.age must be lt or gt and a number of years")
		}
	}
	years, err := strconv.Atoi(bound)
	if err != nil || !digits(bound) || years > oldest {
		return badCriteria("Patient.age must be lt or gt and a number of years")
	}
	if len(p.criteria.Ages) == maxAges {
		return badCriteria("Patient.age comes more than twice")
	}
	p.criteria.Ages = append(p.criteria.Ages, Age{below, years})
	return nil
}

func notInTag(r rune) bool {
	return r != '-' && r != '_' && r != '|' && r != ',' && (r < '0' || r > '9') && (r < 'A' || r > 'Z') && (r < 'a' || r > 'z')
}

// whole checks the number and combination of the parameters.
func (p *criteriaParser) whole() error {
	explicit, generic := p.people > 0, p.rules > 0 || p.orgs > 0
	switch {
	case p.services > 1:
		return badCriteria("serviceType must come exactly once")
	case p.people > 1:
		return badCriteria("Patient.identifier must come exactly once")
	case explicit && generic:
		return badCriteria("Patient.identifier cannot stand beside subscriptionRuleType or Organization.identifier")
	case !explicit && !generic:
		return badCriteria("Patient.identifier or subscriptionRuleType must be given")
	case len(p.criteria.Events) == 0:
		return badCriteria("MessageHeader.event must be given")
	case p.gps > 1:
		return badCriteria("GPRegistration comes more than once")
	case p.tags > 1:
		return badCriteria("tag comes more than once")
	}
	if explicit {
		return nil
	}
	switch {
	case p.rules != 1:
		return badCriteria("subscriptionRuleType must come exactly once")
	case p.orgs != 1:
		return badCriteria("Organization.identifier must come exactly once")
	case len(p.criteria.Events) != 1:
		return badCriteria("MessageHeader.event must come exactly once in a generic subscription")
	case p.criteria.Rule == ByCountry && !slices.Contains([]string{england, wales, scotland, northernIreland, channelIslands, isleOfMan}, p.criteria.Organisation):
		return badCriteria("Organization.identifier is not the code of a country")
	}
	return nil
}

// subject returns the patient of an explicit subscription, or "".
func (c Criteria) subject() record.Subject { return record.Subject(c.Person) }
