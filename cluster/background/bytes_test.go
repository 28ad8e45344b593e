package background

import "testing"

func TestCopyCoresFollowTheRate(t *testing.T) {
	s := New(4)
	for rate, want := range map[int64]int{1 << 20: 1, 32 << 20: 1, 33 << 20: 2, 96 << 20: 3, 1 << 40: 4, -1: 4} {
		s.SetCopyRate(rate)
		if got := s.CopyCores(); got != want {
			t.Errorf("%d bytes a second get %d cores, want %d", rate, got, want)
		}
	}
}
