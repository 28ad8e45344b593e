package demographics

import (
	"context"
	"encoding/json"
	"io"
	"net/url"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// versionPause is the timeout for sending one version and reading the next.
const versionPause = time.Minute

// adminCalls returns the calls on the admin port:
//
//	POST /admin/v1/history {"nhsNumber": "..."}   all retained versions, as a history Bundle
//
// The NHS number is in the body because servers and proxies log paths.
func (s *server) adminCalls() []service.AdminCall {
	return []service.AdminCall{{Pattern: "POST /admin/v1/history", MaxBodyBytes: 4 << 10, Handle: s.history}}
}

// history streams all retained versions of a Patient.
func (s *server) history(_ context.Context, _ url.Values, body io.Reader) (any, error) {
	var request struct {
		Number string `json:"nhsNumber"`
	}
	decoder := json.NewDecoder(body)
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&request); err != nil {
		return nil, issues.InvalidValue("not JSON with the one member nhsNumber", "body")
	}
	number, ok := fhir.ParseNumber(request.Number)
	if !ok {
		return nil, issues.InvalidResourceID().WithDetail("an NHS number has ten digits, and the last one checks the others")
	}
	key := record.Key{Subject: record.Subject(number), Table: record.Demographics}
	return service.Stream{ContentType: "application/fhir+json", Pause: versionPause, Write: func(ctx context.Context, out io.Writer) error {
		return s.env.Store.View(ctx, key.Subject, func(r record.Reader) error {
			bundle, found := NewHistoryWriter(out, s.env.Server.BaseURL()), false
			for version, err := range r.History(key) {
				if err == nil {
					found, err = true, bundle.Write(&version)
				}
				if err != nil {
					return err
				}
			}
			if !found {
				return issues.ResourceNotFound().WithDetail("no patient has this NHS number")
			}
			return bundle.Close()
		})
	}}, nil
}
