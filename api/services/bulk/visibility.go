package bulk

import (
	"slices"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/params"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/visibility"
	"vertebra/storage/record"
)

// Visibility returns the visibility rules of invitations.
func Visibility() []visibility.Rule {
	return []visibility.Rule{{
		Type:         "Communication",
		Unrestricted: visibility.Export | visibility.PseudonymisedExport | visibility.WholeRecord,
		Restricted:   visibility.Export | visibility.WholeRecord,
		Subject:      "subject",
		Pseudonymised: visibility.Projection{Mandatory: []string{"_status"}, Elements: visibility.Elements{
			"status": visibility.OneOf("completed"), "category": visibility.Concept, "sent": visibility.DateTime,
		}},
		// The category names a screening programme, usually in a local code system. It is the same for a whole round.
		Filterable: []string{"category"},
	}}
}

// path returns the disclosure path of the job.
func (o *order) path() visibility.Path {
	if o.Domain != "" {
		return visibility.PseudonymisedExport
	}
	return visibility.Export
}

// mayShow reports whether the job may include a patient.
func (x *exporter) mayShow(s people.AccessStatus) bool {
	return s.Status.State == people.Live && x.server.policy.Rule("Patient").Allows(x.path(), s.Security)
}

// visible returns the resources in a patient's record that have a wanted type, as their visibility rules show them. Files
// and filters get resources only from here.
func (x *exporter) visible(source service.ExportSpec, r record.Reader, rec record.Record, p *person, wanted func(string) bool) ([]service.Resource, error) {
	stored, err := source.Resources(r, rec)
	if err != nil {
		return nil, err
	}
	shown := stored[:0]
	for _, one := range stored {
		rule := x.server.policy.Rule(one.Type)
		if !wanted(one.Type) || !rule.Allows(x.path(), p.concealed.Security()) {
			continue
		}
		if one.Body, err = rule.Show(x.path(), p.concealed.DerivedFrom(one.Source), one.Body); err != nil {
			return nil, err
		}
		shown = append(shown, one)
	}
	return shown, nil
}

// pseudonymised returns a resource of the patient with NHS number n as a pseudonymised export has it.
func (x *exporter) pseudonymised(one service.Resource, n fhir.Number) []byte {
	rule := x.server.policy.Rule(one.Type)
	out := fhir.Object("resourceType", one.Type, "id", x.pseudonyms.ID(one.Type, one.ID))
	if one.Type == "Patient" {
		system := "urn:vertebra:pseudonym:" + x.pseudonyms.Name()
		out.Set("identifier", fhir.Array(fhir.Object("system", system, "value", x.pseudonyms.OfNumber(n))))
	}
	out.Properties = append(out.Properties, x.project(rule, one.Body).Properties...)
	if rule.Subject != "" {
		subject := fhir.Object("reference", "Patient/"+x.pseudonyms.ID("Patient", string(n)))
		if rule.Subject == "participant" {
			subject = fhir.Array(fhir.Object("actor", subject, "status", "accepted"))
		}
		out.Set(rule.Subject, subject)
	}
	return out.JSON()
}

// project returns the elements of a resource that a pseudonymised export keeps. It keeps the practice only for planning,
// and only a current one, because it drops the period.
func (x *exporter) project(rule visibility.Rule, body []byte) *fhir.Value {
	kept := rule.Pseudonymised.Of(body)
	practices := kept.Get("generalPractitioner")
	if x.Purpose == "planning" && practices != nil {
		current := people.CurrentPractice(body, x.Moment.Time)
		practices.Items = slices.DeleteFunc(practices.Items, func(practice *fhir.Value) bool {
			return practice.Get("identifier").Get("value").Str() != current
		})
	}
	if x.Purpose != "planning" || len(practices.List()) == 0 {
		kept.Delete("generalPractitioner")
	}
	return kept
}

// filterView returns a resource as the filters of a pseudonymised export see it.
func (x *exporter) filterView(one service.Resource) service.Resource {
	rule := x.server.policy.Rule(one.Type)
	view := x.project(rule, one.Body)
	for _, name := range rule.Filterable {
		if whole := gjson.GetBytes(one.Body, name); whole.Exists() {
			if v, err := fhir.ParseJSON([]byte("[" + whole.Raw + "]")); err == nil {
				view.Set(name, v.At(0))
			}
		}
	}
	one.Body = view.JSON()
	return one
}

// asksForDropped reports whether a filter value asks for an exact birth date, or for a code that pseudonymised exports
// drop. Such an export rejects the filter instead of silently matching nothing.
func asksForDropped(parameter, value string) bool {
	switch parameter {
	case "lot-number":
		return true
	case "birthdate":
		bound, date := params.CutPrefixFold(value)
		switch date[min(len(date), len("2006")):] {
		case "":
			return false
		case "-01", "-01-01":
			return bound.Upper()
		case "-12", "-12-31":
			return bound.Lower()
		}
		return true
	case "code", "type", "class", "reason-code", "target-disease", "vaccine-code":
		system, _, hasSystem := params.Token(value)
		return hasSystem && !visibility.IsPublicSystem(system)
	}
	return false
}
