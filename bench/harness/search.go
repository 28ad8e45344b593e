package harness

import "context"

// Search finds the highest rate that try accepts, with the relative precision within. It raises the rate by half until
// it fails, then bisects. It returns 0 if every rate down to a tenth of first fails.
func Search(ctx context.Context, first, within float64, try func(rate float64) (held bool, err error)) (highest float64, err error) {
	const up, tries = 1.5, 24
	low, high := 0.0, 0.0
	for rate, n := first, 0; n < tries && ctx.Err() == nil; n++ {
		held, err := try(rate)
		if err != nil {
			return low, err
		}
		if held {
			low = rate
		} else {
			high = rate
		}
		switch {
		case high == 0:
			rate = low * up
		case low == 0 && high < first/10:
			return 0, nil
		case low == 0:
			rate = high / up
		case high-low <= within*low:
			return low, nil
		default:
			rate = (low + high) / 2
		}
	}
	return low, ctx.Err()
}
