package referrals

import (
	"context"
	"net/url"
	"slices"
	"strconv"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

const defaultSlotCount, maxSlotCount = 20, 100

// slotIdentifierSystems holds the system of the national identifier of each resource in a list of slots.
var slotIdentifierSystems = map[string]string{
	"Slot": "https://fhir.nhs.uk/Id/alternative-slot", "Schedule": "https://fhir.nhs.uk/Id/ers-schedule",
}

// slotPage is a request for a page of a service's free slots.
type slotPage struct {
	service     string
	page, count int
}

func parseSlotPage(sent parameters) (slotPage, error) {
	const actor = "schedule.actor:HealthcareService"
	var f form
	values := f.query(sent, actor, "status", "appointmentType", "_count", "page", "_include")
	switch status := values["status"]; {
	case values[actor] == "":
		f.fail(missingValue(actor))
	case !idPattern.MatchString(values[actor]):
		f.fail(invalidValue(actor, "must be the number of a service"))
	case status != "" && status != "free":
		f.fail(invalidValue("status", "must be free"))
	}
	f.checkPriority("appointmentType", values["appointmentType"])
	p := slotPage{
		service: values[actor], page: f.count("page", values["page"], 1, maxSlots),
		count: f.count("_count", values["_count"], defaultSlotCount, maxSlotCount),
	}
	return p, f.err
}

// SearchEReferralSlots implements vertebrav1.EReferralsServer.
func (s *ersServer) SearchEReferralSlots(ctx context.Context,
	r *vertebrav1.SearchEReferralSlotsRequest) (*httpbody.HttpBody, error) {
	search := operation{name: "SearchEReferralSlots"}
	return s.serve(ctx, search, func(ctx context.Context, c ersCall) (fhir.Response, error) {
		query := url.Values(service.Parameters(r))
		wanted, err := parseSlotPage(parameters(query))
		if err == nil && c.as == patient {
			err = c.checkShortlisted(ctx, wanted.service)
		}
		if err == nil {
			c.target, err = c.availableService(ctx, wanted.service)
		}
		if err != nil {
			return fhir.Response{}, err
		}
		bundle, err := s.freeSlots(ctx, c, wanted)
		if err != nil {
			return fhir.Response{}, err
		}
		link := func(relation string, page int) {
			query.Set("page", strconv.Itoa(page))
			bundle.Links = append(bundle.Links, fhir.Link{Relation: relation, URL: s.url("Slot?" + query.Encode())})
		}
		link("self", wanted.page)
		if wanted.page > 1 {
			link("previous", wanted.page-1)
		}
		if bundle.Total > wanted.page*wanted.count {
			link("next", wanted.page+1)
		}
		return fhir.Response{Status: 200, Body: bundle.JSON()}, nil
	})
}

// checkShortlisted rejects a patient who has no open e-referral with the service on its shortlist.
func (c ersCall) checkShortlisted(ctx context.Context, number string) error {
	p, err := c.readPerson(ctx, c.current, fhir.Number(c.Caller().Patient), nil)
	offers := func(s state) bool {
		_, listed := s.Choice.shortlisted(number)
		return listed && s.current()
	}
	if err == nil && (p.Invalidated || !slices.ContainsFunc(p.states, offers)) {
		err = ersForbidden("The service is not on the shortlist of one of the patient's open referrals")
	}
	return err
}

// freeSlots returns a page of the future free slots of c.target, followed by their Schedule.
func (s *ersServer) freeSlots(ctx context.Context, c ersCall, wanted slotPage) (fhir.Bundle, error) {
	bundleID, err := service.NewUUID(s.env.Random)
	if err != nil {
		return fhir.Bundle{}, err
	}
	bundle := fhir.Bundle{ID: bundleID, KeepEmptyEntry: true, Meta: fhir.Object("lastUpdated", timestamp(c.now),
		"profile", fhir.Array(fhir.NewString("http://hl7.org/fhir/STU3/StructureDefinition/Bundle")))}
	schedule := fhir.Object("reference", "Schedule/"+wanted.service)
	add := func(mode, kind, id string, elements ...any) {
		profile := fhir.NewString("https://fhir.hl7.org.uk/STU3/StructureDefinition/CareConnect-" + kind + "-1")
		common := []any{"resourceType", kind, "id", id, "meta", fhir.Object("profile", fhir.Array(profile)),
			"identifier", fhir.Array(identifier(slotIdentifierSystems[kind], id))}
		resource := fhir.Object(append(common, elements...)...)
		bundle.Entries = append(bundle.Entries, fhir.Entry{FullURL: s.url(kind + "/" + id), Value: resource, Mode: mode})
	}
	first := slotKey(c.target.party, slotID(c.now, [10]byte{}))
	err = c.current(ctx, first.Subject, func(r record.Reader) error {
		for rec, err := range r.ScanFrom(first.Subject, first.Table, first.Rest) {
			if err != nil {
				return err
			}
			one, err := decodeSlot(rec)
			if err != nil {
				return err
			}
			if one.Holder != nil || !one.Start.After(c.now) {
				continue
			}
			if bundle.Total/wanted.count == wanted.page-1 {
				stored, err := one.resource()
				if err != nil {
					return err
				}
				add("match", "Slot", stored.Get("id").Str(), "schedule", schedule, "status", "free",
					"start", stored.Get("start"), "end", stored.Get("end"))
			}
			bundle.Total++
		}
		return nil
	})
	if bundle.Entries != nil {
		add("include", "Schedule", wanted.service, "actor", fhir.Array(identifiedBy(ersServiceSystem, wanted.service)))
	}
	return bundle, err
}
