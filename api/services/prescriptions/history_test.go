package prescriptions

import (
	"testing"
	"time"

	"vertebra/storage/record"
)

// A history whose signer no CA vouches for keeps its past, but cannot be released again.
func TestUntrustedHistoryKeepsItsPast(t *testing.T) {
	for _, untrusted := range []bool{false, true} {
		s := newFakeShards(t)
		at := s.now.Add(-time.Hour)
		o := acute(1, at)
		h := &History{ID: o.ID, Person: patient, Untrusted: untrusted, Messages: []PastMessage{
			{at, o},
			{at, &Release{ID: o.ID, Message: testID(2), Response: ownID, By: pharmacy}},
		}}
		must(t, 0, s.service().Load(background, h))
		s.want(o.ID, "*0002(0008 0008)")
		must(t, 0, s.service().View(background, o.ID, "", func(_ record.Reader, p *Prescription) error {
			if p.SignatureFails != untrusted {
				t.Errorf("untrusted: %v, but the signature fails: %v", untrusted, p.SignatureFails)
			}
			return nil
		}))
	}
}
