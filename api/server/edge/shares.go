package edge

import "sync"

// shares divides a resource that slow clients can hold for a long time. The last quarter is reserved for clients that
// hold at most a quarter, so one client cannot lock out the others. It is safe for concurrent use.
type shares struct {
	most int
	mu   sync.Mutex
	all  int
	of   map[string]int
}

func newShares(most int) *shares { return &shares{most: most, of: map[string]int{}} }

// take reserves an amount for a client, and reports whether it was available.
func (s *shares) take(whose string, much int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.fits(whose, much) {
		return false
	}
	s.all += much
	s.of[whose] += much
	return true
}

func (s *shares) fits(whose string, much int) bool {
	free, quarter := s.most-s.all-much, s.most/4
	return free >= 0 && (free >= quarter || s.of[whose]+much <= quarter)
}

// add is like take, but may exceed the limit.
func (s *shares) add(whose string, much int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all += much
	s.of[whose] += much
}

// free reports whether a client could reserve any more.
func (s *shares) free(whose string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fits(whose, 1)
}

// left returns the unreserved amount, which is negative if add has exceeded the limit.
func (s *shares) left() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.most - s.all
}

// leave releases a reservation.
func (s *shares) leave(whose string, much int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all -= much
	if s.of[whose] -= much; s.of[whose] == 0 {
		delete(s.of, whose)
	}
}
