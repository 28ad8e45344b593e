package openapi

import (
	"net/http"
	"slices"
	"strconv"

	"vertebra/api/fhir/capability"
)

// addMetadataRoutes adds GET /metadata to each FHIR service that does not declare that route itself.
func (d *description) addMetadataRoutes() {
	for _, r := range d.routes {
		prefix := fhirPrefix(r.path)
		if prefix == "" || slices.ContainsFunc(d.routes, func(other *route) bool { return other.path == prefix+"/metadata" }) {
			continue
		}
		id := r.tag + "_Capabilities"
		// A service with several prefixes needs an ID for each.
		for n := 2; slices.ContainsFunc(d.routes, func(other *route) bool { return other.id == id }); n++ {
			id = r.tag + "_Capabilities" + strconv.Itoa(n)
		}
		metadata := &route{
			operation: fhirOperation(), method: "get", path: prefix + "/metadata", id: id, tag: r.tag,
			statuses: []int{http.StatusOK},
		}
		metadata.Summary, metadata.Security, metadata.Reads.Schema = "Read the service's CapabilityStatement.", none, none
		metadata.Answers.Schema = "CapabilityStatement"
		if capability.VersionOf(prefix) == capability.STU3 {
			metadata.Answers.Schema = stu3Prefix + metadata.Answers.Schema
		}
		d.routes = append(d.routes, metadata)
	}
}

// fhirPrefix returns the prefix of the FHIR service that a path belongs to, or "" if there is none.
func fhirPrefix(path string) string {
	for i, c := range path {
		if c == '/' && capability.VersionOf(path[:i]) != "" {
			return path[:i]
		}
	}
	return ""
}
