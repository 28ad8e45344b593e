package access

import (
	"regexp"
	"slices"
	"strings"
	"time"
)

// smartTokenLife is the lifetime of a SMART token, which is the longest that SMART Backend Services recommends.
const smartTokenLife = 5 * time.Minute

// SMARTGrant restricts a token from a SMART Backend Services token endpoint. The token may only read, and it never allows
// more than the application's own scopes.
type SMARTGrant struct {
	// Prefix is the path prefix of the only service that accepts the token.
	Prefix string `json:"prefix"`
	// Types are the resource types that the token may read. "*" stands for all types.
	Types []string `json:"types"`
}

// CoversPath reports whether the token may be used for a request to the path.
func (g *SMARTGrant) CoversPath(path string) bool { return strings.HasPrefix(path, g.Prefix+"/") }

// CoversType reports whether the token may read the resource type. A nil grant covers every type.
func (g *SMARTGrant) CoversType(resourceType string) bool {
	return g == nil || slices.Contains(g.Types, "*") || slices.Contains(g.Types, resourceType)
}

// readScope matches a system scope that includes reading, in the syntax of SMART version 1 or 2.
var readScope = regexp.MustCompile(`^system/(\*|[A-Za-z]+)\.(?:(read|\*)|c?ru?d?s)$`)

// ParseSMARTScopes parses the scope parameter of a token request for a service that has the known resource types. It
// returns the requested types and the granted scopes, which are the requested scopes without their write permissions.
// It returns invalid_scope if there is no scope, or if any scope is unknown or does not include reading.
func ParseSMARTScopes(values, known []string) (types []string, granted string, err error) {
	if len(values) != 1 || strings.TrimSpace(values[0]) == "" {
		return nil, "", &TokenError{400, "invalid_scope", "Missing scope - must be sent once, such as 'system/*.read'"}
	}
	var scopes []string
	for scope := range strings.FieldsSeq(values[0]) {
		match := readScope.FindStringSubmatch(scope)
		if match == nil || match[1] != "*" && !slices.Contains(known, match[1]) {
			return nil, "", &TokenError{400, "invalid_scope",
				"Invalid scope - each must be 'system/TYPE.read' or 'system/TYPE.rs', where TYPE is * or one of " + strings.Join(known, ", ")}
		}
		scope = "system/" + match[1] + ".rs"
		if match[2] != "" {
			scope = "system/" + match[1] + ".read"
		}
		if !slices.Contains(scopes, scope) {
			types, scopes = append(types, match[1]), append(scopes, scope)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(types))), strings.Join(scopes, " "), nil
}

// GrantSMART returns the caller of a token that is restricted by grant.
func (a Client) GrantSMART(grant SMARTGrant, now time.Time) Caller {
	c := a.Grant(now)
	c.SMART, c.Expires = &grant, now.Add(smartTokenLife)
	return c
}
