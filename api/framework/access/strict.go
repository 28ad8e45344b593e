package access

import "context"

// Strict identifies callers by tokens that were given out and by nothing else.
type Strict struct {
	Tokens Tokens
}

// Identify implements Authenticator.
func (s Strict) Identify(ctx context.Context, header Headers) (Caller, error) {
	return known{s.Tokens}.Identify(ctx, header)
}
