package edge

import "sync"

// shares is so much of something that is had for as long as a client likes: by one alone most of it, but for the last
// quarter, which is for those who have less than a quarter. So who is slow keeps out no other. It is safe for
// concurrent use; make one with newShares.
type shares struct {
	most int
	mu   sync.Mutex
	all  int
	of   map[string]int
}

func newShares(most int) *shares { return &shares{most: most, of: map[string]int{}} }

// take takes so much for somebody, or reports false, and they have what they had.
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

// add is take of what is there already, be there room for it or not.
func (s *shares) add(whose string, much int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all += much
	s.of[whose] += much
}

// free reports whether there is any left for somebody.
func (s *shares) free(whose string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fits(whose, 1)
}

// left is how much there is for all, and below zero how much too much was added.
func (s *shares) left() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.most - s.all
}

// leave gives back what was taken.
func (s *shares) leave(whose string, much int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all -= much
	if s.of[whose] -= much; s.of[whose] == 0 {
		delete(s.of, whose)
	}
}
