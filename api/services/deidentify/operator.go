package deidentify

import (
	"context"
	"io"
	"net/url"

	"vertebra/api/framework/service"
)

// addKey handles the admin call that creates a domain or rotates its key.
func (s *server) addKey(ctx context.Context, _ url.Values, body io.Reader) (any, error) {
	var request struct {
		Domain string `json:"domain"`
		Rotate bool   `json:"rotate"`
	}
	if err := service.DecodeOperation(body, &request); err != nil {
		return nil, err
	}
	err := makeKey(ctx, s.env, request.Domain, request.Rotate)
	return struct{}{}, service.AsBadOperation(err, ErrBadDomain, ErrUnknownDomain, ErrTooManyKeys)
}
