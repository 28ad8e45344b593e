package recordview

import (
	"regexp"

	"vertebra/api/web"
)

// maxNames limits the directory lookups of one page. Further organisations are shown by their codes.
const maxNames = 50

var odsCode = regexp.MustCompile(`^[A-Z0-9]{3,12}$`)

// organisationNames looks up the names of the organisations on one page. It is not safe for concurrent use.
type organisationNames struct {
	client web.Client
	known  map[string]string
}

func findOrganisation(code string) web.Request {
	return web.Request{Target: "/ORD/2-0-0/organisations/" + code}
}

// of returns "NAME (CODE)" for a code that the directory lists, and any other text unchanged.
func (n organisationNames) of(text string) string {
	if name, ok := n.known[text]; ok {
		return name
	}
	if !odsCode.MatchString(text) || len(n.known) == maxNames {
		return text
	}
	n.known[text] = text
	found := n.client.Do(findOrganisation(text)).Get("Organisation")
	if name := found.Get("Name").Str; name != "" && found.Get("Status").Str == "Inactive" {
		n.known[text] = name + " (" + text + ", closed)"
	} else if name != "" {
		n.known[text] = name + " (" + text + ")"
	}
	return n.known[text]
}

// nameOrganisations replaces the bare codes in the page's details and panels.
func (p *personPage) nameOrganisations() {
	p.Details = p.Facts()
	for _, fact := range p.Details {
		for i, value := range fact.Values {
			if fact.Label == "Practice" || fact.Label == "Pharmacy" {
				fact.Values[i] = p.names.of(value)
			}
		}
	}
	for i, one := range p.Pointers.Items {
		p.Pointers.Items[i].Custodian = p.names.of(one.Custodian)
	}
	for i := range p.Prescriptions.Items {
		one := &p.Prescriptions.Items[i]
		one.Prescriber, one.Pharmacy = p.names.of(one.Prescriber), p.names.of(one.Pharmacy)
	}
	for i, one := range p.Vaccinations.Items {
		p.Vaccinations.Items[i].Place = p.names.of(one.Place)
	}
}
