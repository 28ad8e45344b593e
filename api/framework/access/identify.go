package access

import "context"

// Headers returns the first value of a request header, and whether the header is present. Names are case-insensitive.
type Headers func(name string) (value string, sent bool)

// Get returns the first value of a header, or "".
func (h Headers) Get(name string) string {
	value, _ := h(name)
	return value
}

// Authenticator identifies the caller of a request. Implementations must be safe for concurrent use.
type Authenticator interface {
	// Identify returns the caller. It returns a [AuthError] if the credentials are missing or invalid, and another error
	// if they could not be checked.
	Identify(ctx context.Context, header Headers) (Caller, error)
}

// AuthError is the error for missing or invalid credentials. It results in a 401 response.
type AuthError struct {
	// Reason is the message for the client.
	Reason string
}

// InvalidToken returns the error for a token that is unknown, expired or not valid for this request.
func InvalidToken() *AuthError { return &AuthError{"Invalid Access Token"} }

// Error implements error.
func (r *AuthError) Error() string { return "access: unauthorised" }
