package referrals

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"vertebra/api/fhir"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
)

const (
	ersPatientSystem = "http://fhir.nhs.net/Id/nhs-number"
	ersServiceSystem = "http://fhir.nhs.net/Id/ers-service"
	ersRequestSystem = "https://fhir.nhs.uk/Id/ers-request-id"
	ubrnSystem       = "https://fhir.nhs.uk/Id/UBRN"
	// ersDefinition and ersCodeSystem start the URLs of the national profiles and code systems.
	ersDefinition = "https://fhir.nhs.uk/STU3/StructureDefinition/"
	ersCodeSystem = "https://fhir.nhs.uk/STU3/CodeSystem/eRS-"
	// eReferralURL is the extension that marks the R4 forms of an e-referral and its bookings.
	eReferralURL = "urn:vertebra:e-referral"

	bookingDescription = "e-Referral Appointment"
)

func (s *ersServer) url(path string) string { return s.env.Server.BaseURL() + ersPrefix + "/" + path }

// extension returns an extension with one element, or nil if the value is nil.
func extension(url, element string, value *fhir.Value) *fhir.Value {
	if value == nil {
		return nil
	}
	return fhir.Object("url", url, element, value)
}

func ersExtension(name, element string, value *fhir.Value) *fhir.Value {
	return extension(ersDefinition+"Extension-eRS-"+name+"-1", element, value)
}

// ersMeta returns a meta element with a national profile, and with a version unless that is 0.
func ersMeta(profile string, version uint64) *fhir.Value {
	meta := fhir.Object("profile", fhir.Array(fhir.NewString(ersDefinition+"eRS-"+profile+"-1")))
	if version != 0 {
		meta.SetFirst("versionId", fhir.NewString(strconv.FormatUint(version, 10)))
	}
	return meta
}

// ersCoding returns a code of a national system, with its words as the display.
func ersCoding(system, code string) *fhir.Value {
	return fhir.Object("system", ersCodeSystem+system+"-1", "code", code, "display", displayOf(code))
}

// displayOf returns the words of a code, such as "Not Booked" for NOT_BOOKED.
func displayOf(code string) string {
	words := strings.FieldsFunc(code, func(r rune) bool { return r == '_' })
	for i, word := range words {
		_, initial := utf8.DecodeRuneInString(word)
		words[i] = word[:initial] + strings.ToLower(word[initial:])
	}
	return cmp.Or(strings.Join(words, " "), code)
}

// localConcept returns a code of a system below the base URL, or nil for an empty code.
func (s *ersServer) localConcept(system, code string) *fhir.Value {
	if code == "" {
		return nil
	}
	return concept(fhir.Object("system", s.url("CodeSystem/"+system), "code", code, "display", displayOf(code)))
}

// reasonOf returns the reason for a rejection or a cancellation, or nil.
func (s *ersServer) reasonOf(c choice) *fhir.Value {
	if c.State == stateRejected {
		return s.localConcept("APPOINTMENT-CANCELLATION-REASON", c.Decision.Reason)
	}
	return s.localConcept("REFERRAL-CANCELLATION-REASON", c.Decision.Reason)
}

func identifiedBy(system, value string) *fhir.Value {
	return fhir.Object("identifier", identifier(system, value))
}

// namedService returns a reference to a service on a shortlist.
func namedService(shortlist *fhir.Value, system, number string) *fhir.Value {
	return fhir.Object("identifier", identifier(system, number), "display", optional(shortlist.Get(nameKey(number)).Str()))
}

func participants(actors ...*fhir.Value) *fhir.Value {
	all := fhir.Array()
	for _, actor := range actors {
		all.Items = append(all.Items, fhir.Object("actor", actor, "status", "accepted"))
	}
	return all
}

// ersList returns a List resource.
func ersList(profile string, entries []*fhir.Value, notes ...string) *fhir.Value {
	list := fhir.Object("resourceType", "List", "meta", ersMeta(profile, 0), "status", "current", "mode", "snapshot")
	for _, text := range notes {
		list.Set("note", fhir.Array(append(list.Get("note").List(), fhir.Object("text", text))...))
	}
	list.Set("entry", fhir.Array(entries...))
	if len(entries) == 0 {
		list.Set("emptyReason", concept(fhir.Object("system", "http://hl7.org/fhir/ValueSet/list-empty-reason",
			"code", "nilknown", "display", "no results")))
	}
	return list
}

// ersView renders e-referrals in STU3 for one caller.
type ersView struct {
	*ersServer
	caller ersCall
	// hidden is nil unless the patient is restricted.
	hidden *people.Redaction
}

func (s *ersServer) viewFor(c ersCall, p person) ersView { return ersView{s, c, p.Redaction} }

func (v ersView) response(e episode) fhir.Response {
	return fhir.Response{Status: 200, Version: e.Referral.Version, Body: v.referralRequest(e).JSON()}
}

func (v ersView) cancellation(e episode) fhir.Response {
	updated := fhir.Array(fhir.Object("name", "updatedReferralRequest", "resource", v.referralRequest(e)))
	if e.Released {
		updated.Items = append(updated.Items,
			fhir.Object("name", "updatedAppointment", "resource", e.appointment(e.Booking.ID)))
	}
	body := fhir.Object("resourceType", "Parameters", "meta", ersMeta("CancelReferral-Response-Parameters", 0),
		"parameter", updated)
	return fhir.Response{Status: 200, Version: e.Referral.Version, Body: body.JSON()}
}

func (v ersView) referralRequest(e episode) *fhir.Value {
	r, c := e.Referral, e.Referral.Choice
	contained := fhir.Array(v.shortlist(e))
	extensions := fhir.Array(
		ersExtension("ReferralPriority", "valueCodeableConcept", concept(ersCoding("Priority", c.Priority))),
		ersExtension("ReferralShortlist", "valueReference", fhir.Object("reference", "#shortlist")),
		ersExtension("ReferralState", "extension", fhir.Array(
			extension("state", "valueCoding", ersCoding("ReferralState", c.State)),
			extension("reason", "valueCoding", v.reasonOf(c).Get("coding").At(0)),
			v.comments(c.Decision))))
	if e.Booking.Version != 0 {
		contained.Items = append(contained.Items, e.appointment("appointment"))
		extensions.Items = append(extensions.Items,
			ersExtension("Appointment", "valueReference", fhir.Object("reference", "#appointment")),
			ersExtension("Appointment-Reference", "valueReference", fhir.Object("reference", "Appointment/"+e.Booking.ID)))
	}
	status := r.Status
	if status == "revoked" {
		status = "cancelled"
	}
	return fhir.Object("resourceType", "ReferralRequest", "id", c.UBRN, "meta", ersMeta("ReferralRequest", r.Version),
		"contained", contained, "extension", extensions, "identifier", fhir.Array(requestIdentifier(c.UBRN)),
		"status", status, "intent", "plan",
		"subject", identifiedBy(ersPatientSystem, r.Number), "authoredOn", timestamp(r.Created),
		"specialty", v.localConcept("SPECIALTY", c.Specialty), "supportingInfo", fhir.Array())
}

// requestIdentifier returns the national ID of a referral. It is derived from the UBRN, so it needs no storage.
func requestIdentifier(ubrn string) *fhir.Value {
	seed := sha256.Sum256([]byte(ersRequestSystem + "|" + ubrn))
	id, _ := service.NewUUID(bytes.NewReader(seed[:])) // the seed is long enough
	return identifier(ersRequestSystem, "r."+id)
}

// shortlist shows the provider of a restricted patient only its own service, because the others surround their home.
func (v ersView) shortlist(e episode) *fhir.Value {
	var entries []*fhir.Value
	for _, p := range e.Referral.Choice.Shortlist {
		if v.hidden == nil || v.caller.as != receiver || p.Service == e.Referral.Receiver.Service {
			entries = append(entries, fhir.Object("item", namedService(e.shortlist, ersServiceSystem, p.Service)))
		}
	}
	list := ersList("Shortlist-List", entries)
	list.Set("id", fhir.NewString("shortlist"))
	return list
}

// comments returns the extension with a decision's comments, or nil. Their parties are the writer, and the referrer to
// whom the referral returns.
func (v ersView) comments(d decision) *fhir.Value {
	if d.Comments == "" || v.caller.Caller().IsProxy() {
		return nil
	}
	comments := fhir.Object("url", "comments", "valueString", d.Comments)
	v.hidden.WithParties(people.Parties{Reader: v.caller.as&(d.By|sender) != 0}).Apply(comments)
	return comments
}

func (e episode) reference() string { return "ReferralRequest/" + e.Referral.Choice.UBRN }

// appointment returns the booking in STU3.
func (e episode) appointment(id string) *fhir.Value {
	b, version := e.Booking, strconv.FormatUint(e.Referral.Version, 10)
	return fhir.Object("resourceType", appointment, "id", id, "meta", ersMeta(appointment, b.Version), "language", "en",
		"status", b.Status, "description", bookingDescription, "start", e.Referral.Choice.Start, "end", e.Referral.Choice.End,
		"slot", fhir.Array(fhir.Object("reference", "Slot/"+b.Slot)), "created", timestamp(b.Created),
		"incomingReferral", fhir.Array(fhir.Object("reference", e.reference()+"/_history/"+version)),
		"participant", participants(namedService(e.shortlist, ersServiceSystem, b.Receiver.Service),
			identifiedBy(ersPatientSystem, b.Number)))
}

// serviceRequest returns an e-referral in R4. It omits the shortlist and the comments, which not every reader may see.
func (s state) serviceRequest(shortlist *fhir.Value) *fhir.Value {
	priority := map[string]string{"TWO_WEEK_WAIT": "asap", "URGENT": "urgent", "ROUTINE": "routine"}[s.Choice.Priority]
	resource := fhir.Object("resourceType", referral,
		"extension", fhir.Array(fhir.Object("url", eReferralURL, "valueCode", s.Choice.State)),
		"identifier", fhir.Array(identifier(ubrnSystem, s.Choice.UBRN)), "intent", "plan", "priority", priority,
		"subject", patientReference(fhir.Number(s.Number)), "authoredOn", timestamp(s.Created),
		"requester", identifiedBy(odsSystem, s.Sender.Organisation))
	if s.Choice.Specialty != "" {
		resource.Set("code", concept(coding(ersCodeSystem+"Specialty-1", s.Choice.Specialty)))
	}
	if s.Receiver.Service != "" {
		resource.Set("performer", fhir.Array(namedService(shortlist, serviceSystem, s.Receiver.Service)))
	}
	return resource
}

func isEReferralMark(extension *fhir.Value) bool { return extension.Get("url").Str() == eReferralURL }

// markBooking makes an R4 Appointment that of an e-referral, whatever a client has sent in those elements.
func markBooking(content *fhir.Value, basis state) {
	others := slices.DeleteFunc(content.Get("extension").List(), isEReferralMark)
	content.Set("extension", fhir.Array(append(others, fhir.Object("url", eReferralURL, "valueBoolean", true))...))
	content.Set("basedOn", fhir.Array(fhir.Object("reference", referral+"/"+basis.ID,
		"identifier", identifier(ubrnSystem, basis.Choice.UBRN))))
}
