package revoked

import (
	"encoding/binary"
	"time"

	"vertebra/api/framework/trust"
)

// The value of a final revocation has the Unix time from which the certificate's signatures are invalid, and the last
// year in which a CRL listed it. A compromise has the time 0.
const (
	yearOffset      = 8
	revocationBytes = yearOffset + 2
)

func appendRevocation(b bucket, seconds uint64, year uint16) bucket {
	b = binary.BigEndian.AppendUint64(b, seconds)
	return binary.BigEndian.AppendUint16(b, year)
}

func secondsOf(revocation []byte) uint64 { return binary.BigEndian.Uint64(revocation) }

func yearOf(revocation []byte) uint16 { return binary.BigEndian.Uint16(revocation[yearOffset:]) }

// appendMergedRevocation keeps the earlier time and the later year.
func appendMergedRevocation(b bucket, first, second []byte) bucket {
	return appendRevocation(b, min(secondsOf(first), secondsOf(second)), max(yearOf(first), yearOf(second)))
}

func isRevocationNeeded(revocation []byte, now time.Time) bool {
	return secondsOf(revocation) == 0 || int(yearOf(revocation)) >= now.UTC().Year()-keptYears
}

// Since implements trust.Memory.
func (r *Register) Since(name string) time.Time {
	switch revocation := r.find(revocations, name); {
	case revocation == nil:
		return time.Time{}
	case secondsOf(revocation) == 0:
		return trust.Always()
	default:
		return time.Unix(int64(secondsOf(revocation)), 0)
	}
}

// addRevocations adds the time of each final revocation, by its certificate's name.
func (r *Register) addRevocations(byName map[string]time.Time, now time.Time) {
	read := spread(byName, func(b bucket, since time.Time) bucket {
		return appendRevocation(b, uint64(max(since.Unix(), 0)), uint16(now.UTC().Year()))
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	for number, b := range read {
		p := place{revocations, byte(number)}
		r.change(p, p.layout().merge(r.bucket(p), b))
	}
}
