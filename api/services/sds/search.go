package sds

import (
	"maps"
	"net/url"
	"slices"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/framework/directory"
	"vertebra/storage/record"
)

// The resource types.
const (
	device   = "Device"
	endpoint = "Endpoint"
)

// The identifier systems, without their common prefix.
const (
	systemPrefix      = "https://fhir.nhs.uk/Id/"
	systemODS         = "ods-organization-code"
	systemInteraction = "nhsServiceInteractionId"
	systemPartyKey    = "nhsMhsPartyKey"
)

// search is a search for resources of one type. Empty fields match everything.
type search struct{ resourceType, organisation, interaction, partyKey, manufacturer string }

func parseSearch(resourceType string, query url.Values) (search, error) {
	q := search{resourceType: resourceType}
	type parameter struct{ name, system string }
	fields := map[parameter]*string{
		{"organization", systemPrefix + systemODS}:       &q.organisation,
		{"identifier", systemPrefix + systemInteraction}: &q.interaction,
		{"identifier", systemPrefix + systemPartyKey}:    &q.partyKey,
	}
	if resourceType == device {
		fields[parameter{"manufacturing-organization", systemPrefix + systemODS}] = &q.manufacturer
	}
	given := 0
	for _, name := range slices.Sorted(maps.Keys(query)) {
		for _, token := range query[name] {
			system, value, _ := strings.Cut(token, "|")
			field := fields[parameter{name, system}]
			if field == nil || *field != "" || value == "" {
				return q, reject(400,
					"The parameter '"+fhir.Truncate(name)+"' is unknown, repeated or empty, or has the wrong system")
			}
			*field = value
			given++
		}
	}
	switch {
	case resourceType == device && q.organisation == "":
		return q, reject(400, "The parameter 'organization' is required")
	case resourceType == device && q.interaction == "":
		return q, reject(400, "The parameter 'identifier' is required, with "+systemPrefix+systemInteraction)
	case given < 2:
		return q, reject(400,
			"Two of 'organization', the interaction's 'identifier' and the party key's 'identifier' are required")
	}
	return q, nil
}

// run returns the matching resources, ordered by ASID.
func (q search) run(r record.Reader) (resources []*fhir.Value, err error) {
	var candidates []directory.System
	if q.organisation != "" {
		candidates, err = directory.SystemsOf(r, q.organisation)
	} else {
		candidates, err = directory.SystemsWithPartyKey(r, q.partyKey)
	}
	matches := func(want, have string) bool { return want == "" || want == have }
	for _, s := range candidates {
		if !matches(q.partyKey, s.PartyKey) || !matches(strings.ToUpper(q.manufacturer), s.Manufacturer) {
			continue
		}
		seen := map[string]bool{}
		for _, in := range s.Interactions {
			id := directory.CanonicalInteraction(in.ID)
			switch {
			case seen[id] || !matches(directory.CanonicalInteraction(q.interaction), id):
			case q.resourceType == device:
				resources = append(resources, renderDevice(s))
			case in.Address != "":
				resources = append(resources, renderEndpoint(s, in))
			}
			seen[id] = true
		}
	}
	return resources, err
}

// identifier returns an Identifier, or nil if value is empty.
func identifier(system, value string) *fhir.Value {
	if value == "" {
		return nil
	}
	return fhir.Object("system", systemPrefix+system, "value", value)
}

func extension(name, system, value string) *fhir.Value {
	return fhir.Object("url", "https://fhir.nhs.uk/StructureDefinition/Extension-SDS-"+name,
		"valueReference", fhir.Object("identifier", identifier(system, value)))
}

func renderDevice(s directory.System) *fhir.Value {
	var extensions []*fhir.Value
	if s.Manufacturer != "" {
		extensions = append(extensions, extension("ManufacturingOrganisation", systemODS, s.Manufacturer))
	}
	for _, in := range s.Interactions {
		extensions = append(extensions, extension("NhsServiceInteractionId", systemInteraction, in.ID))
	}
	return fhir.Object("resourceType", device, "id", s.DeviceID(), "extension", fhir.Array(extensions...),
		"identifier", fhir.Array(identifier("nhsSpineASID", s.ASID), identifier(systemPartyKey, s.PartyKey)),
		"owner", fhir.Object("identifier", identifier(systemODS, s.ODS)))
}

func renderEndpoint(s directory.System, in directory.Interaction) *fhir.Value {
	const terminology = "http://terminology.hl7.org/CodeSystem/"
	id, host := s.EndpointID(in.ID), ""
	if u, err := url.Parse(in.Address); err == nil {
		host = u.Hostname()
	}
	return fhir.Object("resourceType", endpoint, "id", id,
		"extension", fhir.Array(extension("NhsServiceInteractionId", systemInteraction, in.ID)),
		"identifier", fhir.Array(identifier("nhsMhsFQDN", host), identifier(systemPartyKey, s.PartyKey),
			identifier("nhsMhsCPAId", id), identifier("nhsMHSId", id)),
		"status", "active",
		"connectionType", fhir.Object("system", terminology+"endpoint-connection-type", "code", "hl7-fhir-msg"),
		"managingOrganization", fhir.Object("identifier", identifier(systemODS, s.ODS)),
		"payloadType", fhir.Array(fhir.Object("coding",
			fhir.Array(fhir.Object("system", terminology+"endpoint-payload-type", "code", "any")))),
		"address", in.Address)
}
