package retention

import (
	"context"
	"fmt"
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// The name and the bounds of the setting for the audit log. Its years have 365 days, as in a node's own setting.
const (
	auditSetting   = "audit"
	minAuditPeriod = 24 * time.Hour
	auditYear      = 365 * 24 * time.Hour
	maxAuditYears  = 100
)

// auditStatus is the cluster's period for audit entries, with the settings of which it is the longest.
type auditStatus struct {
	service.AuditPeriod
	Period time.Duration `json:"period"`
}

// setAuditPeriod sets the period from either years or a duration. With 0 years only the nodes' settings apply.
func (s *server) setAuditPeriod(ctx context.Context, years *int, period time.Duration) error {
	switch {
	case years != nil && period == 0 && *years >= 0 && *years <= maxAuditYears:
		period = time.Duration(*years) * auditYear
	case years != nil || period < minAuditPeriod || period > maxAuditYears*auditYear:
		reason := fmt.Sprintf("the period of audit must be 1 day to %d years; m means minutes", maxAuditYears)
		return &service.BadOperationError{Reason: reason}
	}
	service.AdminAudit(ctx).SetTarget(auditSetting, period.String())
	return s.env.Store.Update(ctx, jobsSubject, func(tx *txn.Tx) error {
		return service.ChangeAuditPeriod(tx, func(p *service.AuditPeriod) { p.Set = period })
	})
}

// keepLongerAuditPeriod keeps a longer period that was set later. The restored nodes bring their own settings.
func keepLongerAuditPeriod(tx *txn.Tx, later record.Record) error {
	newest, err := txn.DecodeJSON[service.AuditPeriod](later)
	if err != nil {
		return err
	}
	return service.ChangeAuditPeriod(tx, func(p *service.AuditPeriod) { p.Set = max(p.Set, newest.Set) })
}
