package pointers

import (
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	fhirparams "vertebra/api/fhir/params"
)

// headerCondition holds the query of a conditional create.
const headerCondition = "If-None-Exist"

// maxCriteria limits the parameters of a condition, each of which is compared with every pointer of the patient.
const maxCriteria = 16

// condition is a parsed If-None-Exist header. All its criteria must hold, including repeated ones.
type condition struct {
	requester Requester
	// subjects holds the NHS numbers that the condition names. Each must be one of the patient's.
	subjects []fhir.Number
	criteria []func(storedPointer) bool
	// wanted follows the last criterion of each kind.
	wanted wanted
}

// parseCondition parses the value of If-None-Exist.
func parseCondition(header string, q Requester) (condition, error) {
	query, err := url.ParseQuery(conditionQuery(header))
	if err != nil {
		return condition{}, badCondition(headerCondition, "The query is malformed")
	}
	c := condition{requester: q, wanted: q.wanted(Producer)}
	for _, name := range slices.Sorted(maps.Keys(fhirparams.WithoutFormat(query))) {
		for _, value := range query[name] {
			if err := c.add(name, value); err != nil {
				return condition{}, err
			}
		}
	}
	switch n := len(c.subjects) + len(c.criteria); {
	case n == 0:
		return condition{}, badCondition(headerCondition, "The query has no parameters")
	case n > maxCriteria:
		err := badCondition(headerCondition, "The query has too many parameters")
		err.Issues[0] = err.Issues[0].WithLimit(maxCriteria, "parameters")
		return condition{}, err
	}
	return c, nil
}

// conditionQuery removes the "DocumentReference?" before a query. Some libraries put the base URL before that too.
func conditionQuery(header string) string {
	path, query, found := strings.Cut(header, "?")
	isOurs := path == "" || strings.HasSuffix("/"+path, "/DocumentReference")
	if found && isOurs && !strings.Contains(path, "=") {
		return query
	}
	return header
}

// add adds one parameter to the condition.
func (c *condition) add(name, value string) error {
	switch name {
	case paramSubject:
		number, ok := strings.CutPrefix(value, numberSystem+"|")
		if !ok {
			return badCondition(name, mismatch(subjectPattern))
		}
		c.subjects = append(c.subjects, fhir.Number(number))
	case paramType:
		if !c.requester.allowsType(value) {
			return (&params{audience: Producer}).badType()
		}
		c.criteria = append(c.criteria, func(p storedPointer) bool { return p.kind == value })
		c.wanted.types = labelsOf(value)
	case paramCategory:
		categories := strings.Split(value, ",")
		if slices.Contains(categories, "") {
			return badCondition(name, "A value is required")
		}
		c.criteria = append(c.criteria, func(p storedPointer) bool { return slices.Contains(categories, p.category) })
		c.wanted.categories = labelsOf(categories...)
	case "identifier":
		id := parseIdentifierToken(value)
		if id.value == "" {
			return badCondition(name, "A value is required")
		}
		c.criteria = append(c.criteria, id.identifies)
		c.wanted.identifiers = labelsOf(id.value)
	default:
		return badCondition(quoted(fhir.NewString(name)), "Extra inputs are not permitted")
	}
	return nil
}

// matches reports whether a pointer meets the condition, and is one that the producer's own search would return.
func (c condition) matches(p storedPointer) bool {
	if p.organisation != c.requester.Organisation() || !c.requester.allowsType(p.kind) {
		return false
	}
	for _, holds := range c.criteria {
		if !holds(p) {
			return false
		}
	}
	return true
}

// badCondition returns the error for an invalid parameter of If-None-Exist.
func badCondition(name, reason string) *RequestError {
	return reject(400, "invalid", CodeInvalidParameter, "Invalid query parameter ("+name+": "+reason+")", name)
}

// identifierToken is the value of the parameter identifier.
type identifierToken struct {
	system, value string
	// If hasSystem is not set, any system matches. Otherwise an empty system matches an identifier that has none.
	hasSystem bool
}

// parseIdentifierToken parses SYSTEM|VALUE or VALUE, and removes FHIR's escapes.
func parseIdentifierToken(text string) identifierToken {
	var t identifierToken
	var part []byte
	for i := 0; i < len(text); i++ {
		switch {
		case text[i] == '\\' && i+1 < len(text) && strings.IndexByte(`\|,$`, text[i+1]) >= 0:
			i++
			part = append(part, text[i])
		case text[i] == '|' && !t.hasSystem:
			t.system, t.hasSystem, part = string(part), true, nil
		default:
			part = append(part, text[i])
		}
	}
	t.value = string(part)
	return t
}

// identifies reports whether the token matches the pointer's masterIdentifier or one of its identifiers.
func (t identifierToken) identifies(p storedPointer) bool {
	return slices.ContainsFunc(identifiersOf(p.record.Body), func(id gjson.Result) bool {
		return id.Get("value").Str == t.value && (!t.hasSystem || id.Get("system").Str == t.system)
	})
}
