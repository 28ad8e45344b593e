package submissions

import (
	"bytes"

	"vertebra/api/framework/service"
	"vertebra/storage/record"
)

// recordTypes declares the service's kinds of record.
func (s *server) recordTypes() []service.RecordType {
	return []service.RecordType{{
		Table: record.Activities, Description: "submitted activity",
		Auxiliary: []record.Table{record.ActivityOwners, record.ResearchErasures},
		Retention: service.KeptAsHealthRecord("activity", ownerTrace()),
		Life: &service.LifeEvents{
			Merge: service.MergeCombines, Unmerge: service.UnmergeSeparates, Death: service.DeathKeeps,
			Restriction: service.RestrictionRedacts, NewIdentity: service.NewIdentityCarries,
			Carry: carryActivities, Release: releaseActivities, Retire: retireActivities,
		},
		Visibility: Visibility(), Export: exportSpec(), Activity: true,
	}, service.InternalTables("submitted files in progress, and their lines that match no patient",
		record.Submissions, record.Unmatched).Kept(service.Retention{
		Period: "lines 30 days", Why: "matching is retried every night",
		Erasure: service.ErasureLeaves,
		Remains: "lines that were never matched to the person, for 30 days",
	})}
}

// exportSpec describes the submitted resources. A record's attributes start with the resource type.
func exportSpec() service.ExportSpec {
	return service.ExportSpec{Table: record.Activities, Types: []string{"Encounter", "Condition", "Procedure", "Observation"},
		Resources: func(_ record.Reader, rec record.Record) ([]service.Resource, error) {
			resourceType, _, _ := bytes.Cut(rec.Attributes, []byte{0})
			return []service.Resource{{Type: string(resourceType), ID: rec.Key.Rest, Body: rec.Body}}, nil
		}}
}
