package operations

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/services/prescriptions"
	"vertebra/api/services/prescriptions/message"
	"vertebra/storage/record"
)

// testNumberPrefix starts the NHS numbers that are never issued to a patient.
const testNumberPrefix = "9"

// LoadHistory parses a line that holds one prescription's messages, and returns the load that replays them. The patient
// must have a test NHS number, because the line itself asserts who sent each message, and when.
func (c Config) LoadHistory(env *service.Env, line []byte) (service.LoadSpec, error) {
	// The past is replayed whoever signed it, but only an order that a CA vouches for can be released afterwards.
	past := c.Signatures
	past.Authorities = nil
	h, err := parseHistory(line, past, env.Now())
	if err != nil {
		return service.LoadSpec{}, err
	}
	for _, m := range h.Messages {
		if order, isOrder := m.Message.(*prescriptions.Order); isOrder && c.Signatures.ChecksRevocation() {
			h.Untrusted = h.Untrusted || !c.Signatures.IsVouchedFor(order.Body, env.Now())
		}
	}
	return service.LoadSpec{Subject: h.Person, Do: func(ctx context.Context, call service.Call) (fhir.Response, error) {
		store := call.Store()
		if err := service.RejectInvalidated(ctx, store, fhir.Number(h.Person), message.NumberInvalidated()); err != nil {
			return fhir.Response{}, err
		}
		survivor := func(ctx context.Context, person record.Subject) (record.Subject, error) {
			holder, err := people.ViewFunc(store.View).Survivor(ctx, fhir.Number(person))
			return record.Subject(holder.Number), err
		}
		err := prescriptions.Service{Shards: shards{store, env.Cluster, env}, SurvivingNumber: survivor}.Load(ctx, h)
		if rejected, ok := errors.AsType[*prescriptions.HistoryError](err); ok {
			err = invalidMessage(rejected.Index, rejected.Err)
		} else if errors.Is(err, prescriptions.Duplicate) {
			err = issues.InvalidValue(h.ID.String(), "id")
		}
		return fhir.Response{Status: 200}, err
	}}, nil
}

func parseHistory(line []byte, signatures message.Signatures, now time.Time) (*prescriptions.History, error) {
	if !gjson.ValidBytes(line) {
		return nil, issues.NewIssue(issues.CodeInvalidValue, "Invalid value - not JSON")
	}
	fields := gjson.GetManyBytes(line, "id", "nhsNumber", "messages")
	id, err := prescriptions.ParseID(fields[0].Str)
	if err != nil {
		return nil, issues.InvalidValue(fhir.Truncate(fields[0].Str), "id")
	}
	number, ok := fhir.ParseNumber(fields[1].Str)
	if !ok {
		return nil, issues.InvalidValue(fhir.Truncate(fields[1].Str), "nhsNumber")
	}
	if !strings.HasPrefix(string(number), testNumberPrefix) {
		return nil, issues.NewIssue(issues.CodeInvalidValue,
			"Invalid value - prescriptions are loaded only for test NHS numbers")
	}
	messages := fields[2].Array()
	if len(messages) == 0 || len(messages) > prescriptions.MaxChanges {
		return nil, issues.InvalidValue(strconv.Itoa(len(messages)), "messages")
	}
	h, previous := &prescriptions.History{ID: id, Person: record.Subject(number)}, time.Unix(1, 0)
	for i, m := range messages {
		text := m.Get("at").Str
		at, err := time.Parse(time.RFC3339, text)
		if err != nil || at.Before(previous) || at.After(now) {
			return nil, issues.InvalidValue(fhir.Truncate(text), "messages/"+strconv.Itoa(i)+"/at")
		}
		previous = at.UTC().Truncate(time.Microsecond)
		parsed, err := parsePast([]byte(m.Get("body").Raw), signatures, previous, now)
		if err != nil {
			return nil, invalidMessage(i, err)
		}
		h.Messages = append(h.Messages, prescriptions.PastMessage{At: previous, Message: parsed})
	}
	return h, nil
}

// parsePast parses a message of any kind that arrived at the given time.
func parsePast(body []byte, signatures message.Signatures, at, now time.Time) (any, error) {
	switch fhir.StringField(body, "resourceType") {
	case "Claim":
		claim, err := message.ParseClaim(body)
		return &claim, err
	case "Task":
		back, withdrawal, err := message.ParseTask(body)
		if back != nil {
			return back, err
		}
		return withdrawal, err
	case "Parameters":
		parameters, err := message.ReadRelease(body)
		if err != nil {
			return nil, err
		}
		release, err := message.ParseRelease(parameters, false)
		if err == nil && release.Message == "" { // there is no request ID from which to derive the response's
			err = issues.MissingValue("id")
		}
		release.Response = message.NameUUID("release", release.By.Organisation, string(release.Message))
		return &release, err
	}
	b, err := message.ReadBundle(body)
	if err != nil {
		return nil, err
	}
	switch b.Event {
	case message.OrderEvent:
		order, err := message.ParseOrder(b, signatures, now)
		if order.Written.Equal(now) { // it has no authoredOn
			order.Written = at
		}
		return &order, err
	case message.UpdateEvent:
		cancel, err := message.ParseCancel(b)
		return &cancel, err
	case message.DispenseEvent:
		notification, err := message.ParseDispense(b)
		return &notification, err
	}
	return nil, b.UnknownEvent()
}

// invalidMessage returns the error for the message at an index. It has the code with which the service would respond,
// but always the status that makes a load skip the line.
func invalidMessage(index int, cause error) error {
	located := issues.InvalidValue("message", "messages/"+strconv.Itoa(index))
	issue, ok := message.IssueFor(cause)
	if !ok {
		issue, ok = errors.AsType[*fhir.Issue](cause)
	}
	if ok {
		located.Coding = issue.Coding
	}
	return located
}
