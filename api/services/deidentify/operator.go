package deidentify

import (
	"context"
	"io"
	"net/url"
	"strconv"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
)

// addKey handles the admin call that creates a domain, rotates its key, or says whether it serves direct care.
func (s *server) addKey(ctx context.Context, _ url.Values, body io.Reader) (any, error) {
	var request struct {
		Domain string `json:"domain"`
		Rotate bool   `json:"rotate"`
		// If it is nil, an existing domain stays as it is.
		DirectCare *bool `json:"directCare"`
	}
	if err := service.DecodeOperation(body, &request); err != nil {
		return nil, err
	}
	target := []string{request.Domain}
	if request.Rotate {
		target = append(target, "rotate")
	}
	if request.DirectCare != nil {
		target = append(target, "direct care", strconv.FormatBool(*request.DirectCare))
	}
	service.AdminAudit(ctx).SetTarget(target...)
	err := makeKey(ctx, s.env, request.Domain, request.Rotate)
	if err == nil && request.DirectCare != nil {
		err = s.env.Store.Update(ctx, KeysKey(request.Domain).Subject, func(tx *txn.Tx) error {
			setDirectCare(tx, request.Domain, *request.DirectCare)
			return nil
		})
	}
	return struct{}{}, service.AsBadOperation(err, ErrBadDomain, ErrUnknownDomain, ErrTooManyKeys)
}
