package preferences_test

import (
	"testing"
	"time"

	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/services/preferences"
)

// askedCluster notes how old the views were allowed to be.
type askedCluster struct {
	service.Store
	age time.Duration
}

func (c *askedCluster) Within(age time.Duration) people.ViewFunc {
	c.age = age
	return nil
}

// TestAllOptedOutIsFresh: a node may answer by itself as soon as what it knows must be newer than the time in question.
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
