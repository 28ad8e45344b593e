package service

import (
	"maps"
	"slices"
	"time"

	"vertebra/api/framework/txn"
	"vertebra/storage/record"
)

// AuditPeriod holds the settings that make up the cluster's period for audit entries. An entry expires at the later of
// the time that was recorded with it and the end of that period.
type AuditPeriod struct {
	// Set is the period that an operator has set, or 0.
	Set time.Duration `json:"set,omitempty"`
	// Nodes has each node's own setting, by its ID.
	Nodes map[string]time.Duration `json:"nodes,omitempty"`
}

var auditPeriods = txn.Table[AuditPeriod]{ID: record.Retention}

// AuditPeriodKey returns the key of the AuditPeriod, which is JSON.
func AuditPeriodKey() record.Key { return auditPeriods.Key(record.ControlPrefix+"retention", "audit") }

// AuditPeriodOf reads the period, with the settings of the given nodes only.
func AuditPeriodOf(r record.Reader, nodes []string) (AuditPeriod, error) {
	p, _, err := auditPeriods.Get(r, AuditPeriodKey())
	maps.DeleteFunc(p.Nodes, func(id string, _ time.Duration) bool { return !slices.Contains(nodes, id) })
	return p, err
}

// ChangeAuditPeriod applies change to the stored period, and writes it if it then differs.
func ChangeAuditPeriod(tx *txn.Tx, change func(*AuditPeriod)) error {
	old, _, err := auditPeriods.Get(tx, AuditPeriodKey())
	next := AuditPeriod{Set: old.Set, Nodes: map[string]time.Duration{}}
	maps.Copy(next.Nodes, old.Nodes)
	change(&next)
	if next.Set != old.Set || !maps.Equal(next.Nodes, old.Nodes) {
		auditPeriods.Put(tx, AuditPeriodKey(), next)
	}
	return err
}

// Longest returns the period that applies: the longest of the settings, so that one mistake deletes nothing.
func (p AuditPeriod) Longest() time.Duration {
	longest := p.Set
	for _, own := range p.Nodes {
		longest = max(longest, own)
	}
	return longest
}
