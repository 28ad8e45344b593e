package archive

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/server/audit"
	"vertebra/cluster/backup/objstore"
	"vertebra/storage/record"
)

// ContentType is the media type of an audit export.
const ContentType = "application/fhir+ndjson"

// Operate returns the operator routes for the audit log. log signs exports, and is nil if the node has no audit log. An
// export also requires a token with access.AuditScope, and is itself audited.
//
//	POST /admin/v1/accesses {"nhsNumber"|"user", "from", "to"}   export signed AuditEvents, one per line
//	POST /admin/v1/accesses/log {"log": "node@incarnation"}      get a log's anchor
//	POST /admin/v1/accesses/verify VerifyRequest                 check the replicated log; one HomeReport per line
//	POST /admin/v1/accesses/archive PlanChange                   change and get the Plan
func (a *Archive) Operate(log *audit.Log) []service.AdminCall {
	return []service.AdminCall{
		{Pattern: "POST /admin/v1/accesses", Handle: func(ctx context.Context, _ url.Values, body io.Reader) (any, error) {
			var asked request
			unread := service.DecodeOperation(body, &asked)
			question, wrong := asked.query(a.Cluster.Now())
			service.AdminAudit(ctx).AddPatient(question.Person) // audit rejected queries too
			caller, err := service.AdminAudit(ctx).Identify(ctx)
			if err != nil {
				return nil, err
			}
			if !slices.Contains(caller.Scopes, access.AuditScope) {
				return nil, fhir.GenericError(403, "forbidden", "The token has not the scope "+access.AuditScope)
			}
			if unread != nil {
				return nil, unread
			}
			return service.Stream{ContentType: ContentType, Write: func(ctx context.Context, out io.Writer) error {
				// Streaming keeps only one search's keys and a few blocks in memory.
				if log == nil {
					return errNoLog
				}
				numbers, err := a.Numbers(ctx, question.Person)
				if err != nil {
					return err
				}
				buffer := bufio.NewWriterSize(out, 64<<10)
				export := audit.NewExportWriter(buffer)
				if err := a.each(ctx, question, numbers, export.Write); err != nil {
					return err
				}
				return errors.Join(export.Close(log, a.Cluster.Now().UTC().Format(time.RFC3339)), buffer.Flush())
			}}, wrong
		}},
		{Pattern: "POST /admin/v1/accesses/log", Handle: func(ctx context.Context, _ url.Values, body io.Reader) (any, error) {
			var asked struct {
				Log string `json:"log"`
			}
			if err := service.DecodeOperation(body, &asked); err != nil {
				return nil, err
			}
			anchor, found, err := ReadAnchor(ctx, a.Cluster, asked.Log)
			if err == nil && !found {
				err = &service.NoSuchObjectError{Reason: "the cluster has no entries of this audit log"}
			}
			return anchor, err
		}},
		{Pattern: "POST /admin/v1/accesses/verify", MaxBodyBytes: maxVerifyBytes, Handle: a.serveVerify},
		{Pattern: "POST /admin/v1/accesses/archive", Handle: a.servePlan},
	}
}

// maxVerifyBytes fits the ends of the most homes that a cluster can have.
const maxVerifyBytes = 1 << 20

func (a *Archive) serveVerify(_ context.Context, _ url.Values, body io.Reader) (any, error) {
	var req VerifyRequest
	if err := service.DecodeOperation(body, &req); err != nil {
		return nil, err
	}
	if !req.To.IsZero() && req.From.After(req.To) {
		return nil, &service.BadOperationError{Reason: "the start of the period is after its end"}
	}
	for home := range req.Ends {
		if !strings.HasPrefix(string(home), "audit/") || len(home) > len(homeName(record.Slots, maxHomeName)) {
			return nil, &service.BadOperationError{Reason: "ends has a name that is not that of a home"}
		}
	}
	return service.Stream{ContentType: "application/x-ndjson", Write: func(ctx context.Context, out io.Writer) error {
		lines := json.NewEncoder(out)
		err := a.Verify(ctx, req, func(r HomeReport) error { return lines.Encode(r) })
		if away, ok := errors.AsType[archiveError](err); ok { // earlier lines may have been sent
			return lines.Encode(HomeReport{Error: away.Error()})
		}
		return err
	}}, nil
}

func (a *Archive) servePlan(ctx context.Context, _ url.Values, body io.Reader) (any, error) {
	var change PlanChange
	if err := service.DecodeOperation(body, &change); err != nil {
		return nil, err
	}
	if location, err := objstore.Normalize(change.Location); err == nil { // an invalid one may contain credentials
		service.AdminAudit(ctx).SetTarget(location)
	} else if change.Off {
		service.AdminAudit(ctx).SetTarget("off")
	}
	return a.ChangePlan(ctx, change)
}

// request is an auditor's query, optionally limited to a patient or a user.
type request struct {
	Number string    `json:"nhsNumber,omitempty"`
	User   string    `json:"user,omitempty"`
	From   time.Time `json:"from,omitzero"`
	To     time.Time `json:"to,omitzero"`
}

// query validates r and converts it to a query. The default range covers all retained entries.
func (r request) query(now time.Time) (q audit.Query, err error) {
	q = audit.Query{User: r.User, From: r.From, To: r.To}
	if r.Number != "" {
		number, ok := fhir.ParseNumber(r.Number)
		if !ok {
			return q, fhir.CatalogueCodes.Coded(400, "value", "INVALID_RESOURCE_ID", "Resource Id is invalid", "")
		}
		q.Person = record.Subject(number)
	}
	if q.Person != "" && q.User != "" {
		return q, &service.BadOperationError{Reason: "a query may name an NHS number or a user, but not both"}
	}
	if q.To.IsZero() {
		q.To = now.Add(time.Hour) // allow for clock skew
	}
	if q.From.IsZero() {
		q.From = now.AddDate(-100, 0, 0)
	}
	if q.From.After(q.To) {
		return q, &service.BadOperationError{Reason: "the start of the period is after its end"}
	}
	return q, nil
}

// errNoLog means that the node has no audit log, and so no key with which to sign an export.
var errNoLog = errors.New("archive: there is no audit log")
