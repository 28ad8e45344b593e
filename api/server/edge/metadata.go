package edge

import (
	"net/http"
	"sync"

	"vertebra/api/fhir/capability"
	"vertebra/api/framework/service"
	"vertebra/api/server/release"
	"vertebra/api/server/tokens"
)

// metadataPath is the path of a FHIR service's CapabilityStatement, relative to its prefix.
const metadataPath = "/metadata"

// statementOf returns a function that yields the constant parts of a service's CapabilityStatement at one of its
// prefixes, or nil if it is not a FHIR service. streams is set for a service that declares its routes in Go.
func statementOf(s service.Module, prefix string, streams *routeServer) func() capability.Statement {
	version := capability.VersionOf(s.API.Prefix)
	if version == "" {
		return nil
	}
	return sync.OnceValue(func() capability.Statement {
		routes := capability.ProtoRoutes(prefix)
		if streams != nil {
			for _, route := range streams.routes {
				for _, method := range route.Methods {
					routes = append(routes, capability.Route{Method: method, Path: route.Path})
				}
			}
		}
		return capability.Statement{Details: s.API.Capability, Service: s.Name, FHIRVersion: version, Routes: routes, SoftwareVersion: release.Tag}
	})
}

// writeStatement responds with the CapabilityStatement of a service.
func (e *Edge) writeStatement(w http.ResponseWriter, r *http.Request, x *Exchange, s *Mounted) {
	statement, origin := s.statement(), e.origin(r)
	statement.Date, statement.URL, statement.SMART = e.cluster.Now(), origin+s.API.Prefix, s.Access.SMARTTypes != nil
	tokenPath := tokens.Path
	if statement.SMART {
		tokenPath = s.API.Prefix + tokens.SMARTPath
	}
	if e.pages[tokenPath].Serve != nil { // a node behind a gateway issues no tokens
		statement.TokenURL = origin + tokenPath
	}
	body, contentType := statement.JSON(), contentTypeFHIR
	if s.API.Encode != nil {
		if converted, convertedType := s.API.Encode(x.requestInfo(), body); convertedType != "" {
			body, contentType = converted, convertedType
		}
	}
	w.Header().Set(headerContentType, contentType)
	w.Header().Set("Access-Control-Allow-Origin", "*") // the statement is public
	_, _ = w.Write(body)                               // the client may have disconnected
}

// origin returns the scheme and host at which the client reaches the cluster: the public URL if the operator has set
// one, and otherwise that of the request.
func (e *Edge) origin(r *http.Request) string {
	switch {
	case e.public || r.Host == "":
		return e.links()
	case r.TLS != nil:
		return "https://" + r.Host
	}
	return "http://" + r.Host
}
