package message

import (
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/schema"
	"vertebra/api/framework/carry"
	"vertebra/api/services/prescriptions"
)

// Rewrite rewrites a stored message or resource of a prescription for a new identity, in which the prescription has the
// given ID and no nominated pharmacy.
func Rewrite(c *carry.Carrier, resource *fhir.Value, id prescriptions.ID) {
	c.Rewrite(schema.R4, resource)
	var visit func(v *fhir.Value)
	visit = func(v *fhir.Value) {
		system := v.Get("system").Str()
		if strings.EqualFold(system, orderNumberSystem) || strings.EqualFold(system, oldOrderNumberSystem) {
			v.Set("value", fhir.NewString(id.String()))
		}
		if request := v.Get("dispenseRequest"); request.Get("performer") != nil {
			request.Delete("performer")
			if site := extension(request, extSiteType).Get("valueCoding"); site != nil {
				site.Set("code", fhir.NewString(noNomination))
				site.Delete("display")
			}
		}
		for _, item := range v.Items {
			visit(item)
		}
		for _, p := range v.Properties {
			visit(p.Value)
		}
	}
	visit(resource)
}
