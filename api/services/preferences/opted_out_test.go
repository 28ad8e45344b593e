package preferences_test

import (
	"context"
	"testing"
	"time"

	"vertebra/api/framework/people"
	"vertebra/api/framework/service"
	"vertebra/api/services/preferences"
)

// askedCluster notes how old the views were allowed to be.
type askedCluster struct {
	service.Cluster
	age time.Duration
}

func (*askedCluster) Now() time.Time { return at }

func (c *askedCluster) Within(age time.Duration) people.Shards {
	c.age = age
	return nil
}

func (*askedCluster) Each(context.Context, int, int, func(context.Context, int) error) error {
	return nil
}

// TestAllOptedOutIsFresh: a node may answer by itself as soon as what it knows must be newer than the time in question.
func TestAllOptedOutIsFresh(t *testing.T) {
	const slack, most = time.Second, 5 * time.Second
	for ago, want := range map[time.Duration]time.Duration{
		-time.Hour: 0, 0: 0, slack: 0, slack + time.Millisecond: time.Millisecond, time.Hour: most,
	} {
		c := &askedCluster{age: -1}
		if _, err := preferences.AllOptedOut(t.Context(), c, at.Add(-ago), nil); err != nil || c.age != want {
			t.Errorf("%v ago: %v %v", ago, c.age, err)
		}
	}
}
