package recordview

import (
	"cmp"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/google/uuid"
	"github.com/tidwall/gjson"

	"vertebra/api/web"
)

const referralsPath = "/booking-and-referral/FHIR/R4"

const eReferralKind = "E-referral"

// referral is a ServiceRequest or an Appointment. Date is that of the booked time, or when the referral was last changed.
type referral struct{ Kind, Status, Date, Detail string }

func readReferral(r gjson.Result) referral {
	if r.Get("resourceType").Str == "Appointment" {
		return referral{"Booking", r.Get("status").Str, r.Get("start").Str, r.Get("description").Str}
	}
	if reference := bookingReference(r); reference != "" {
		status := r.Get("status").Str
		if state := r.Get(`extension.#(url=="urn:vertebra:e-referral").valueCode`).Str; state != "" && status != "completed" {
			status = strings.ToLower(strings.NewReplacer("_", " ", "APPT", "appointment").Replace(state))
		}
		return referral{eReferralKind, status, r.Get("authoredOn").Str, web.Join(", ", web.Concept(r.Get("code")),
			r.Get("priority").Str, r.Get("performer.0.display").Str, "booking reference "+reference)}
	}
	reason := cmp.Or(web.Concept(r.Get("reasonCode.0")),
		web.Join(", ", web.Texts(r.Get("category.#.coding.#.display|@flatten"))...))
	if r.Get("doNotPerform").Bool() {
		reason = web.Join(": ", "Marked as not to be performed", reason)
	}
	return referral{"Referral", r.Get("status").Str, cmp.Or(r.Get("authoredOn").Str, r.Get("meta.lastUpdated").Str),
		web.Join(", ", reason, r.Get("priority").Str)}
}

// bookingReference returns the UBRN of an e-referral, or "".
func bookingReference(r gjson.Result) string {
	return r.Get(`identifier.#(system=="https://fhir.nhs.uk/Id/UBRN").value`).Str
}

func referralsRequest(target string) web.Request {
	return web.Request{Target: referralsPath + target, Header: map[string]string{"X-Correlation-ID": uuid.NewString()}}
}

// ownReferrals returns all referrals and bookings of the signed-in patient.
func ownReferrals(client web.Client, subject string) (p panel[referral]) {
	for _, kind := range []string{"ServiceRequest", "Appointment"} {
		one := panelOf(client.Do(referralsRequest("/"+kind+query("patient:identifier", subject))), kind, readReferral)
		p.Calls, p.Items = append(p.Calls, one.Calls...), append(p.Items, one.Items...)
		if p.Failed() != nil {
			break
		}
	}
	return p
}

// referralAddress extracts the resource path from a pointer's URL. The rest of the URL is untrusted, and is never
// requested.
var referralAddress = regexp.MustCompile(referralsPath + `(/(?:ServiceRequest|Appointment)/[0-9a-f-]{36})$`)

// maxReferrals bounds the calls of one page.
const maxReferrals = 20

// pointedReferrals follows a patient's pointers to the open referrals, because healthcare workers cannot search for
// them.
func pointedReferrals(client web.Client, pointers panel[pointer], number string) panel[referral] {
	p := panel[referral]{Calls: slices.Clone(pointers.Calls)}
	var requests []web.Request
	for _, one := range pointers.Items {
		if found := referralAddress.FindStringSubmatch(strings.Join(one.Addresses, "\n")); found != nil {
			requests = append(requests, referralsRequest(found[1]))
		}
	}
	if len(requests) > maxReferrals {
		requests, p.Truncated = requests[:maxReferrals], true
	}
	var failed []web.Response
	for _, resp := range client.DoAll(requests...) {
		about := web.Texts(resp.Get("[subject.reference,participant.#.actor.reference]|@flatten"))
		switch {
		case resp.Status >= 500 || resp.Status == http.StatusTooManyRequests || resp.Cut:
			failed = append(failed, resp)
		case resp.Refused():
			p.Truncated = true
		case resp.OK() && slices.Contains(about, "Patient/"+number): // a pointer could name another patient's referral
			p.Calls, p.Items = append(p.Calls, resp), append(p.Items, readReferral(gjson.ParseBytes(resp.Body)))
		}
	}
	p.Calls = append(p.Calls, failed...)
	return p
}

// withEReferrals adds e-referrals and their bookings to a healthcare worker's panel. They have no pointers, so they come
// from the whole record. If only one of the two sources can be read, the panel is marked as incomplete.
func withEReferrals(client web.Client, p panel[referral], number string) panel[referral] {
	response := client.Do(web.Request{Target: wholeRecordPath + number + "/$everything?_type=ServiceRequest,Appointment"})
	var items []referral
	references := map[string]bool{}
	for _, r := range response.Resources("ServiceRequest") {
		if bookingReference(r) != "" {
			items, references["ServiceRequest/"+r.Get("id").Str] = append(items, readReferral(r)), true
		}
	}
	for _, r := range response.Resources("Appointment") {
		if bookingReference(r) != "" || references[r.Get("basedOn.0.reference").Str] {
			items = append(items, readReferral(r))
		}
	}
	omits := response.Get(`entry.#(resource.resourceType=="OperationOutcome")`).Exists()
	p.Truncated = p.Truncated || !response.OK() || omits || p.Failed() != nil && items != nil
	if response.OK() && items != nil {
		p.Calls, p.Items = append(p.Calls, response), append(p.Items, items...)
	} else { // the last call still decides whether the panel has failed
		p.Calls = slices.Insert(p.Calls, 0, response)
	}
	return p
}
