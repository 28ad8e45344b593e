package api

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"vertebra/api/fhir"
	"vertebra/api/fhir/issues"
	"vertebra/api/framework/access"
	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/load"
	"vertebra/api/server/audit"
	"vertebra/api/services/locator"
	"vertebra/api/services/prescriptions/operations"
	"vertebra/storage/record"
)

const (
	// inventedReason is the purpose of every invented access, so that none can pass for a real one.
	inventedReason = "invented by vertebra generate"
	// maxInventedAccesses limits the accesses of a line, and maxAccessHistoryID the length of its ID.
	maxInventedAccesses, maxAccessHistoryID = 2000, 100
)

// histories returns the types of line in a generated history that are not FHIR.
func histories(e *Edge, prescribing operations.Config) []locator.History {
	if e.config.Synthetic { // no CA has issued the cards of synthetic prescribers
		prescribing.Signatures.Authorities = nil
	}
	prescriptions := locator.History{
		Type: load.PrescriptionHistory, Scope: load.HistoryScope, Load: prescribing.LoadHistory,
		Counterpart: service.Counterpart{Service: "prescriptions", Operation: "ProcessMessage"},
	}
	if e.config.Synthetic {
		prescriptions.Scope = ""
	}
	return []locator.History{prescriptions, {Type: load.AccessHistory, Load: e.loadAccesses}}
}

// accessHistory is a line of invented accesses.
type accessHistory struct {
	ID       string `json:"id"`
	Accesses []struct {
		At           time.Time `json:"at"`
		Number       string    `json:"nhsNumber"`
		Application  string    `json:"application"`
		User         string    `json:"user"`
		Role         string    `json:"role"`
		Organisation string    `json:"organisation"`
		Service      string    `json:"service"`
		Operation    string    `json:"operation"`
		Changes      bool      `json:"changes"`
		Request      string    `json:"request"`
	} `json:"accesses"`
}

// loadAccesses returns the load that appends invented accesses to this node's audit log, from which they are shipped
// like any others. A marker, which is stored first, ensures that a line is appended at most once.
func (e *Edge) loadAccesses(env *service.Env, line []byte) (service.LoadSpec, error) {
	if !e.config.Synthetic || e.config.Audit == nil {
		return service.LoadSpec{}, fhir.SpineCodes.Coded(http.StatusBadRequest, "business-rule", load.CodeAccessesLeftOut,
			"Invented accesses are not accepted",
			"Only the audit log of a sandbox or a benchmark accepts invented accesses")
	}
	id, entries, err := parseAccesses(line, env.Now())
	if err != nil {
		return service.LoadSpec{}, err
	}
	marker := record.Key{Subject: record.Subject("seed/accesses/" + id), Table: record.Seeds}
	return service.LoadSpec{Subject: marker.Subject,
		Do: func(ctx context.Context, c service.Call) (fhir.Response, error) {
			isNew := false
			err := c.Store().Update(ctx, marker.Subject, func(tx *txn.Tx) error {
				if isNew = tx.Version(marker) == 0; isNew {
					tx.Put(record.Write{Key: marker})
				}
				return nil
			})
			if err != nil || !isNew {
				return fhir.Response{Status: http.StatusOK}, err
			}
			if err = e.config.Audit.Append(entries...); err != nil { // let the retry append them
				err = errors.Join(err, c.Store().Update(ctx, marker.Subject, func(tx *txn.Tx) error {
					tx.Delete(marker)
					return nil
				}))
			}
			return fhir.Response{Status: http.StatusOK}, err
		}}, nil
}

func parseAccesses(line []byte, now time.Time) (id string, entries []audit.Entry, _ error) {
	var h accessHistory
	if json.Unmarshal(line, &h) != nil || len(h.Accesses) == 0 || len(h.Accesses) > maxInventedAccesses {
		return "", nil, issues.InvalidValue("list", "accesses")
	}
	if h.ID == "" || len(h.ID) > maxAccessHistoryID || strings.ContainsFunc(h.ID, func(r rune) bool { return r <= ' ' }) {
		return "", nil, issues.InvalidValue(fhir.Truncate(h.ID), "id")
	}
	for i, a := range h.Accesses {
		number, ok := fhir.ParseNumber(a.Number)
		if ok && number[0] != '9' {
			return "", nil, issues.NewIssue(issues.CodeInvalidValue,
				"Invalid value - accesses are loaded only for test NHS numbers")
		}
		if !ok || a.At.Unix() <= 0 || a.At.After(now) || a.Service == "" || a.Operation == "" {
			return "", nil, issues.InvalidValue("access", "accesses/"+strconv.Itoa(i))
		}
		entries = append(entries, audit.Entry{
			Time: a.At.UnixMicro(), Mode: string(access.HealthcareWorker), Application: a.Application, User: a.User,
			Role:         a.Role,
			Organisation: a.Organisation, Service: a.Service, Operation: a.Operation, Changes: a.Changes,
			Subjects: []record.Subject{record.Subject(number)}, Request: a.Request, Reason: inventedReason,
			Status: http.StatusOK,
		})
	}
	return h.ID, entries, nil
}
