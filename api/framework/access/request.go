package access

// Grant is an OAuth grant type.
type Grant string

// The supported grant types. Each requires a client assertion.
const (
	// GrantCredentials requests a token for the application itself.
	GrantCredentials Grant = "client_credentials"
	// GrantExchange exchanges a user's ID token for an access token.
	GrantExchange Grant = "urn:ietf:params:oauth:grant-type:token-exchange"
	// GrantRefresh exchanges a refresh token for a new access token.
	GrantRefresh Grant = "refresh_token"
)

// The types of tokens (RFC 8693).
const (
	typeIDToken = "urn:ietf:params:oauth:token-type:id_token"
	// TypeAccessToken is the issued_token_type of a token exchange.
	TypeAccessToken = "urn:ietf:params:oauth:token-type:access_token"
)

// TokenRequest is a request for a token.
type TokenRequest struct {
	Grant Grant
	// Assertion is the client assertion, which every grant requires.
	Assertion string
	// Subject is the id_token of GrantExchange, Refresh the refresh token of GrantRefresh.
	Subject, Refresh string
}

// ParseTokenRequest parses the form of a token request. A repeated parameter counts as invalid.
func ParseTokenRequest(form map[string][]string) (TokenRequest, error) {
	value := func(name string) string {
		if len(form[name]) != 1 {
			return ""
		}
		return form[name][0]
	}
	q := TokenRequest{Grant: Grant(value("grant_type")), Assertion: value("client_assertion")}
	switch q.Grant {
	case GrantCredentials:
	case GrantExchange:
		q.Subject = value("subject_token")
	case GrantRefresh:
		q.Refresh = value("refresh_token")
	case "":
		if len(form["grant_type"]) < 2 {
			return TokenRequest{}, invalidRequest("grant_type is missing")
		}
		fallthrough
	default:
		return TokenRequest{}, &TokenError{400, "unsupported_grant_type", "grant_type is invalid"}
	}
	switch {
	case q.Grant == GrantExchange && value("subject_token_type") != typeIDToken:
		return TokenRequest{}, invalidRequest("Missing or invalid subject_token_type - must be '" + typeIDToken + "'")
	case q.Grant == GrantExchange && q.Subject == "":
		return TokenRequest{}, invalidRequest("Missing subject_token")
	case q.Grant == GrantRefresh && q.Refresh == "":
		return TokenRequest{}, invalidRequest("Missing refresh_token")
	case value("client_assertion_type") != assertionType:
		return TokenRequest{}, invalidRequest("Missing or invalid client_assertion_type - must be '" + assertionType + "'")
	case q.Assertion == "":
		return TokenRequest{}, invalidRequest("Missing client_assertion")
	}
	return q, nil
}
