package preferences_test

import (
	"testing"
	"time"

	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/services/preferences"
)

// askedCluster records the staleness that the caller allows.
type askedCluster struct {
	service.Store
	age time.Duration
}

func (c *askedCluster) Within(age time.Duration) people.ViewFunc {
	c.age = age
	return nil
}

// The allowed staleness must never reach back before the given time.
func TestAllOptedOutIsFresh(t *testing.T) {
	const slack, most = time.Second, 5 * time.Second
	for ago, want := range map[time.Duration]time.Duration{
		-time.Hour: 0, 0: 0, slack: 0, slack + time.Millisecond: time.Millisecond, time.Hour: most,
	} {
		c := &askedCluster{age: -1}
		if _, err := preferences.AllOptedOut(t.Context(), &service.Env{Store: c, Now: func() time.Time { return at }}, at.Add(-ago), nil); err != nil || c.age != want {
			t.Errorf("%v ago: %v %v", ago, c.age, err)
		}
	}
}
