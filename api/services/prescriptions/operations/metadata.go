package operations

import (
	"strings"
	"sync"

	"vertebra/api/fhir/capability"
)

// capabilities returns the parts of the CapabilityStatement that the routes do not determine.
func capabilities() capability.Details {
	definitions := map[string]string{}
	for _, path := range []string{
		"$process-message", "$prepare", "$verify-signature", "$validate", "Task/$release", "Task/$release-unattended",
	} {
		_, name, _ := strings.Cut(path, "$")
		definitions[path] = "https://fhir.nhs.uk/OperationDefinition/" + name
	}
	return capability.Details{
		Description: "Vertebra: electronic prescriptions", Formats: []string{"application/fhir+json", "application/json"},
		Definitions: definitions, FlatOperations: true,
	}
}

// routes returns the service's routes, which are the same under its three FHIR prefixes.
var routes = sync.OnceValue(func() []capability.Route { return capability.ProtoRoutes(prefix) })

// metadata returns the CapabilityStatement. The service serves it itself, because it is also a gRPC method.
func (s *server) metadata() []byte {
	return capability.Statement{
		Details: capabilities(), FHIRVersion: capability.R4, Routes: routes(), SoftwareVersion: s.version, Date: s.env.Now(),
	}.JSON()
}
