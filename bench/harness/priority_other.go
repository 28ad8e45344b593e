//go:build !linux

package harness

import "errors"

func leaveIdleTime(int) error { return errors.ErrUnsupported }
