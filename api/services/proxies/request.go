package proxies

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base32"
	"slices"
	"time"

	"google.golang.org/genproto/googleapis/api/httpbody"

	"vertebra/api/fhir"
	"vertebra/api/framework/access"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	vertebrav1 "vertebra/api/proto/vertebra/v1"
	"vertebra/storage/record"
)

// proxyItem is the linkId of the item that has the proxy's NHS number.
const proxyItem = "relatedPerson_identifier"

// requestKey returns the key of the request that proposed the role. The two have the same ID.
func (r role) requestKey() record.Key {
	return record.Key{Subject: r.key.Subject, Table: record.ProxyRequests, Rest: r.id()}
}

// parseRequest parses a QuestionnaireResponse, and builds the role that it proposes.
func parseRequest(body []byte, now time.Time) (p proposal, err error) {
	if p.request, err = parseResource(body, "QuestionnaireResponse"); err != nil {
		return p, err
	}
	answered := p.request.Clone()
	var proxies []string
	eachItem(answered, func(item *fhir.Value) {
		dropEmptyAnswers(item)
		if item.Get("linkId").Str() == proxyItem {
			for _, answer := range item.Get("answer").List() {
				proxies = append(proxies, answer.Get("valueString").Str())
			}
		}
	})
	if p.author, err = numberIn(answered.Get("source"), "QuestionnaireResponse.source"); err != nil {
		return p, err
	}
	if p.patient, err = numberIn(answered.Get("subject"), "QuestionnaireResponse.subject"); err != nil {
		return p, err
	}
	if proxies = slices.Compact(proxies); len(proxies) > 1 {
		return p, invalid(400, "BAD_REQUEST", "A request may name only one proxy")
	}
	if p.proxy, err = parseNumber(people.NumberSystem, append(proxies, "")[0], "The item "+proxyItem); err != nil {
		return p, err
	}
	p.consent = fhir.Object("resourceType", "Consent", "status", proposed,
		"extension", fhir.Array(reasonExtension("APPLICATION_SUBMITTED")),
		"scope", concept(scopeSystem, "patient-privacy"),
		"category", fhir.Array(concept(categorySystem, "INFA")),
		"patient", fhir.Object("identifier", identifierOf(p.patient)), "dateTime", string(fhir.AppendTimestamp(nil, now)),
		"performer", fhir.Array(fhir.Object("identifier", identifierOf(p.proxy))), "policyRule", concept(basisSystem, "UNK"))
	return p, contentRules.Check(answered).Reject(nil, invalidContent)
}

// eachItem visits the items of a QuestionnaireResponse at every depth.
func eachItem(parent *fhir.Value, visit func(item *fhir.Value)) {
	for _, item := range parent.Get("item").List() {
		visit(item)
		eachItem(item, visit)
		for _, answer := range item.Get("answer").List() {
			eachItem(answer, visit)
		}
	}
}

// dropEmptyAnswers removes the empty strings that clients send for unanswered questions.
func dropEmptyAnswers(item *fhir.Value) {
	if answers := item.Get("answer"); answers != nil {
		answers.Items = slices.DeleteFunc(answers.Items, func(answer *fhir.Value) bool {
			before := len(answer.Properties)
			answer.Properties = slices.DeleteFunc(answer.Properties, func(p fhir.Property) bool {
				return p.Value.Kind == fhir.KindString && p.Value.Text == ""
			})
			return before > 0 && len(answer.Properties) == 0
		})
	}
}

// RequestProxyAccess implements vertebrav1.ProxiesServer.
func (s *server) RequestProxyAccess(ctx context.Context, r *vertebrav1.ProxiesBodyRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "RequestProxyAccess", Writes: true, Body: service.Body(r.GetBody())}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		p, err := parseRequest(op.Body.Data, s.env.Now())
		if err != nil {
			return fhir.Response{}, err
		}
		return s.create(ctx, c, p, c.Request().ID(op.Body.Data), func(id string) fhir.Response {
			sum := sha256.Sum256([]byte(id))
			reference := base32.StdEncoding.EncodeToString(sum[:])[:10]
			return acknowledge(200, reference, "The request for access was received", "/QuestionnaireResponse/"+id)
		})
	})
}

// ReadProxyRequest implements vertebrav1.ProxiesServer.
func (s *server) ReadProxyRequest(ctx context.Context, r *vertebrav1.ProxiesIDRequest) (*httpbody.HttpBody, error) {
	op := service.Operation{Name: "ReadProxyRequest"}
	return s.env.Server.Serve(ctx, op, func(ctx context.Context, c service.Call) (fhir.Response, error) {
		absent := invalid(404, "QUESTIONNAIRE_RESPONSE_NOT_FOUND", "There is no such request for access")
		found, err := locate(ctx, c.Store().View, r.GetId(), absent)
		if err != nil {
			return fhir.Response{}, err
		}
		var request *fhir.Value
		err = c.Store().View(ctx, found.key.Subject, func(r record.Reader) error {
			rec, stored, err := r.Get(found.requestKey())
			if err != nil {
				return err
			}
			if !stored {
				return absent
			}
			if request, err = fhir.ParseJSON(bytes.Clone(rec.Body)); err != nil {
				return txn.ErrCorrupt
			}
			return nil
		})
		if err != nil {
			return fhir.Response{}, err
		}
		author := fhir.Number(request.Get("source").Get("identifier").Get("value").Str())
		switch {
		case isAuthor(c.Caller(), author, found.patient, found.performer):
			// Redacting the author's own text would confirm their guesses about a restricted proxy.
		case mayGrant(c.Caller(), found.patient, s.env.Now()):
			found.performer.Restrictions.For(c.Caller()).Apply(request)
		default:
			return fhir.Response{}, forbidden("Only its author and those who may grant the role can read a request")
		}
		request.Set("id", fhir.NewString(found.id()))
		return fhir.Response{Status: 200, Body: request.JSON()}, nil
	})
}

// isAuthor reports whether the caller is the person with the author's number, and one of a role's two people.
func isAuthor(c access.Caller, author fhir.Number, patient, proxy person) bool {
	return patient.has(author) && patient.isCaller(c) || proxy.has(author) && proxy.isCaller(c)
}
