package profile

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"vertebra/api/client"
	"vertebra/api/framework/access"
	"vertebra/bench/call"
	"vertebra/bench/care"
)

// RoleID identifies the worker's only role, in the header NHSD-Session-URID.
const RoleID = "555254240100"

const signInAdvice = "check that the address is a node's own or its --public-url, " +
	"and that the profile was prepared there and has not been removed"

// Sessions holds and renews the tokens of a profile's callers. It is safe for concurrent use.
type Sessions struct {
	clients map[call.Caller]*client.Client
}

// SignIn signs the worker in. The other callers sign in on first use, over the same connections.
func (p *Profile) SignIn(ctx context.Context, config client.Config) (*Sessions, error) {
	config.Credentials = client.Credentials{APIKey: p.APIKey(call.Worker), Key: p.key, IDToken: p.idToken}
	worker, err := client.New(ctx, config)
	switch {
	case err == nil:
	case config.TLS == nil:
		return nil, fmt.Errorf("%w: %s, and set --certs if the node uses TLS", err, signInAdvice)
	default:
		return nil, fmt.Errorf("%w: %s", err, signInAdvice)
	}
	s := &Sessions{map[call.Caller]*client.Client{call.Worker: worker}}
	for _, app := range applications() {
		if app.caller == call.Worker {
			continue
		}
		if s.clients[app.caller], err = worker.As(client.Credentials{APIKey: p.APIKey(app.caller), Key: p.key}); err != nil {
			s.Close()
			return nil, err
		}
	}
	return s, nil
}

// Token returns a valid token of a caller.
func (s *Sessions) Token(ctx context.Context, caller call.Caller) (string, error) {
	return s.clients[caller].Token(ctx)
}

// Close closes the connections.
func (s *Sessions) Close() { _ = s.clients[call.Worker].Close() } // never fails

// idToken acts as the worker's identity provider.
func (p *Profile) idToken(context.Context) (string, error) {
	_, kid := access.PublicJWK(&p.key.PublicKey)
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.RS512, Key: p.key},
		new(jose.SignerOptions).WithType("JWT").WithHeader("kid", kid))
	if err != nil {
		return "", err
	}
	const update, prescribe, dispense = "B0825", "B0420", "B0570"
	return jwt.Signed(signer).Claims(map[string]any{
		"iss": p.issuer(),
		"aud": p.APIKey(call.Worker),
		"sub": "bench-user-" + p.ID,
		"jti": rand.Text(),
		"exp": time.Now().Add(10 * time.Minute).Unix(),

		"authentication_assurance_level": "3",
		"nhsid_nrbac_roles": []access.UserRole{{
			ID: RoleID, Organisation: care.Organisation, Code: "S8000:G8000:R8000",
			Activities: []string{update, prescribe, dispense},
		}},
	}).Serialize()
}
