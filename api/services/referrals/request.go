package referrals

import (
	"encoding/base64"
	"mime"
	"regexp"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/params"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
)

// The systems of identifiers and codes.
const (
	serviceSystem  = "https://fhir.nhs.uk/Id/dos-service-id"
	odsSystem      = "https://fhir.nhs.uk/Id/ods-organization-code"
	eventSystem    = "https://fhir.nhs.uk/CodeSystem/message-events-bars"
	reasonSystem   = "https://fhir.nhs.uk/CodeSystem/message-reason-bars"
	categorySystem = "https://fhir.nhs.uk/CodeSystem/message-category-servicerequest"
	useCaseSystem  = "https://fhir.nhs.uk/CodeSystem/usecases-categories-bars"
)

var (
	// idPattern matches a FHIR ID or a service number.
	idPattern  = regexp.MustCompile(`^[A-Za-z0-9.-]{1,64}$`)
	odsPattern = regexp.MustCompile(`^[A-Za-z0-9]{1,20}$`)
)

// headers holds the organisation and the target service that an application's headers name.
type headers struct{ organisation, target string }

// readHeaders checks the ids of a request, and for an application its organisation and target.
func readHeaders(header access.Headers, caller access.Caller, targeted bool) (h headers, err error) {
	for _, name := range [...]string{"X-Request-Id", "X-Correlation-Id"} {
		switch id := header.Get(name); {
		case id == "":
			return h, badRequest("required", "The header "+name+" is missing")
		case !fhir.IsUUID(id):
			return h, badRequest("value", "The header "+name+" must be a UUID")
		}
	}
	if !isApplication(caller) {
		return h, nil
	}

	sent := header.Get("NHSD-End-User-Organisation")
	organisation, _ := fromBase64(sent)
	switch code := identifierIn(organisation.Get("identifier"), odsSystem); {
	case sent == "":
		return h, badRequest("required", "The header NHSD-End-User-Organisation is missing")
	case !odsPattern.MatchString(code):
		return h, badRequest("value", "The header NHSD-End-User-Organisation must be base64 of an Organization with an ODS code")
	case !strings.EqualFold(code, caller.Organisation):
		return h, forbidden("The header NHSD-End-User-Organisation must name the organisation of the access token")
	}
	h.organisation = strings.ToUpper(caller.Organisation)
	if !targeted {
		return h, nil
	}

	sent = header.Get("NHSD-Target-Identifier")
	target, encoded := fromBase64(sent)
	switch h.target = identifierIn(target, serviceSystem); {
	case sent == "":
		return h, badRequest("required", "The header NHSD-Target-Identifier is missing")
	case !encoded:
		return h, reject(400, "BAD_REQUEST", "invalid", "The header NHSD-Target-Identifier is not base64")
	case !idPattern.MatchString(h.target):
		return h, reject(400, "BAD_REQUEST", "structure", `The header NHSD-Target-Identifier must be base64 of {"system":"`+serviceSystem+`","value":"NUMBER"}`)
	}
	return h, nil
}

// fromBase64 decodes JSON from standard or URL-safe base64, with optional padding. value is nil if the JSON is invalid.
func fromBase64(text string) (value *fhir.Value, encoded bool) {
	text = strings.NewReplacer("-", "+", "_", "/").Replace(strings.TrimRight(text, "="))
	plain, err := base64.RawStdEncoding.DecodeString(text)
	if err != nil {
		return nil, false
	}
	value, _ = fhir.ParseJSON(plain)
	return value, true
}

func isJSON(contentType string) bool {
	kind, _, _ := mime.ParseMediaType(contentType)
	return kind == "application/fhir+json" || kind == "application/json"
}

// normaliseSystem normalises a system URL, because published examples vary in scheme and case.
func normaliseSystem(system string) string {
	return strings.ToLower(strings.TrimPrefix(strings.TrimPrefix(system, "https://"), "http://"))
}

// asList returns an array's items, or a single value as a list. Published examples use both forms.
func asList(v *fhir.Value) []*fhir.Value {
	if v == nil || v.Kind == fhir.KindArray {
		return v.List()
	}
	return []*fhir.Value{v}
}

// identifierIn returns the value of the first identifier with a system, or "".
func identifierIn(identifiers *fhir.Value, system string) string {
	for _, id := range asList(identifiers) {
		if normaliseSystem(id.Get("system").Str()) == normaliseSystem(system) {
			return id.Get("value").Str()
		}
	}
	return ""
}

// codesIn returns the concepts' codes in a system, or in all systems if that is "".
func codesIn(concepts *fhir.Value, system string) (codes []string) {
	for _, concept := range asList(concepts) {
		for _, coding := range asList(concept.Get("coding")) {
			if system == "" || normaliseSystem(coding.Get("system").Str()) == normaliseSystem(system) {
				codes = append(codes, coding.Get("code").Str())
			}
		}
	}
	return codes
}

// tokenIn returns the value of a system|value token, or "" if it has another system.
func tokenIn(token, system string) string {
	if sent, value, _ := params.Token(token); normaliseSystem(sent) == normaliseSystem(system) {
		return value
	}
	return ""
}

// instant parses a time that has a UTC offset.
func instant(text string) (time.Time, bool) {
	d, ok := fhir.ParseDateTime(text)
	return d.Time, ok && d.Offset != "" && d.Time.Year() >= 1970 && d.Time.Year() <= 9999
}

func timestamp(t time.Time) string { return string(fhir.AppendTimestamp(nil, t)) }

// parameters holds the query of a search.
type parameters map[string][]string

// one returns the value of a parameter that must not be repeated, or "" if an optional one is absent.
func (p parameters) one(name string, required bool) (string, error) {
	value, once := params.Single(p[name])
	switch value = strings.TrimSpace(value); {
	case !once:
		return "", badRequest("value", "The parameter "+name+" must come once")
	case value == "" && required:
		return "", badRequest("required", "The parameter "+name+" is missing")
	default:
		return value, nil
	}
}

// person parses patient:identifier.
func (p parameters) person() (fhir.Number, error) {
	token, err := p.one("patient:identifier", true)
	if err != nil {
		return "", err
	}
	if strings.Contains(token, "|") {
		token = tokenIn(token, people.NumberSystem)
	}
	n, ok := fhir.ReadNumber(token)
	if !ok {
		return "", badRequest("value", "The parameter patient:identifier must be "+people.NumberSystem+"| and a valid NHS number")
	}
	return n, nil
}

// withPlus restores the sign of an offset that a client has not escaped in a query.
func withPlus(value string) string { return strings.ReplaceAll(value, " ", "+") }
