package trust

import (
	"crypto/x509"
	"slices"
)

// TrialCA is the common name of the prescribers' CA that vertebra certs dev generates.
const TrialCA = "Vertebra prescribers"

// HasTrialCA reports whether one of the CAs was generated for a trial.
func (s *Store) HasTrialCA() bool {
	return slices.ContainsFunc(s.cas, func(ca *x509.Certificate) bool { return ca.Subject.CommonName == TrialCA })
}
