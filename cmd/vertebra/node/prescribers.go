package node

import (
	"cmp"
	"context"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"vertebra/api/adapter"
	"vertebra/api/services/prescriptions/message"
	"vertebra/cluster"
	"vertebra/cmd/vertebra/certs"
	"vertebra/cmd/vertebra/cli"
	"vertebra/consensus/pacing"
	"vertebra/storage/record"
)

// OpenPrescribers loads the prescribers' CAs and CRLs. By default they are in the certificate directory.
func (s *Settings) OpenPrescribers(log *slog.Logger) (*certs.Signers, error) {
	cas, lists := s.PrescribersCA, s.PrescribersCRL
	if cas == "" && s.Certs != "" {
		cas = filepath.Join(s.Certs, certs.PrescribersCA)
	}
	// The directory's CRLs belong to the directory's CAs.
	if s.Certs != "" && filepath.Clean(cas) == filepath.Join(s.Certs, certs.PrescribersCA) {
		lists = cmp.Or(lists, filepath.Join(s.Certs, certs.PrescribersCRL))
	}
	prescribers, err := certs.OpenSigners(cas, lists, log)
	if err != nil {
		return nil, &cli.SettingError{Name: "prescribers-ca", Reason: err.Error()}
	}
	policy := message.Signatures{Verified: true, Authorities: prescribers}
	if lacks := policy.Lacks(); lacks != "" {
		log.Warn("new prescriptions are rejected until you install "+lacks, "ca", cas, "crl", lists)
	}
	if overdue := prescribers.Overdue(time.Now()); overdue > 0 {
		log.Warn("the prescriber CRL is out of date; install a newer one", "file", lists, "overdue", overdue)
	}
	return prescribers, nil
}

// signatures returns the policy for verifying prescription signatures, and registers the metrics of the CRLs.
func (s *Settings) signatures(registry *prometheus.Registry) message.Signatures {
	if s.Prescribers == nil {
		return message.Signatures{Verified: !s.Sandbox}
	}
	registry.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "vertebra_certs_revocations_overdue_seconds", Help: "Time since the prescriber CRL was due for renewal.",
		}, func() float64 { return s.Prescribers.Overdue(time.Now()).Seconds() }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "vertebra_certs_revocations_unstored_records",
			Help: "Records of prescribers' revocations and CAs that this node has yet to store in the cluster.",
		}, func() float64 { return float64(s.Prescribers.Register().Unstored()) }))
	return message.Signatures{Verified: true, Authorities: s.Prescribers}
}

// followRevocations makes a node pass the revocations that other nodes store to its own register.
func (s *Settings) followRevocations(c cluster.Config) cluster.Config {
	if s.Prescribers != nil {
		c.Follow[record.Revocations] = s.Prescribers.Register()
	}
	return c
}

// loadRevocations waits until the node knows every revocation that the cluster has stored.
func (s *Settings) loadRevocations(ctx context.Context, node *cluster.Node) error {
	const retryAfter = 200 * time.Millisecond
	for s.Prescribers != nil && s.Prescribers.Register().Load(ctx, adapter.Node{Node: node}) != nil {
		if !pacing.Sleep(ctx, retryAfter) {
			return ctx.Err()
		}
	}
	return nil
}
