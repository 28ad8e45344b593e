package access

import "context"

// Strict is the Authenticator that accepts only issued tokens.
type Strict struct {
	Tokens Tokens
}

// Identify implements Authenticator.
func (s Strict) Identify(ctx context.Context, header Headers) (Caller, error) {
	return issuedOnly{s.Tokens}.Identify(ctx, header)
}
