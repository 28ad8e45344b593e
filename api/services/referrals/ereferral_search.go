package referrals

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/fhir/calendar"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/api/services/referrals/dos"
	"vertebra/storage/record"
)

const maxServicesListed = 100

// serviceSearch is a search for the services to which a patient can be referred.
type serviceSearch struct {
	query    dos.Query
	patient  fhir.Number
	postcode string
	byAge    bool
	// ignored names the criteria that have no effect.
	ignored []string
}

func parseServiceSearch(body []byte) (s serviceSearch, err error) {
	var f form
	args := f.arguments(f.body(body, "Parameters"), "patient", "searchCriteria")
	s.patient = f.patient("patient", identifierOf(f.take(args, "patient")))
	if kind := f.code(args, "requestType"); kind != "" && kind != "APPOINTMENT_REQUEST" {
		f.fail(inappropriateValue("requestType", "must be APPOINTMENT_REQUEST"))
	}
	if order := f.code(args, "sortBy"); order != "" && order != "DISTANCE" {
		s.ignored = append(s.ignored, "sortBy")
	}
	args = f.arguments(f.resource("searchCriteria.resource", f.take(args, "searchCriteria").Get("resource"), "Parameters"))
	f.checkPriority("priority", f.code(args, "priority"))
	codes := func(names ...string) (all []dos.AnyOf) {
		for _, name := range names {
			if code := f.code(args, name); code != "" {
				all = append(all, dos.AnyOf{{Code: code}})
			}
		}
		return all
	}
	q := &s.query
	q.EReferral, q.Count = true, maxServicesListed
	q.Specialties, q.Types = codes("specialty"), codes("clinicType", "clinicalTerm")
	if len(q.Specialties)+len(q.Types) == 0 {
		f.fail(fieldError("required", "MISSING_VALUE", "searchCriteria", "must have specialty, clinicType or clinicalTerm"))
	}
	if p := f.take(args, "organisation"); p != nil {
		q.Provider = strings.ToUpper(strings.TrimSpace(identifierOf(p).Get("value").Str()))
		if !odsPattern.MatchString(q.Provider) {
			f.fail(invalidValue("organisation", "must have a valueIdentifier with an ODS code"))
		}
	}
	miles := f.primitive(args, "distanceLimit", "valueUnsignedInt", fhir.KindNumber)
	q.WithinKM = dos.KMPerMile * float64(f.count("distanceLimit", miles, 0, math.MaxInt32))
	s.postcode = f.primitive(args, "postcode", "valueString", fhir.KindString)
	s.byAge = f.primitive(args, "ageAndGenderAppropriate", "valueBoolean", fhir.KindBool) == "true"
	s.ignored = append(s.ignored, slices.Sorted(maps.Keys(args))...)
	return s, f.err
}

// SearchServicesForPatient implements vertebrav1.EReferralsServer.
func (s *ersServer) SearchServicesForPatient(ctx context.Context,
	r *vertebrav1.EReferralsBodyRequest) (*httpbody.HttpBody, error) {
	o := operation{name: "SearchServicesForPatient", body: service.Body(r.GetBody())}
	return s.serve(ctx, o, func(ctx context.Context, c ersCall) (fhir.Response, error) {
		search, err := parseServiceSearch(c.body)
		if err == nil {
			err = search.fitToPatient(ctx, c)
		}
		if err != nil {
			return fhir.Response{}, err
		}
		found, err := dos.Search(ctx, s.env, search.query)
		if err != nil {
			return fhir.Response{}, err
		}
		var entries []*fhir.Value
		for _, m := range found.Matches {
			entries = append(entries, s.serviceEntry(m))
		}
		var notes []string
		if search.ignored != nil {
			notes = append(notes, "These criteria were ignored: "+strings.Join(search.ignored, ", "))
		}
		if found.Total > maxServicesListed {
			notes = append(notes, fmt.Sprintf("More services match than the %d listed", maxServicesListed))
		}
		return fhir.Response{Status: 200, Body: ersList("FetchServices-List", entries, notes...).JSON()}, nil
	})
}

// fitToPatient sets the query's age and starting point. It uses only what the patient's own record shows the caller.
func (s *serviceSearch) fitToPatient(ctx context.Context, c ersCall) error {
	details := map[fhir.Number]people.Demographics{}
	p, err := c.readPerson(ctx, c.current, s.patient, func(r record.Reader, n fhir.Number, _ []state) error {
		rec, _, err := r.Get(people.Key(n))
		details[n] = people.DemographicsOf(rec.Body)
		return err
	})
	if err == nil {
		err = p.checkReferable()
	}
	if err != nil {
		return err
	}
	born, _, known := calendar.ParseDays(details[p.Number].Birth) // a partial date counts from its first day
	if s.byAge && known && p.Security != people.VeryRestricted {
		s.query.Born = &born
	} else if s.byAge {
		s.ignored = append(s.ignored, "ageAndGenderAppropriate")
	}
	from := s.postcode
	if from == "" && p.Redaction == nil {
		from = details[p.Number].Postcode
	}
	switch position, found, err := directory.Locate(ctx, c.current, from); {
	case err != nil:
		return err
	case found:
		s.query.From = &position
	case s.postcode != "":
		return invalidValue("postcode", "is not in the directory")
	case s.query.WithinKM != 0:
		return fieldError("required", "MISSING_VALUE", "postcode", "is needed as the starting point of distanceLimit")
	}
	return nil
}

func (s *ersServer) serviceEntry(m dos.Match) *fhir.Value {
	summary := []*fhir.Value{extension("serviceName", "valueString", optional(m.Resource.Get("name").Str()))}
	for _, code := range codesIn(m.Resource.Get("specialty"), "") {
		summary = append(summary, extension("specialty", "valueCodeableConcept", s.localConcept("SPECIALTY", code)))
	}
	summary = append(summary,
		extension("bookableType", "valueCodeableConcept", concept(ersCoding("BookableType", "DIRECTLY_BOOKABLE"))))
	details := fhir.Array(fhir.Object("url", "displayProminently", "valueBoolean", false))
	miles := int(math.Round(m.KM / dos.KMPerMile))
	if m.HasDistance {
		details.Items = append(details.Items, fhir.Object("url", "distance", "valueUnsignedInt", miles))
	}
	item := identifiedBy(ersServiceSystem, m.Number)
	item.SetFirst("extension", fhir.Array(ersExtension("ServiceSummaryView", "extension", fhir.Array(summary...))))
	return fhir.Object("extension", fhir.Array(ersExtension("ServiceSearch-ListItem", "extension", details)), "item", item)
}
