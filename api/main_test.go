package api_test

import (
	"testing"

	"go.uber.org/goleak"
)

// TestMain fails if a node or a service is left running: it would take the cores of the tests after it.
func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }
