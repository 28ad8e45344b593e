package retention

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// periods holds the years after a death that operators have set, by service.RetentionSetting.Name.
type periods map[string]int

var schedules = txn.Table[periods]{ID: record.Retention}

func scheduleKey() record.Key { return schedules.Key(jobsSubject, "schedule") }

// firstPassAfter is the time that an operator has to correct a period before it deletes anything.
const firstPassAfter = time.Hour

// scheduleStatus is the schedule of the kinds of record that operators can see.
type scheduleStatus struct {
	Kinds []kindStatus `json:"kinds"`
	Audit auditStatus  `json:"audit"`
	// LastPass is when the expiry last finished a pass over all patients.
	LastPass time.Time `json:"lastPass,omitzero"`
}

// kindStatus is the retention of one kind of record.
type kindStatus struct {
	Records string `json:"records"`
	Default string `json:"default"`
	// Setting is empty if the period is fixed. Years is 0 while the default applies.
	Setting  string `json:"setting,omitempty"`
	MinYears int    `json:"minYears,omitempty"`
	MaxYears int    `json:"maxYears,omitempty"`
	Years    int    `json:"years,omitempty"`
}

func (s *server) showSchedule(ctx context.Context, _ url.Values, _ io.Reader) (any, error) {
	var status scheduleStatus
	err := s.env.Store.View(ctx, jobsSubject, func(r record.Reader) error {
		set, _, err := schedules.Get(r, scheduleKey())
		if err != nil {
			return err
		}
		for _, kind := range s.Records {
			setting := kind.Retention.Setting
			if kind.Internal == "" {
				status.Kinds = append(status.Kinds, kindStatus{
					kind.Description, kind.Retention.Period,
					setting.Name, setting.MinYears, setting.MaxYears, set[setting.Name],
				})
			}
		}
		progress, _, err := expiries.Get(r, expiryKey())
		status.LastPass = progress.LastPass
		audit, auditErr := service.AuditPeriodOf(r, s.Nodes())
		status.Audit = auditStatus{audit, audit.Longest()}
		return cmp.Or(err, auditErr)
	})
	return status, err
}

// setPeriod sets one period, or with 0 years restores its default. The expiry starts again from the first patient.
func (s *server) setPeriod(ctx context.Context, _ url.Values, body io.Reader) (any, error) {
	var req struct {
		Setting string `json:"setting"`
		Years   *int   `json:"years"`
		// Period replaces Years for the audit log.
		Period time.Duration `json:"period"`
	}
	if err := service.DecodeOperation(body, &req); err != nil {
		return nil, err
	}
	if req.Setting == auditSetting {
		return struct{}{}, s.setAuditPeriod(ctx, req.Years, req.Period)
	}
	at := slices.IndexFunc(s.Records, func(t service.DeclaredType) bool { return t.Retention.Setting.Name == req.Setting })
	if at < 0 || req.Setting == "" {
		return nil, &service.BadOperationError{Reason: "no such setting: vertebra retention show lists them"}
	}
	bounds := s.Records[at].Retention.Setting
	if req.Period != 0 || req.Years == nil ||
		*req.Years != 0 && (*req.Years < bounds.MinYears || *req.Years > bounds.MaxYears) {
		reason := fmt.Sprintf("the period of %s must be %d to %d years", bounds.Name, bounds.MinYears, bounds.MaxYears)
		return nil, &service.BadOperationError{Reason: reason}
	}
	service.AdminAudit(ctx).SetTarget(req.Setting, strconv.Itoa(*req.Years))
	now := s.env.Now()
	return struct{}{}, s.env.Store.Update(ctx, jobsSubject, func(tx *txn.Tx) error {
		set, _, err := schedules.Get(tx, scheduleKey())
		if err != nil || set[req.Setting] == *req.Years {
			return err
		}
		if set == nil {
			set = periods{}
		}
		set[req.Setting] = *req.Years
		if *req.Years == 0 {
			delete(set, req.Setting)
		}
		schedules.Put(tx, scheduleKey(), set)
		expiries.Put(tx, expiryKey(), expiry{}, record.Due(now.Add(firstPassAfter)))
		return nil
	})
}

// keepLongerPeriods is the service.Protection that keeps the periods which were lengthened or cleared after a restored
// point in time. The restored ones would delete the very records for which the operator has restored it.
func keepLongerPeriods(tx *txn.Tx, later record.Record) error {
	switch {
	case later.Version == 0:
		return nil
	case later.Key == service.AuditPeriodKey():
		return keepLongerAuditPeriod(tx, later)
	case later.Key != scheduleKey():
		return nil
	}
	newest, laterErr := schedules.Value(later)
	set, _, err := schedules.Get(tx, scheduleKey())
	longer := periods{}
	for name, years := range set {
		if newest[name] != 0 {
			longer[name] = max(years, newest[name])
		}
	}
	if !maps.Equal(longer, set) {
		schedules.Put(tx, scheduleKey(), longer)
	}
	return cmp.Or(laterErr, err)
}
