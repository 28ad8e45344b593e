package events

import (
	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// RecordTypes declares the service's kinds of record.
func RecordTypes() []service.RecordType {
	return []service.RecordType{{
		Table: record.Subscriptions, Description: "subscriptions",
		Auxiliary: []record.Table{record.SubscriptionAliases, record.SubscriptionOwners, record.SubscriptionQueues},
		Retention: service.Retention{
			Period: "until deleted", Why: "they belong to their subscriber",
			Erasure: service.ErasureDeletes,
			Remains: "the NHS number in the criteria of a webhook or signal subscription, until it is deleted",
			Traces:  []service.Trace{service.TraceByBody(record.SubscriptionAliases)},
		},
		Life: &service.LifeEvents{
			Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Death: service.DeathKeeps,
			Restriction: service.RestrictionSuspends, NewIdentity: service.NewIdentityLeaves,
			Retire: EndSubscriptions,
		},
		Reapply: reapplySubscription, Reapplied: "ended or narrowed",
		ReapplyDeletions: true, ReapplyReads: onlyAudience,
	}, {
		Table: record.PatientLists, Description: "memberships of lists",
		Retention: service.Retention{
			Period: "until removed; those of a deleted list until the patient is next added to a list",
			Why:    "they belong to their subscriber", Erasure: service.ErasureDeletes,
		},
		// A former identity stays on its lists, as any other invalidated number does.
		Life: &service.LifeEvents{
			Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Death: service.DeathKeeps,
			Restriction: service.RestrictionSuspends, NewIdentity: service.NewIdentityLeaves,
		},
		Reapply: reapplyList, Reapplied: "removals of members and lists", ReapplyDeletions: true,
	}, {
		Internal: "the settings of event delivery", Retention: service.KeptAsConfiguration(),
		Table: record.Systems, Auxiliary: []record.Table{record.EventStages, record.Areas},
		Reapply: reapplyRegistration, Reapplied: "replaced mailboxes of local authorities, and owners of systems",
	},
		service.InternalTables("large events, and the queues of webhooks",
			record.EventParts, record.Hooks, record.HookQueues).Kept(service.Retention{
			Period: "events 30 days; queues until delivered, or 3 days", Why: "delivery may be repeated",
			Erasure: service.ErasureDeletes,
			Traces:  []service.Trace{HookTrace(), TransferTrace()},
		})}
}
