package archive

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"vertebra/api/framework/service"
	"vertebra/api/framework/txn"
	"vertebra/api/server/backend"
	"vertebra/cluster/base"
	"vertebra/cluster/placement"
	"vertebra/storage/record"
)

const (
	// shortRetention is the retention below which a node's setting has probably been mistyped.
	shortRetention = 365 * 24 * time.Hour
	// differenceWarning is the key of the warning about the nodes' settings.
	differenceWarning = "retention"
)

// RetentionWarning returns a warning if a node's retention is suspiciously short, and otherwise "".
func RetentionWarning(keep time.Duration) string {
	if keep == 0 || keep >= shortRetention {
		return ""
	}
	return fmt.Sprintf("--audit-retention is %v, which is less than a year: m means minutes, and eight years are 8y", keep)
}

// Problems returns the problem with the node's own retention, if there is one.
func (k *Keeper) Problems() []placement.Problem {
	if text := RetentionWarning(k.Retention()); text != "" {
		return []placement.Problem{{Severity: placement.Note, Text: text}}
	}
	return nil
}

// period returns the cluster's period for audit entries, and updates the status if the nodes' settings differ.
func (k *Keeper) period(ctx context.Context) (time.Duration, error) {
	var p service.AuditPeriod
	err := backend.WithView(ctx, k.Cluster, record.ControlPrefix, base.Freshness{}, func(v backend.View) (err error) {
		p, err = service.AuditPeriodOf(v, backend.NodeIDs(k.Cluster))
		return err
	})
	if settings := slices.Sorted(maps.Values(p.Nodes)); len(slices.Compact(settings)) > 1 {
		k.Objects.warn(differenceWarning, placement.Note,
			"--audit-retention differs between the nodes, and the longest applies: see vertebra retention show")
	} else {
		k.Objects.clear(differenceWarning)
	}
	return max(p.Longest(), k.Retention()), err
}

// publishRetention records the node's setting in the cluster's period, unless it has done so.
func (s *Shipper) publishRetention(ctx context.Context) error {
	if s.published == s.Keep {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, shipEvery)
	defer cancel()
	node, _, _ := strings.Cut(s.Log.Name(), "@")
	s.published = 0 // a failed write may have been applied
	err := backend.Update(ctx, s.Cluster, service.AuditPeriodKey().Subject, func(tx *txn.Tx) error {
		return service.ChangeAuditPeriod(tx, func(p *service.AuditPeriod) { p.Nodes[node] = s.Keep })
	})
	if err == nil {
		s.published = s.Keep
	}
	return err
}
