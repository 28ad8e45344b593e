package operations

import (
	"cmp"
	"context"
	"net/url"
	"strings"

	"vertebra/api/fhir"
	"vertebra/api/fhir/params"
	"vertebra/api/framework/directory"
	"vertebra/api/framework/paging"
	"vertebra/api/framework/service"
	"vertebra/api/framework/visibility"
	"vertebra/api/services/prescriptions"
	"vertebra/api/services/prescriptions/message"
)

// trackRevoked lists the outstanding prescriptions of a practice whose signatures the current CRLs invalidate, so that
// it can order them again. No index can know what a CRL will say, so a page examines a fixed number of the practice's
// prescriptions, and may be empty although others follow.
func (p *call) trackRevoked(ctx context.Context, query url.Values) (none fhir.Response, err error) {
	env, signatures := p.server.env, p.server.signatures
	practice, err := p.ownPractice(ctx, query.Get("requester:identifier"))
	if err != nil {
		return none, err
	}
	list := paging.List{Name: []string{p.operation, practice}, Invalid: message.BadCursor()}
	page, err := env.Pager.Parse(ctx, list, query, prescriptions.MaxExamined)
	if err != nil {
		return none, err
	}
	found, end, err := p.rules().Prescribed(ctx, prescriptions.PrescribedPage{
		Organisation: practice, After: page.Position, Count: page.Count,
		Keep: func(one *prescriptions.Prescription, order []byte) bool {
			return signatures.IsRevoked(order, one.Arrived())
		},
	})
	if err != nil {
		return none, err
	}
	var tasks []fhir.Entry
	for _, one := range found {
		task, err := p.disclosedTask(ctx, one)
		if err != nil {
			return none, err
		}
		if task.Resource != nil {
			tasks = append(tasks, task)
		}
	}
	var links []fhir.Link
	if end != "" {
		links, err = page.NextLink(ctx, env.Server.BaseURL()+prescribingPrefix+"/Task", paging.Cursor{Position: end})
		if err != nil {
			return none, err
		}
	}
	id, err := service.NewUUID(env.Random)
	return respond(message.TaskPage(tasks, links, id, env.Now()), err)
}

// ownPractice returns the ODS code in a token, or else the caller's. It rejects any practice other than the caller's
// organisation and the closed ones that it has succeeded.
func (p *call) ownPractice(ctx context.Context, token string) (string, error) {
	_, code, _ := params.Token(token)
	own := strings.ToUpper(p.Caller().Organisation)
	code = cmp.Or(strings.ToUpper(code), own)
	if own == "" {
		return "", message.OtherPractice()
	}
	if code == own {
		return code, nil
	}
	successor, err := directory.Recipient(ctx, p.server.env.Store.Within(directory.MaxAge), code, p.server.env.Now())
	if err == nil && successor != own {
		err = message.OtherPractice()
	}
	return code, err
}

// disclosedTask returns a prescription's Task as the caller may see it, and adds the patient to the audit entry. The
// entry has no resource if the prescription belongs to a former identity.
func (p *call) disclosedTask(ctx context.Context, one *prescriptions.Prescription) (task fhir.Entry, err error) {
	holder, err := p.survivor(ctx, one.Person)
	if err != nil {
		return task, err
	}
	if holder.Restrictions.OfFormerIdentity() {
		return task, nil
	}
	task = message.TaskEntry(one)
	hidden := holder.Restrictions.For(p.Caller())
	task.Resource, err = message.PrescriptionRule().Show(visibility.Read, hidden, task.Value.JSON())
	task.Value = nil
	return task, err
}
