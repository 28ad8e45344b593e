package certs

import (
	"log/slog"
	"sync/atomic"
	"time"

	"vertebra/api/framework/trust"
	"vertebra/api/server/revoked"
)

// The files in a certificate directory that hold the prescribers' CAs and CRLs, unless settings name others.
const (
	PrescribersCA  = "prescribers-ca.pem"
	PrescribersCRL = "prescribers-crl.pem"
)

// Signers watches the files of the prescribers' CAs and CRLs. It adds each version to a register, so that a revocation
// outlasts its file. It is safe for concurrent use.
type Signers struct {
	by       *authority
	register *revoked.Register
	latest   atomic.Pointer[signersState]
}

// signersState is the state for one version of the register.
type signersState struct {
	*trust.State
	version uint64
}

// OpenSigners loads a CA file and a CRL file. Either may be missing or have no name, and no signer is trusted until both
// exist. It returns [ErrInvalid] if either is invalid. The outcome of each later reload is written to log.
func OpenSigners(file, revokedFile string, log *slog.Logger) (*Signers, error) {
	s := &Signers{register: revoked.NewRegister()}
	// A series may leave the file, because its cards are then unknown and the register has its entries.
	prescribers := role{name: "prescribers", isOptional: true, keep: func(files *trust.Store) *trust.Store {
		return s.register.Add(files, time.Now())
	}}
	s.by = newAuthority(prescribers, file, revokedFile, log)
	return s, s.by.load()
}

// Register returns the register, which a node must connect to its cluster.
func (s *Signers) Register() *revoked.Register { return s.register }

// Current returns the current state of the files and the register.
func (s *Signers) Current() *trust.State {
	files := s.by.get()
	version := s.register.Version()
	if latest := s.latest.Load(); latest != nil && latest.Files() == files && latest.version == version {
		return latest.State
	}
	state := trust.NewState(files, s.register)
	s.latest.Store(&signersState{state, version})
	return state
}

// Overdue returns how far the most outdated CRL is past its next update time, or zero if all are current.
func (s *Signers) Overdue(now time.Time) (overdue time.Duration) {
	for _, list := range s.by.get().Terms() {
		if !list.NextUpdate.IsZero() {
			overdue = max(overdue, now.Sub(list.NextUpdate))
		}
	}
	return overdue
}
