package retrieval

import (
	"cmp"
	"encoding/base64"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/directory"
)

// The headers that every request must have.
const (
	headerFrom          = "Ssp-From"
	headerTo            = "Ssp-To"
	headerInteraction   = "Ssp-InteractionID"
	headerTrace         = "Ssp-TraceID"
	headerAuthorization = "Authorization"
)

var requiredHeaders = []string{headerFrom, headerTo, headerInteraction, headerTrace, headerAuthorization}

// request is a request on its way to a provider.
type request struct {
	method, target string
	header         http.Header
	interaction    string
	claims         claims

	// route sets these fields. custodians lists the organisations whose documents the receiver holds.
	sender, receiver directory.System
	url              *url.URL
	custodians       []string

	body []byte
}

// claims are the unverified claims of a request's JWT. They are audited and may narrow access, but never grant it.
type claims struct {
	user string
	// patient is requesting_patient. It is nil if the claim is absent.
	patient *fhir.Value
}

func isDocumentRequest(r *http.Request) bool {
	return directory.CanonicalInteraction(r.Header.Get(headerInteraction)) == directory.DocumentInteraction
}

// parseRequest checks the headers of a request.
func parseRequest(method, target string, header http.Header, now time.Time) (*request, error) {
	q := &request{method: method, target: target, header: header,
		interaction: directory.CanonicalInteraction(header.Get(headerInteraction))}
	for _, name := range requiredHeaders {
		value, valid := header.Get(name), false
		switch name {
		case headerFrom, headerTo:
			valid = directory.IsASID(value)
		case headerAuthorization:
			q.claims, valid = parseClaims(value, now)
		default:
			valid = isPrintable(value)
		}
		if !valid || len(header.Values(name)) != 1 {
			return nil, badHeader(name)
		}
	}
	return q, nil
}

func isPrintable(text string) bool {
	return text != "" && len(text) <= 256 && !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' })
}

// parseClaims reads a bearer JWT that has not expired. The cluster's own access tokens have at most one dot, so they
// are rejected here and cannot reach a provider.
func parseClaims(authorization string, now time.Time) (_ claims, ok bool) {
	scheme, token, _ := strings.Cut(authorization, " ")
	parts := strings.SplitN(strings.TrimSpace(token), ".", 4)
	if !strings.EqualFold(scheme, "Bearer") || len(parts) != 3 || strings.ContainsAny(parts[2], " ,") {
		return claims{}, false
	}
	payload := decodeSegment(parts[1])
	if decodeSegment(parts[0]) == nil || payload == nil {
		return claims{}, false
	}
	if exp := payload.Get("exp"); exp != nil {
		if seconds, err := strconv.ParseFloat(exp.Text, 64); err != nil || seconds < float64(now.Unix()) {
			return claims{}, false
		}
	}
	c := claims{user: payload.Get("sub").Str()}
	if patient := payload.Get("requesting_patient"); patient != nil && patient.Kind != fhir.KindNull {
		c.patient = patient
	}
	return c, true
}

// decodeSegment returns the JSON object in a segment of a JWT, or nil.
func decodeSegment(segment string) *fhir.Value {
	text, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(segment, "="))
	if err != nil {
		return nil
	}
	v, err := fhir.ParseJSON(text)
	if err != nil || v.Kind != fhir.KindObject {
		return nil
	}
	return v
}

// targetOf returns the URL that follows the prefix. If the whole URL is percent-encoded, it is decoded once.
func targetOf(u *url.URL) string {
	target := strings.TrimPrefix(cmp.Or(u.RawPath, u.EscapedPath()), prefix+"/")
	scheme, _, _ := strings.Cut(target, "/")
	if !strings.HasSuffix(scheme, ":") || strings.Contains(scheme, "%") {
		target = directory.Unescape(target)
	}
	switch {
	case u.RawQuery == "" && !u.ForceQuery:
		return target
	case strings.Contains(target, "?"):
		return target + "&" + u.RawQuery
	}
	return target + "?" + u.RawQuery
}

// changesData reports whether a request may change the provider's data. Structured records are read with POST.
func changesData(r *http.Request) bool {
	return r.Method != http.MethodGet && !slices.Contains([]string{getRecord, migrateRecord}, r.Header.Get(headerInteraction))
}
