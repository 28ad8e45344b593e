package client

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"net/http"
	"net/url"

	"github.com/tidwall/gjson"
)

const qualityPath = "/data-quality/v1"

// MatchGrade is the confidence that a candidate is the patient.
type MatchGrade string

// The grades of a candidate. Only GradeCertain is safe to act on without a user's decision.
const (
	GradeCertain  MatchGrade = "certain"
	GradeProbable MatchGrade = "probable"
	GradePossible MatchGrade = "possible"
)

// Candidate is a patient that may match the submitted details.
type Candidate struct {
	Patient json.RawMessage
	Grade   MatchGrade
	// Score is the quality of the match, from 0 to 1.
	Score float64
}

// MatchPatient returns the candidates for the details in a Patient, best first. A healthcare worker also receives near
// matches, such as a patient whose day and month of birth are swapped. An application gets ErrTooManyMatches if there
// are several candidates and none is certain.
func (c *Client) MatchPatient(ctx context.Context, patient []byte, opts ...Option) ([]Candidate, error) {
	if !json.Valid(patient) {
		return nil, fmt.Errorf("%w: the Patient is not JSON", ErrInvalid)
	}
	body := fmt.Appendf(nil, `{"resourceType":"Parameters","parameter":[{"name":"resource","resource":%s}]}`, patient)
	resp, err := rejectOutcome(c.post(ctx, patientsPath+"/$match", "", body, opts))
	if err != nil {
		return nil, err
	}
	var candidates []Candidate
	for _, entry := range gjson.GetBytes(resp.Body, "entry").Array() {
		candidates = append(candidates, Candidate{
			Patient: json.RawMessage(entry.Get("resource").Raw),
			Grade:   MatchGrade(entry.Get("search.extension.0.valueCode").Str),
			Score:   entry.Get("search.score").Num,
		})
	}
	return candidates, nil
}

// ReportDuplicate reports that two NHS numbers belong to one person. The reason is one line of at most
// 200 characters. It returns ErrConflict if the back office has found them to be two people.
func (c *Client) ReportDuplicate(ctx context.Context, nhsNumber, other, reason string, opts ...Option) error {
	if err := checkID(nhsNumber); err != nil {
		return err
	}
	body, err := json.Marshal(map[string]string{"nhsNumber": other, "reason": reason})
	if err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	_, err = c.Do(ctx, Request{
		Method: http.MethodPost, Path: qualityPath + "/Patient/" + nhsNumber + "/duplicates", Body: body,
		Header: http.Header{"Content-Type": {"application/json"}}, NHSNumber: nhsNumber, Idempotent: true,
	}, opts...)
	return err
}

// PossibleDuplicates iterates over the NHS numbers of all patients who have a possible duplicate, in order. It is for
// the back office. It yields ErrUnavailable while an upgraded cluster is still building the list.
func (c *Client) PossibleDuplicates(ctx context.Context, opts ...Option) iter.Seq2[string, error] {
	first := Request{Path: qualityPath + "/issues", Query: url.Values{"code": {"possible-duplicate"}}}
	return paginate(first, func(req Request) (numbers []string, next string, _ error) {
		resp, err := c.Do(ctx, req, opts...)
		if err != nil {
			return nil, "", err
		}
		page := gjson.ParseBytes(resp.Body)
		if page.Get("partial").Bool() {
			return nil, "", fmt.Errorf("%w: the list of duplicates is still being built", ErrUnavailable)
		}
		for _, number := range page.Get("people.#.nhsNumber").Array() {
			numbers = append(numbers, number.Str)
		}
		if after := page.Get("next").Str; after != "" {
			next = "?" + first.Query.Encode() + "&after=" + url.QueryEscape(after)
		}
		return numbers, next, nil
	})
}
