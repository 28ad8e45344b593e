package storage

import (
	"context"
	"fmt"
)

// MeasureState compacts the whole state, and returns the size of its tables. It is meant for measurements, because it
// rewrites everything at once.
func (s *Store) MeasureState(ctx context.Context) (uint64, error) {
	low, high := []byte{0}, []byte{0xff}
	if err := s.state.Compact(ctx, low, high, false); err != nil {
		return 0, fmt.Errorf("storage: compact: %w", err)
	}
	return uint64(s.state.Metrics().Total().TablesSize), nil
}
