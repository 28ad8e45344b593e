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

// versionPause is how long an operator may take to be sent one version of a person, and the next to be read.
const versionPause = time.Minute

// Operate implements service.Operated:
//
//	POST /admin/v1/history {"nhsNumber": "..."}   every kept version, a Bundle of type history
//
// The number is in the body: paths are logged, by us and by whatever is between.
func (s *server) adminCalls() []service.OperatorCall {
	return []service.OperatorCall{{Pattern: "POST /admin/v1/history", Most: 4 << 10, Answer: s.history}}
}

// history answers with every kept version of a person's record, one in memory at a time.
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
		return nil, issues.InvalidResourceID()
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
				return issues.ResourceNotFound()
			}
			return bundle.Close()
		})
	}}, nil
}
