package operations

import (
	"vertebra/api/framework/service"
	"vertebra/api/services/events"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func recordTypes() []service.RecordType {
	return []service.RecordType{{
		Table: record.Subscriptions, Description: "subscriptions",
		Auxiliary: []record.Table{record.SubscriptionAliases, record.SubscriptionOwners, record.SubscriptionQueues},
		Life: &service.LifeEvents{
			Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Death: service.DeathKeeps,
			Restriction: service.RestrictionSuspends, NewIdentity: service.NewIdentityLeaves,
			Retire: events.EndSubscriptions,
		},
	}, service.InternalTables("the settings and the queues of event delivery",
		record.Systems, record.EventStages, record.Areas, record.EventParts, record.Hooks, record.HookQueues)}
}
