package deidentify

import (
	"context"
	"io"
	"net/url"

	"vertebra/api/framework/service"
)

// Operate implements service.Operated:
//
//	POST /admin/v1/domains {"domain", "rotate"}   a domain of pseudonyms, or a new key of it
func (s *server) Operate() []service.OperatorCall {
	return []service.OperatorCall{{Pattern: "POST /admin/v1/domains", Answer: s.addKey}}
}

func (s *server) addKey(ctx context.Context, _ url.Values, body io.Reader) (any, error) {
	var request struct {
		Domain string `json:"domain"`
		Rotate bool   `json:"rotate"`
	}
	if err := service.DecodeOperation(body, &request); err != nil {
		return nil, err
	}
	err := makeKey(ctx, s.env, request.Domain, request.Rotate)
	return struct{}{}, service.RefusedBy(err, ErrBadDomain, ErrUnknownDomain, ErrTooManyKeys)
}
